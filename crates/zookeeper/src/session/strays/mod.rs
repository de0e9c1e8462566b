//! Knows which listed servers have left the ensemble, and opens sessions only at the others.
//!
//! A server that restarts without its peers serves its old data, and even takes old sessions over.

mod choice;

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use oncegate_core::telemetry::{ensemble::OperationMetrics, stray::server_has_left};
use oncegate_ledger::{BoxFuture, Server, frozen};
use parking_lot::Mutex;
use tokio::{
    task::JoinSet,
    time::{Instant, timeout, timeout_at},
};

use self::choice::{are_enough, assume_mode, choose, follows, is_conclusive, is_standalone};
use super::{
    ask::ask_all,
    client::Client,
    compare::ensembles,
    connect::{Connected, connect_screened},
    error::OpenError,
    id,
    link::screen::{ADVICE, Membership, Screen},
};
use crate::{paths::Layout, settings::Settings, tls::Tls};

const TARGET: &str = "oncegate::ledger::zookeeper::session::strays";

/// What this process knows about the listed servers.
pub(crate) struct Strays {
    settings: Settings,
    tls: Option<Tls>,
    known: Mutex<Known>,
}

#[derive(Default)]
struct Known {
    /// The servers that are not members. One that has left stays here until it is seen to be back.
    others: BTreeMap<String, Membership>,
    /// The modes of the servers when they last left no doubt.
    settled: Option<BTreeMap<String, Option<String>>>,
}

/// How long a session waits for the modes of the servers at most.
const MODES_TIMEOUT: Duration = Duration::from_secs(3);

/// How long it waits for a silent minority.
const MINORITY_TIMEOUT: Duration = Duration::from_millis(300);

/// How long a session at a follower compares servers whose modes fit one ensemble.
const ROUTINE_TIMEOUT: Duration = Duration::from_millis(600);

/// How long it compares other servers.
const SUSPECT_TIMEOUT: Duration = Duration::from_secs(5);

/// Opens a session for a few requests, apart from those of a running gateway.
pub(crate) async fn visit(settings: &Settings) -> Result<(Client, Layout), OpenError> {
    Strays::load(settings)?.visit().await
}

// === impl Strays ===

impl Strays {
    pub(crate) fn new(settings: &Settings, tls: Option<&Tls>) -> Arc<Self> {
        Arc::new(Self { settings: settings.clone(), tls: tls.cloned(), known: Mutex::default() })
    }

    /// The same for a command, which has not read the files for TLS yet.
    pub(crate) fn load(settings: &Settings) -> Result<Arc<Self>, OpenError> {
        let tls = settings.ensemble.tls.as_ref().map(Tls::load).transpose()?;
        Ok(Self::new(settings, tls.as_ref()))
    }

    /// Opens a session that uses only members, also when it moves.
    pub(super) async fn connect(self: &Arc<Self>) -> Result<Connected, OpenError> {
        let screen = self.can_compare().then(|| Arc::clone(self) as Arc<dyn Screen>);
        connect_screened(&self.settings, self.listed(), self.tls.as_ref(), screen).await
    }

    /// See [`visit`].
    pub(crate) async fn visit(self: &Arc<Self>) -> Result<(Client, Layout), OpenError> {
        let Connected { link, acls, .. } = self.connect().await?;
        let client = Client::new(link, acls, OperationMetrics::new());
        let layout = Layout::new(&self.settings.ensemble.root);
        id::check(&client, &layout, &self.settings.key_rules.id).await?;
        Ok((client, layout))
    }

    /// The result of the last check. Asks no server.
    pub(crate) fn membership(&self, server: &str) -> Membership {
        self.known.lock().membership(server)
    }

    /// Notices servers that have left or returned. It asks only the listed ones that are not among
    /// those `asked` just now. `used` has the servers to which this gateway is connected.
    pub(crate) async fn review(&self, asked: &[Server], used: &[String]) {
        if !self.can_compare() {
            return;
        }
        let (mut servers, mut missing) = (Vec::new(), Vec::new());
        for address in self.listed() {
            match asked.iter().find(|server| server.address == *address) {
                Some(server) => servers.push(server.clone()),
                None => missing.push(address.clone()),
            }
        }
        servers.extend(ask_all(missing, self.tls.as_ref()).await);
        if self.known.lock().settled != Some(modes(&servers)) {
            let ensembles = self.sort(&servers, None).await;
            self.known.lock().learn(&servers, &ensembles, used);
        }
    }

    fn listed(&self) -> &[String] {
        &self.settings.ensemble.servers
    }

    fn can_compare(&self) -> bool {
        #[cfg(any(test, feature = "testing"))]
        if self.listed().iter().any(|server| crate::memory::parse(server).is_some()) {
            return false;
        }
        self.listed().len() > 1
    }

    /// Asks all servers for their modes. Those that are late get none.
    async fn ask(&self, needed: &str) -> Vec<Server> {
        let mut asking = JoinSet::new();
        for address in self.listed() {
            let (address, tls) = (address.clone(), self.tls.clone());
            asking.spawn(async move { ask_all([address], tls.as_ref()).await });
        }
        let deadline = Instant::now() + MODES_TIMEOUT;
        let (mut servers, mut until) = (Vec::<Server>::new(), deadline);
        while let Ok(Some(asked)) = timeout_at(until, asking.join_next()).await {
            servers.extend(asked.into_iter().flatten());
            let can_hurry = are_enough(&servers, self.listed().len(), needed);
            until = if can_hurry { until.min(Instant::now() + MINORITY_TIMEOUT) } else { deadline };
        }
        for address in self.listed() {
            if servers.iter().all(|server| server.address != *address) {
                let address = address.clone();
                let (mode, version, round_trip, trouble) = (None, None, None, None);
                servers.push(Server { address, mode, version, round_trip, trouble });
            }
        }
        servers
    }

