//! Knows which listed servers have left the ensemble, and opens sessions only at the others.
//!
//! A server that restarts without its peers serves its old data, and even takes old sessions over. Such a server
//! is a *stray*.
//!
//! A check has four steps. `ask` gets the mode of each server, and `sort` groups the servers into ensembles. If
//! there are several, `ledgers` finds out which servers have the ledger. `Known::learn` then decides about each.

mod choice;
mod known;
#[cfg(test)]
mod tests;

use std::{slice, sync::Arc, time::Duration};

use futures_util::future::join_all;
use oncegate_core::telemetry::ensemble::OperationMetrics;
use oncegate_ledger::{BoxFuture, Server, frozen};
use parking_lot::Mutex;
use tokio::{
    task::JoinSet,
    time::{Instant, timeout, timeout_at},
};

use self::{
    choice::{are_enough, assume_mode, follows, is_conclusive, is_standalone},
    known::{Known, Ledgers},
};
use super::{
    ask::ask_all,
    client::Client,
    compare::ensembles,
    connect::{Connected, connect, connect_screened},
    error::OpenError,
    id,
    link::{
        lookup_time,
        screen::{Arrival, Membership, Screen},
    },
};
use crate::{paths::Layout, settings::Settings, tls::Tls};

/// What this process knows about the listed servers.
pub(crate) struct Strays {
    settings: Settings,
    tls: Option<Tls>,
    known: Mutex<Known>,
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

/// The servers that are in none of the ensembles.
fn unsorted<'a>(servers: &'a [Server], ensembles: &[Vec<&Server>]) -> Vec<&'a Server> {
    let is_sorted = |server: &Server| ensembles.iter().any(|ensemble| ensemble.contains(&server));
    servers.iter().filter(|server| !is_sorted(server)).collect()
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
        let mut servers = Vec::new();
        let mut missing = Vec::new();
        for address in self.listed() {
            match asked.iter().find(|server| server.address == *address) {
                Some(server) => servers.push(server.clone()),
                None => missing.push(address.clone()),
            }
        }
        servers.extend(ask_all(missing, self.tls.as_ref()).await);
        if !self.known.lock().is_settled(&servers) {
            let ensembles = self.sort(&servers, None, false).await;
            let ledgers = self.ledgers(&servers, ensembles.len() > 1, used).await;
            self.known.lock().learn(&servers, &ensembles, ledgers.as_ref(), used);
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
    async fn ask(&self, needed: &str, is_patient: bool) -> Vec<Server> {
        let mut asking = JoinSet::new();
        for address in self.listed() {
            let (address, tls) = (address.clone(), self.tls.clone());
            asking.spawn(async move { ask_all([address], tls.as_ref()).await });
        }
        let deadline = Instant::now() + MODES_TIMEOUT;
        let mut until = deadline;
        let mut servers: Vec<Server> = Vec::new();
        while let Ok(Some(asked)) = timeout_at(until, asking.join_next()).await {
            servers.extend(asked.into_iter().flatten());
            let can_hurry = !is_patient && are_enough(&servers, self.listed().len(), needed);
            until = if can_hurry { until.min(Instant::now() + MINORITY_TIMEOUT) } else { deadline };
        }
        for address in self.listed() {
            if servers.iter().all(|server| server.address != *address) {
                servers.push(Server {
                    address: address.clone(),
                    mode: None,
                    version: None,
                    round_trip: None,
                    trouble: None,
                });
            }
        }
        servers
    }

    /// Sorts the servers that serve into ensembles. Unless a server is `needed` for a session, it
    /// believes modes that fit one ensemble.
    async fn sort<'a>(
        &self,
        servers: &'a [Server],
        needed: Option<&str>,
        is_patient: bool,
    ) -> Vec<Vec<&'a Server>> {
        let serving = servers.iter().filter(|server| server.serves());
        let (standalone, voting): (Vec<_>, Vec<_>) =
            serving.partition(|server| is_standalone(server));
        let mut sorted = Vec::new();
        for group in [standalone, voting] {
            sorted.extend(self.split(group, needed, is_patient).await);
        }
        sorted
    }

    /// Splits a group into ensembles. Either all of its servers are standalone, or none is.
    async fn split<'a>(
        &self,
        mut group: Vec<&'a Server>,
        needed: Option<&str>,
        is_patient: bool,
    ) -> Vec<Vec<&'a Server>> {
        let is_suspect = self.is_suspect(&group, needed);
        if group.len() > 1 && (is_suspect || needed.is_some()) {
            let limit = if is_suspect || is_patient { SUSPECT_TIMEOUT } else { ROUTINE_TIMEOUT };
            let compared = ensembles(&self.settings, self.tls.as_ref(), &group);
            if let Ok(Some(found)) = timeout(limit, Box::pin(compared)).await
                && (is_suspect || found.len() > 1)
                && is_conclusive(&found, &group)
            {
                return found;
            }
            if is_suspect {
                group.retain(|server| self.counts_without_comparison(server));
            }
        }
        if group.is_empty() { Vec::new() } else { vec![group] }
    }

    /// Whether the group may be several ensembles, judging by its modes. A server that is no follower can be
    /// alone. That matters if there are two of them, if a session needs it, or if it has left before.
    fn is_suspect(&self, group: &[&Server], needed: Option<&str>) -> bool {
        let leading: Vec<_> = group.iter().filter(|server| !follows(server)).collect();
        let is_needed = leading.iter().any(|server| needed == Some(server.address.as_str()));
        leading.len() > 1
            || is_needed
            || leading.iter().any(|server| self.has_left(&server.address))
    }

    /// Only a follower is certainly not alone. But standalone servers are usually one server under several names.
    fn counts_without_comparison(&self, server: &Server) -> bool {
        follows(server) || (is_standalone(server) && !self.has_left(&server.address))
    }

    /// Finds out which servers have the ledger. `None` if nothing depends on that.
    async fn ledgers(
        &self,
        servers: &[Server],
        is_split: bool,
        used: &[String],
    ) -> Option<Ledgers> {
        if !is_split && !self.known.lock().has_keepers() {
            return None;
        }
        let mut ledgers: Ledgers = used.iter().map(|address| (address.clone(), true)).collect();
        let serving = servers.iter().filter(|server| server.serves());
        let addresses = serving.map(|server| server.address.clone());
        let unused = addresses.filter(|address| !used.contains(address)).collect();
        let found = self.look_for_ledger(unused).await;
        let has_found_one = found.values().any(|has_ledger| *has_ledger);
        ledgers.extend(found);
        if has_found_one {
            // Another session may have created the ledger between the reads at two servers.
            let without = ledgers.iter().filter(|(_, has_ledger)| !**has_ledger);
            let empty = without.map(|(address, _)| address.clone()).collect();
            ledgers.retain(|_, has_ledger| *has_ledger);
            ledgers.extend(self.look_for_ledger(empty).await);
        }
        Some(ledgers)
    }

    /// Only the ledger that `ledger.id` names or this process has opened counts, if there is one.
    ///
    /// Cancel safe: it changes no node.
    async fn look_for_ledger(&self, addresses: Vec<String>) -> Ledgers {
        let Self { settings, tls, .. } = self;
        let limit = SUSPECT_TIMEOUT + lookup_time(&settings.ensemble);
        let mut reads = Vec::new();
        for address in addresses {
            reads.push(timeout(limit, async move {
                let session =
                    connect(settings, slice::from_ref(&address), tls.as_ref()).await.ok()?;
                let client = Client::new(session.link, session.acls, OperationMetrics::new());
                let found = id::read(&client, &Layout::new(&settings.ensemble.root)).await.ok()?;
                let own = settings.key_rules.id.required.or(settings.key_rules.id.opened());
                Some((address, found.is_some() && (own.is_none() || found == own)))
            }));
        }
        join_all(reads).await.into_iter().flatten().flatten().collect()
    }
}

