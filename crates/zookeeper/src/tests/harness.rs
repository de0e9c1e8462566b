//! Starts and kills ledgers in one real ensemble, or in one in memory. Each test has a root of its own.

use std::{sync::Arc, time::Duration};

use oncegate_core::domain::{Clock, KeyId};
use oncegate_ledger::{
    Creation, CurrentRules, Ledger, Operator,
    suite::{
        Harness,
        full::FullHarness,
        operator::OperatorHarness,
        stalls::{STALL, StallHarness, brief},
    },
};
use uuid::Uuid;

use crate::{
    Ensemble, Settings, Sweep, ZooKeeper,
    memory::{Fault, Servers},
    paths::Layout,
    record_store::{Pace, memory::Memory},
};

/// The servers of the ensemble.
pub(crate) fn servers() -> Vec<String> {
    let servers = std::env::var("ONCEGATE_TEST_ZK").unwrap_or_default();
    assert!(
        !servers.is_empty(),
        "ONCEGATE_TEST_ZK lists no servers (host:port,...): run tests/run.sh, which starts some"
    );
    servers.split(',').map(str::to_owned).collect()
}

pub(super) fn settings(root: &str) -> Settings {
    settings_with(root, servers(), Clock::system())
}

pub(crate) fn settings_with(root: &str, servers: Vec<String>, clock: Clock) -> Settings {
    Settings {
        ensemble: Ensemble {
            servers,
            root: root.to_owned(),
            session_timeout: Duration::from_secs(8),
            tick_time: TICK,
            sessions: 2,
            tls: None,
            auth: Vec::new(),
        },
        timeout: Duration::from_secs(10),
        gateway: format!("gateway-{}", &Uuid::new_v4().simple().to_string()[..8]).into(),
        clock,
        sweep: Sweep::default(),
        creation: Creation::default(),
        // Servers in memory have no version.
        allows_old_servers: true,
        key_rules: CurrentRules::default(),
        records: None,
    }
}

/// Waits between two polls, which leaves the CPU to the servers.
pub(super) async fn poll_interval() {
    tokio::time::sleep(Duration::from_millis(20)).await;
}

pub(super) fn new_root() -> String {
    format!("/test-{}", Uuid::new_v4().simple())
}

pub(super) async fn open(root: &str) -> Arc<ZooKeeper> {
    Arc::new(ZooKeeper::open(settings(root)).await.expect("the ensemble gives a session"))
}

/// Takes a ledger out of the election, so that only the test sweeps.
pub(super) async fn resign(ledger: &ZooKeeper) {
    ledger.core.sessions.all_open().await;
    for session in ledger.core.sessions.all() {
        if let Some(candidate) = &session.candidate {
            session.client.delete(candidate).await.unwrap();
        }
    }
}

/// Settings of a gateway that moves its records to `store`.
pub(super) fn with_records(root: &str, store: &Arc<Memory>, pace: Pace) -> Settings {
    Settings { records: Some((Arc::clone(store) as _, pace)), ..settings(root) }
}

/// With `MOVES`, completed records leave the ensemble at once, while the test goes on.
pub(super) struct EnsembleHarness<const MOVES: bool, const IN_MEMORY: bool = false> {
    ledger: Arc<ZooKeeper>,
    settings: Settings,
    dead: Vec<Arc<ZooKeeper>>,
    servers: Option<Servers>,
}

pub(crate) const TICK: Duration = Duration::from_millis(500);

pub(super) const AT_ONCE: Pace = Pace {
    interval: Duration::from_millis(200),
    overlap: Duration::ZERO,
    max_waiting: u32::MAX,
    moves: true,
};

/// Returns once the servers have stamped the next change of key 1, and before host 0 knows.
pub(super) async fn stamped(servers: &Servers, root: &str) {
    stamped_key(servers, root, &brief(1).key).await;
}