    /// Sorts the servers that serve into ensembles. Unless a server is `needed` for a session, it
    /// believes modes that fit one ensemble.
    async fn sort<'a>(&self, servers: &'a [Server], needed: Option<&str>) -> Vec<Vec<&'a Server>> {
        let serving = servers.iter().filter(|server| server.serves());
        let (standalone, voting): (Vec<_>, Vec<_>) = serving.partition(|it| is_standalone(it));
        let mut sorted = Vec::new();
        for mut kind in [standalone, voting] {
            let needs_proof = |it: &Server| {
                !follows(it) && (needed == Some(it.address.as_str()) || self.has_left(&it.address))
            };
            let followers = kind.iter().filter(|server| follows(server)).count();
            let is_suspect = kind.len() > followers + 1 || kind.iter().any(|it| needs_proof(it));
            if kind.len() > 1 && (is_suspect || needed.is_some()) {
                let limit = if is_suspect { SUSPECT_TIMEOUT } else { ROUTINE_TIMEOUT };
                let compared = ensembles(&self.settings, self.tls.as_ref(), &kind);
                if let Ok(Some(found)) = timeout(limit, Box::pin(compared)).await
                    && (is_suspect || found.len() > 1)
                    && is_conclusive(&found, &kind)
                {
                    sorted.extend(found);
                    continue;
                }
                // Without a comparison, only the followers are certainly not alone.
                // Standalone servers are usually one server under several names.
                let is_alias = |it: &Server| is_standalone(it) && !self.has_left(&it.address);
                kind.retain(|it| !is_suspect || follows(it) || is_alias(it));
            }
            sorted.extend((!kind.is_empty()).then_some(kind));
        }
        sorted
    }
}

impl Screen for Strays {
    fn has_left(&self, server: &str) -> bool {
        self.membership(server) == Membership::Left
    }

    fn check<'a>(&'a self, server: &'a str, is_new: bool) -> BoxFuture<'a, Membership> {
        Box::pin(async move {
            // A session usually moves because a server hangs, and must not wait for that one.
            if !is_new && ask_all([server.to_owned()], self.tls.as_ref()).await.iter().any(follows)
            {
                return Membership::Member;
            }
            let mut servers = loop {
                tokio::select! {
                    biased;
                    // The servers only seem to be late, so they are asked again.
                    () = frozen() => {}
                    servers = self.ask(server) => break servers,
                }
            };
            assume_mode(&mut servers, server);
            let ensembles = self.sort(&servers, Some(server)).await;
            // Under one lock, so that no older result of another check replaces this one.
            let mut known = self.known.lock();
            known.learn(&servers, &ensembles, &[]);
            known.membership(server)
        })
    }
}

// === impl Known ===

impl Known {
    fn membership(&self, server: &str) -> Membership {
        self.others.get(server).copied().unwrap_or(Membership::Member)
    }

    /// Updates the membership of all `servers`, and reports those that have left or returned.
    fn learn(&mut self, servers: &[Server], ensembles: &[Vec<&Server>], used: &[String]) {
        let has_left = |it: &Server| self.membership(&it.address) == Membership::Left;
        let chosen = choose(ensembles, servers, has_left, used);
        let has_follower = chosen.is_some_and(|it| ensembles[it].iter().any(|it| follows(it)));
        let mut is_settled = true;
        for server in servers {
            let address = &server.address;
            let was_known = self.others.remove(address) == Some(Membership::Left);
            let ensemble = ensembles.iter().position(|ensemble| ensemble.contains(&server));
            let membership = match chosen.zip(ensemble) {
                Some((chosen, own)) if chosen == own => Membership::Member,
                Some(_) => Membership::Left,
                None if was_known => Membership::Left,
                None if server.serves() && (chosen.is_none() || has_follower) => {
                    Membership::Doubtful
                }
                None => Membership::Member,
            };
            is_settled &= !server.serves() || chosen.zip(ensemble).is_some();
            report(server, was_known, membership == Membership::Left);
            if membership != Membership::Member {
                self.others.insert(address.clone(), membership);
            }
        }
        self.settled = is_settled.then(|| modes(servers));
    }
}

fn modes(servers: &[Server]) -> BTreeMap<String, Option<String>> {
    servers.iter().map(|server| (server.address.clone(), server.mode.clone())).collect()
}

fn report(server: &Server, was_known: bool, has_left: bool) {
    let address = server.address.as_str();
    if has_left && !was_known {
        tracing::error!(
            target: TARGET,
            server = address,
            "server has left the ensemble, so no session uses it; {ADVICE}"
        );
    } else if was_known && !has_left {
        tracing::info!(target: TARGET, server = address, "server is back in the ensemble");
    }
    // One that was stopped does no harm anymore.
    if was_known || has_left {
        server_has_left(address, has_left && server.serves());
    }
}