impl Screen for Strays {
    fn has_left(&self, server: &str) -> bool {
        self.membership(server).is_stray()
    }

    fn check<'a>(&'a self, server: &'a str, arrival: Arrival) -> BoxFuture<'a, Membership> {
        Box::pin(async move {
            // A session usually moves because a server hangs, and must not wait for that one.
            if arrival == Arrival::Moved
                && ask_all([server.to_owned()], self.tls.as_ref()).await.iter().any(follows)
            {
                return Membership::Member;
            }
            // A slow server may be the only one with the ledger.
            let is_first = arrival == Arrival::First;
            let mut servers = loop {
                tokio::select! {
                    biased;
                    // The servers only seem to be late, so they are asked again.
                    () = frozen() => {}
                    servers = self.ask(server, is_first) => break servers,
                }
            };
            assume_mode(&mut servers, server);
            let ensembles = self.sort(&servers, Some(server), is_first).await;
            // If the server may be empty, those that the comparison has left out count, too.
            let left_out = if is_first { unsorted(&servers, &ensembles) } else { Vec::new() };
            let is_split = ensembles.len() > 1 || left_out.iter().any(|other| other.serves());
            let is_unproven =
                !ensembles.is_empty() && left_out.iter().any(|other| other.address == server);
            let ledgers = self.ledgers(&servers, is_split, &[]).await;
            // Under one lock, so that no older result of another check replaces this one.
            let mut known = self.known.lock();
            known.learn(&servers, &ensembles, ledgers.as_ref(), &[]);
            let membership = known.membership(server);
            if is_unproven && membership == Membership::Member {
                Membership::Doubtful
            } else {
                membership
            }
        })
    }
}