/// The same for any key.
pub(super) async fn stamped_key(servers: &Servers, root: &str, key: &KeyId) {
    let slow = Fault::Slow { host: 0, by: Duration::from_millis(10) };
    let path = Layout::new(root).key(key).record;
    let version = || servers.node(&path).map(|(_, stat)| stat.version);
    let before = version();
    servers.cause(slow);
    while version() == before {
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    servers.heal(slow);
}

// === impl EnsembleHarness ===

impl<const MOVES: bool, const IN_MEMORY: bool> EnsembleHarness<MOVES, IN_MEMORY> {
    /// Starts another gateway after the former one has ended.
    async fn replace(&mut self) -> Arc<ZooKeeper> {
        let passed = self.ledger.core.time().passed();
        let ledger = ZooKeeper::open(self.settings.clone()).await;
        let ledger = Arc::new(ledger.expect("the ensemble gives a session"));
        ledger.core.time().set_passed(passed);
        std::mem::replace(&mut self.ledger, ledger)
    }
}

impl<const MOVES: bool, const IN_MEMORY: bool> OperatorHarness
    for EnsembleHarness<MOVES, IN_MEMORY>
{
    const HAS_RECORD_STORE: bool = MOVES;

    fn operator(&self) -> Arc<dyn Operator> {
        Arc::clone(&self.ledger) as _
    }
}

impl<const MOVES: bool, const IN_MEMORY: bool> Harness for EnsembleHarness<MOVES, IN_MEMORY> {
    async fn start() -> Self {
        let root = new_root();
        let (mut settings, servers) = if IN_MEMORY {
            let clock = Clock::following_tokio(Clock::system().wall());
            let servers = Servers::start(1, clock.clone(), TICK, Duration::ZERO);
            (settings_with(&root, Servers::addresses(0), clock), Some(servers))
        } else {
            (settings(&root), None)
        };
        settings.records = MOVES.then(|| (Arc::new(Memory::new()) as _, AT_ONCE));
        let ledger = ZooKeeper::open(settings.clone()).await;
        let ledger = Arc::new(ledger.expect("the ensemble gives a session"));
        Self { ledger, settings, dead: Vec::new(), servers }
    }

    fn ledger(&self) -> Arc<dyn Ledger> {
        Arc::clone(&self.ledger) as _
    }

    async fn advance(&self, duration: Duration) {
        // Servers stamp in milliseconds, so nothing may be written in the one where time is skipped.
        tokio::time::sleep(Duration::from_millis(2)).await;
        self.ledger.core.time().pass(duration);
        tokio::time::sleep(Duration::from_millis(2)).await;
    }

    fn is_durable(&self) -> bool {
        true
    }

    async fn crash(mut self) -> Self {
        self.ledger.kill().await;
        let dead = self.replace().await;
        self.dead.push(dead);
        self
    }

    async fn restart(mut self) -> Self {
        self.ledger.close().await;
        drop(self.replace().await);
        self
    }
}

impl<const MOVES: bool> FullHarness for EnsembleHarness<MOVES, true> {
    type Subject = ZooKeeper;

    async fn with_room() -> Self {
        Self::start().await
    }

    fn subject(&self) -> &ZooKeeper {
        &self.ledger
    }

    async fn fill(&self) {
        // With a record store, the ensemble may have no key left, so only this heap is too small.
        self.ledger.core.settings.key_rules.set_heap(Some(1));
        while self.ledger.core.heap.bytes().is_none() {
            poll_interval().await;
        }
    }
}

impl<const MOVES: bool> StallHarness for EnsembleHarness<MOVES, true> {
    async fn stalled(&self, write: impl Future<Output = ()> + Send) {
        let servers = self.servers.as_ref().unwrap();
        let stall = async {
            stamped(servers, &self.settings.ensemble.root).await;
            servers.cause(Fault::CutOff { host: 0 });
            tokio::time::sleep(STALL).await;
            servers.heal(Fault::CutOff { host: 0 });
        };
        tokio::join!(biased; stall, write);
        while self.ledger.health().is_err() {
            poll_interval().await;
        }
    }
}
