//! Asks all hosts whether they take writes, and finds out which of them has the ledger.

use std::time::Duration;

use oncegate_core::in_process;
use oncegate_ledger::names;
use tokio::{
    task::JoinSet,
    time::{Instant, sleep, timeout, timeout_at},
};

use super::{
    choice::{Choice, Primary},
    connection::Connection,
    fork::Forks,
    history::History,
    roster::Roster,
    rows::{HEAD, Head},
    settings::Settings,
    store::{MAX_LOGIN, Store},
    trouble::Trouble,
};

const TARGET: &str = "oncegate::ledger::shared::survey";

/// The servers that took writes at one time.
#[derive(Debug)]
pub(super) struct Survey {
    servers: Vec<Primary>,
    /// One for each server.
    connections: Vec<Connection>,
    chosen: Option<usize>,
    forks: Forks,
    pub(super) ended_at: Instant,
}

/// Long enough for each running gateway to write.
pub(super) const WATCH: Duration = Duration::from_millis(1500);

/// How long a running gateway waits for a host. Its leases run meanwhile.
const PATIENCE: Duration = Duration::from_secs(2);

/// Connects a command to the right server. Fails if it can't choose one.
pub(super) async fn steer(settings: &Settings, connection: &mut Connection) -> Result<(), Trouble> {
    names::learn(settings.driver.names()).await;
    if settings.driver.servers().len() < 2 {
        let addresses = timeout(MAX_LOGIN, settings.driver.connect().split()).await;
        if addresses.unwrap_or_default().len() < 2 {
            return Ok(());
        }
    }
    let survey = Survey::first(settings).await;
    match survey.chosen() {
        Some(chosen) if survey.several().is_some() => {
            connection.ensure_at(&chosen.status.server).await
        }
        Some(_) | None => survey.ensure_single(),
    }
}

/// `None` unless the server takes writes.
async fn ask(mut connection: Connection, is_listed: bool) -> Option<(Primary, Connection)> {
    let status = connection.status().await.ok()?;
    let contact = match connection.contact().await {
        Ok(contact) if contact.server == status.server => Some(contact),
        Ok(_) | Err(Trouble::Store(_)) => return None,
        Err(_) => None,
    };
    Some((Primary { status, contact, is_listed }, connection))
}

/// Asks each address of a host, because one name can lead to both servers of a failover.
async fn ask_host(host: Box<dyn Store>, deadline: Instant) -> Vec<(Primary, Connection)> {
    let mut stores = timeout_at(deadline, host.split()).await.unwrap_or_default();
    if stores.is_empty() {
        stores.push(host);
    }
    let ask = |store| timeout_at(deadline, ask(Connection::to_one(store, PATIENCE), true));
    let asked: JoinSet<_> = stores.into_iter().map(ask).map(in_process).collect();
    asked.join_all().await.into_iter().flatten().flatten().collect()
}

/// The places of the servers on which a session may write, and of those among them that have stopped
/// answering. Before it says none, it looks a second time.
async fn advancing(
    settings: &Settings,
    connections: &mut [Connection],
    places: &[usize],
) -> (Vec<usize>, Vec<usize>) {
    let mut rosters: Vec<_> = places.iter().map(|at| (*at, Roster::default())).collect();
    let (mut advancing, mut silent) = (Vec::new(), Vec::new());
    for round in 0..3 {
        for (at, roster) in &mut rosters {
            // A server that is slow to answer has not shown that it is idle.
            let has_failed = roster.scan(&mut connections[*at], settings).await.is_err();
            silent.extend(has_failed.then_some(*at));
            advancing.extend(
                (has_failed || roster.0.values().any(|member| member.is_active)).then_some(*at),
            );
        }
        if round == 2 || (round == 1 && !advancing.is_empty()) {
            break;
        }
        sleep(WATCH).await;
    }
    (advancing, silent)
}

// === impl Survey ===

impl Survey {
    /// For a command.
    pub(super) async fn first(settings: &Settings) -> Self {
        Self::take(settings, &History::default(), false, None).await
    }

