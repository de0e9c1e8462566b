//! Asks all hosts whether they take writes, and finds out which of them has the ledger.

use std::time::Duration;

use oncegate_core::in_process;
use oncegate_ledger::names;
use tokio::{
    task::JoinSet,
    time::{Instant, sleep, timeout, timeout_at},
};

use super::{
    choice::{Activity, Facts, Verdict, choose},
    facts::Primary,
    fork::{self, LateKeys},
};
use crate::{
    session::live_sessions::LiveSessions,
    settings::Settings,
    store::{
        MAX_LOGIN, Status, Store,
        connection::Connection,
        rows::{HEAD, Head},
    },
    trouble::Trouble,
    write_back::history::History,
};

/// The servers that took writes at one time.
#[derive(Debug)]
pub(crate) struct Survey {
    servers: Vec<Primary>,
    /// One for each server.
    connections: Vec<Connection>,
    /// One for each server.
    facts: Vec<Facts>,
    verdict: Verdict,
    /// `None` unless it has compared two servers after an accepted loss.
    pub(super) late_keys: Option<LateKeys>,
    pub(crate) ended_at: Instant,
}

/// Long enough for each running gateway to write.
pub(crate) const WATCH: Duration = Duration::from_millis(1500);

/// How long a running gateway waits for a host. Its leases run meanwhile.
const PATIENCE: Duration = Duration::from_secs(2);

/// The same while payments wait for the answer. After a failover, the old primary often never answers.
const SHORT_PATIENCE: Duration = Duration::from_millis(500);