    /// Keeps the connection to the gateway's server from the survey `before`, because its name can move.
    ///
    /// While the gateway `is_serving`, a pause of its server doesn't make that look idle.
    pub(super) async fn take(
        settings: &Settings,
        history: &History,
        is_serving: bool,
        before: Option<Self>,
    ) -> Self {
        // A server must not go unseen because its name is slow.
        names::learn(settings.driver.names()).await;
        let patience = if before.is_some() { PATIENCE } else { MAX_LOGIN };
        let before = before.into_iter().flat_map(|it| it.servers.into_iter().zip(it.connections));
        let (mut asked, deadline) = (JoinSet::new(), Instant::now() + patience);
        for (_, kept) in before.filter(|(it, _)| history.is_at(&it.status.server)) {
            let answer = timeout_at(deadline, ask(kept, false));
            asked.spawn(in_process(async { Vec::from_iter(answer.await.ok().flatten()) }));
        }
        for host in settings.driver.connect_each() {
            asked.spawn(in_process(ask_host(host, deadline)));
        }
        let mut found: Vec<_> = asked.join_all().await.into_iter().flatten().collect();
        found.sort_by_key(|(Primary { status, is_listed, .. }, _)| {
            (status.address.clone(), *is_listed, status.shared_address)
        });
        let has_several = found.iter().any(|(it, _)| it.status.server != found[0].0.status.server);
        let (mut servers, mut connections) = (Vec::<Primary>::new(), Vec::new());
        for (server, mut connection) in found {
            // One server can have got a new id between two answers.
            if has_several
                && connection
                    .snapshot([HEAD])
                    .await
                    .is_ok_and(|it| it.server != server.status.server)
            {
                continue;
            }
            if let Some(same) =
                servers.iter_mut().find(|it| it.status.server == server.status.server)
            {
                same.is_listed |= server.is_listed;
            } else {
                servers.push(server);
                connections.push(connection);
            }
        }
        let forks = Forks::find(&servers, &mut connections, settings, history).await;
        let mut choice = Choice::new(&servers, settings, history);
        match &forks {
            Ok(forks) if !forks.is_split() => choice.prefer(|at| !forks.lacks_writes(at)),
            // A server that fails has not shown that it has the keys of the other.
            Ok(_) | Err(_) => choice.left.clear(),
        }
        if choice.left.len() > 1 {
            let (mut advancing, silent) = advancing(settings, &mut connections, &choice.left).await;
            advancing.extend(
                servers.iter().position(|it| is_serving && history.is_at(&it.status.server)),
            );
            choice.narrow(&advancing, settings);
            // It may have been demoted, and a gateway never returns to the server that it leaves.
            let is_doubtful =
                |at: usize| silent.contains(&at) && !history.is_at(&servers[at].status.server);
            if choice.only().is_some_and(is_doubtful) {
                choice.left.clear();
            }
        }
        let (chosen, forks) = (choice.only(), forks.unwrap_or_default());
        Self { servers, connections, chosen, forks, ended_at: Instant::now() }
    }

    /// `None` if no server takes writes, or if the gateway can't choose between several.
    pub(super) fn chosen(&self) -> Option<&Primary> {
        self.chosen.map(|at| &self.servers[at])
    }

    /// A server beside the chosen one that has passed its roll call, so that gateways can have served there until now.
    pub(super) fn rival(&self) -> Option<String> {
        let chosen = &self.chosen()?.status.server;
        let mut contacts = self.servers.iter().filter_map(|it| it.contact.as_ref());
        contacts.find(|it| it.server != *chosen && it.is_verified()).map(|it| it.server.clone())
    }

    /// The server in the head of a fenced primary that has no key of its own, and the chosen server.
    pub(super) fn idle_fork(&self) -> Option<(String, String)> {
        let new = self.chosen?;
        self.servers.iter().enumerate().find_map(|(at, old)| {
            let head = &old.contact.as_ref()?.head;
            (head.was_idle && self.forks.is_idle(at, new))
                .then(|| (head.server.clone(), self.servers[new].status.server.clone()))
        })
    }

    pub(super) fn has_seen(&self, is_meant: impl Fn(&str) -> bool) -> bool {
        self.servers.iter().any(|it| is_meant(&it.status.server))
    }

    /// The names of the servers, if there is more than one.
    pub(super) fn several(&self) -> Option<String> {
        let names: Vec<_> = self.servers.iter().map(Primary::name).collect();
        (names.len() > 1).then(|| names.join(" and "))
    }

    pub(super) fn ensure_single(&self) -> Result<(), Trouble> {
        self.several().map_or(Ok(()), |servers| Err(Trouble::TwoPrimaries(servers)))
    }

    /// Stops the ledger on each server that the chosen one has replaced. Then no gateway serves from
    /// there, not even one of an older build, or one that can't reach the new primary.
    ///
    /// If it can't give up either of two servers that have both served, it stops both.
    ///
    /// Returns whether it has tried to fence a server as idle, which only a later survey can confirm.
    pub(super) async fn fence(&mut self, settings: &Settings) -> bool {
        self.forks.stop(&self.servers, &mut self.connections).await;
        let Some((chosen, new)) = self.chosen.map(|at| (at, &self.servers[at])) else {
            return false;
        };
        if new.contact.as_ref().is_none_or(|it| it.head.replaced_by.is_some()) {
            return false;
        }
        let mut needs_proof = false;
        for (at, (old, connection)) in self.servers.iter().zip(&mut self.connections).enumerate() {
            let contact = old.contact.as_ref().filter(|it| it.head.replaced_by.is_none());
            let is_other = old.status.server != new.status.server;
            let is_old = new.has_replaced(old, settings) || self.forks.gives_way(at, chosen);
            let Some(contact) = contact.filter(|_| is_other && is_old) else { continue };
            let (old, new) = (old.name(), new.name());
            let stopped = Some(format!("a failover has replaced {old} with {new}"));
            let (replaced_by, was_idle) = (Some(new.clone()), self.forks.is_idle(at, chosen));
            let fenced = Head { stopped, replaced_by, was_idle, ..contact.head.clone() };
            needs_proof |= was_idle;
            // The next survey tries again.
            if let Ok(Some(_)) = connection.write_head(contact, &fenced).await {
                tracing::warn!(
                    target: TARGET,
                    old,
                    new,
                    "stopped the ledger on the old primary of a failover"
                );
            }
        }
        needs_proof
    }
}