/// Connects a command to the right server. Fails if it can't choose one.
pub(crate) async fn steer(settings: &Settings, connection: &mut Connection) -> Result<(), Trouble> {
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

/// Whether a former replica of this server takes writes, or gateways can serve on its former primary. Only
/// quick answers count.
pub(crate) async fn finds_relative(settings: &Settings, own: &Status) -> bool {
    let (hosts, deadline) = (settings.driver.connect_each(), Instant::now() + SHORT_PATIENCE);
    let asked: JoinSet<_> =
        hosts.into_iter().map(|host| in_process(ask_host(host, deadline))).collect();
    asked.join_all().await.iter().flatten().any(|(it, _)| {
        let (driver, contact) = (&settings.driver, it.contact.as_ref());
        let can_serve = contact.is_some_and(|it| it.is_verified() && it.head.stopped.is_none());
        it.status.server != own.server
            && (driver.is_promoted(&it.status, own)
                || can_serve && driver.is_promoted(own, &it.status))
    })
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

/// Notes in `facts` whether a session writes on each server in `places`. Before it finds them all idle, it
/// looks a second time.
async fn watch_sessions(
    settings: &Settings,
    connections: &mut [Connection],
    places: &[usize],
    facts: &mut [Facts],
) {
    let mut watched: Vec<_> =
        places.iter().map(|at| (*at, LiveSessions::default(), Activity::Idle)).collect();
    for round in 0..3 {
        for (at, live, activity) in &mut watched {
            if live.scan(&mut connections[*at], settings).await.is_err() {
                *activity = Activity::Silent;
            } else if *activity == Activity::Idle && live.0.values().any(|it| it.is_active) {
                *activity = Activity::Advancing;
            }
            facts[*at].activity = Some(*activity);
        }
        if round == 2 || (round == 1 && watched.iter().any(|it| it.2 != Activity::Idle)) {
            break;
        }
        sleep(WATCH).await;
    }
}

/// Stops the ledger on `old`, and names its successor there.
async fn fence(old: &Primary, new: &Primary, was_idle: bool, connection: &mut Connection) {
    let Some(contact) = &old.contact else { return };
    let (old, new) = (old.name(), new.name());
    let stopped = Some(format!("a failover has replaced {old} with {new}"));
    let fenced = Head { stopped, replaced_by: Some(new.clone()), was_idle, ..contact.head.clone() };
    // The next survey tries again.
    if let Ok(Some(_)) = connection.write_head(contact, &fenced).await {
        tracing::warn!(old, new, "stopped the ledger on the old primary of a failover");
    }
}

// === impl Survey ===

impl Survey {
    /// For a command.
    pub(crate) async fn first(settings: &Settings) -> Self {
        Self::take(settings, &History::default(), false, None).await
    }

    /// Keeps the connection to the gateway's server from the survey `before`, because its name can move.
    ///
    /// While the gateway `is_serving`, a pause of its server doesn't make that look idle.
    pub(crate) async fn take(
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
        let mut facts: Vec<_> =
            servers.iter().map(|it| it.facts(&servers, settings, history, is_serving)).collect();
        let late_keys =
            fork::compare(&servers, &mut connections, &mut facts, settings.clock.wall()).await;
        let mut verdict = choose(&facts);
        if let Verdict::Wait { watch } = &verdict
            && !watch.is_empty()
        {
            watch_sessions(settings, &mut connections, watch, &mut facts).await;
            verdict = choose(&facts);
        }
        Self { servers, connections, facts, verdict, late_keys, ended_at: Instant::now() }
    }

    fn place(&self) -> Option<usize> {
        match self.verdict {
            Verdict::Use(at) | Verdict::Fence { new: at, .. } => Some(at),
            Verdict::Wait { .. } | Verdict::Stop(_) => None,
        }
    }

    /// `None` if no server takes writes, or if the gateway can't choose between several.
    pub(crate) fn chosen(&self) -> Option<&Primary> {
        self.place().map(|at| &self.servers[at])
    }

    /// A server beside the chosen one that has passed its roll call, so that gateways can have served there until now.
    pub(crate) fn rival(&self) -> Option<String> {
        let chosen = &self.chosen()?.status.server;
        let mut contacts = self.servers.iter().filter_map(|it| it.contact.as_ref());
        contacts.find(|it| it.server != *chosen && it.is_verified()).map(|it| it.server.clone())
    }

    /// The server in the head of a fenced primary that has no key of its own, and the chosen server.
    pub(crate) fn idle_fork(&self) -> Option<(String, String)> {
        let new = self.place()?;
        self.servers.iter().enumerate().find_map(|(at, old)| {
            let head = &old.contact.as_ref()?.head;
            (head.was_idle && self.facts[at].beside[new].is_idle())
                .then(|| (head.server.clone(), self.servers[new].status.server.clone()))
        })
    }

    pub(crate) fn has_seen(&self, is_meant: impl Fn(&str) -> bool) -> bool {
        self.servers.iter().any(|it| is_meant(&it.status.server))
    }

    /// The names of the servers, if there is more than one.
    pub(crate) fn several(&self) -> Option<String> {
        let names: Vec<_> = self.servers.iter().map(Primary::name).collect();
        (names.len() > 1).then(|| names.join(" and "))
    }

    /// A server without a ledger, beside one that has it.
    pub(crate) fn empty(&self) -> Option<&Primary> {
        let has_ledger = self.servers.iter().any(|it| it.contact.is_some());
        self.servers.iter().find(|it| has_ledger && it.contact.is_none())
    }

    /// Fails if it has chosen another server, which has a ledger.
    pub(crate) fn ensure_no_other(&self, server: &str) -> Result<(), Trouble> {
        let other = self.chosen().filter(|it| it.status.server != server && it.contact.is_some());
        other.map_or(Ok(()), |other| Err(Trouble::Elsewhere(other.name())))
    }

    pub(crate) fn ensure_single(&self) -> Result<(), Trouble> {
        self.several().map_or(Ok(()), |servers| Err(Trouble::TwoPrimaries(servers)))
    }

    /// Writes the fences or stops of the verdict. Then no gateway serves from those servers, not even one
    /// of an older build, or one that can't reach the new primary.
    ///
    /// Returns whether a fence relies on a comparison of keys. Only a later survey can show that no key has
    /// arrived in between.
    pub(crate) async fn fence(&mut self) -> bool {
        let Self { servers, connections, facts, verdict, .. } = self;
        let mut needs_proof = false;
        match verdict {
            Verdict::Use(_) | Verdict::Wait { .. } => {}
            Verdict::Fence { new, old } => {
                for at in old.iter().copied() {
                    let was_idle = facts[at].beside[*new].is_idle();
                    needs_proof |= was_idle || !facts[at].beside[*new].is_up_to_date;
                    fence(&servers[at], &servers[*new], was_idle, &mut connections[at]).await;
                }
            }
            Verdict::Stop(pairs) => {
                for (a, b) in pairs.iter().copied() {
                    fork::stop(&servers[a], &servers[b], &mut connections[a]).await;
                    fork::stop(&servers[b], &servers[a], &mut connections[b]).await;
                }
            }
        }
        needs_proof
    }
}
