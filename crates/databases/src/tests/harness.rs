//! Starts and kills gateways on any driver.

use std::{marker::PhantomData, sync::Arc, time::Duration};

use oncegate_core::domain::{Cause, Clock, Record, Timestamp};
use oncegate_ledger::{
    CurrentRules, Ledger, Operator,
    suite::{
        Harness,
        operator::OperatorHarness,
        requests::{answer, begin, completed, executing, request},
    },
};
use tokio::{
    runtime::Handle,
    time::{Instant, sleep},
};
use uuid::Uuid;

use super::memory::{Cluster, Link};
use crate::{
    AfterRestart, Driver, Options, ROLL_CALL, Settings, Shared, init, operator::admin::Admin,
    session::live_sessions::LiveSessions,
};

/// Runs both contracts of a ledger on a real store. `$fresh` returns a new, empty place.
macro_rules! ledger_contract {
    ($fresh:path) => {
        #[derive(Debug)]
        struct RealStore;

        impl $crate::tests::Fresh for RealStore {
            async fn fresh() -> std::sync::Arc<dyn $crate::Driver> {
                $fresh().await
            }
        }

        type RealHarness = $crate::tests::StoreHarness<RealStore>;
        oncegate_ledger::ledger_suite!(
            #[ignore = "needs a store: run tests/run.sh"]
            ledger,
            RealHarness,
            flavor = "multi_thread",
            worker_threads = 2
        );
        oncegate_ledger::operator_suite!(
            #[ignore = "needs a store: run tests/run.sh"]
            operator,
            RealHarness,
            flavor = "multi_thread",
            worker_threads = 2
        );
    };
}
pub(crate) use ledger_contract;

/// A kind of store.
pub(crate) trait Fresh: Send + Sync + 'static {
    const IS_PAUSED: bool = false;

    fn fresh() -> impl Future<Output = Arc<dyn Driver>> + Send;
}

/// One gateway after another, without a roll call.
pub(crate) struct StoreHarness<F> {
    ledger: Arc<Shared>,
    kind: PhantomData<F>,
}

/// A ledger in memory, with the default settings.
pub(super) struct World {
    pub(super) cluster: Cluster,
    pub(super) clock: Clock,
    /// That of each new gateway.
    pub(super) write_back: usize,
}

pub(super) struct Gateway {
    pub(super) shared: Arc<Shared>,
    pub(super) ledger: Arc<dyn Ledger>,
    pub(super) link: Link,
}

pub(super) const START: Timestamp = Timestamp::from_millis(1_800_000_000_000);
pub(super) const SESSION_TIMEOUT: Duration = Duration::from_secs(12);
pub(super) const SECOND: Duration = Duration::from_secs(1);

pub(crate) fn settings(driver: Arc<dyn Driver>, clock: Clock) -> Settings {
    Settings {
        driver,
        options: Options {
            sessions: 2,
            session_timeout: SESSION_TIMEOUT,
            after_restart: AfterRestart::Verify,
            write_back: 64 << 20,
        },
        timeout: Duration::from_secs(5),
        gateway: format!("gateway-{}", &Uuid::new_v4().simple().to_string()[..8]).into(),
        clock,
        key_rules: CurrentRules::default(),
        has_receipts: false,
        roll_call: ROLL_CALL,
    }
}

/// Opens a ledger on the runtime of the test.
pub(super) async fn open(settings: Settings) -> Result<Shared, String> {
    Shared::start(settings, &Handle::current())
        .opened()
        .await
        .map_err(|trouble| trouble.to_string())
}

// === impl StoreHarness ===

impl<F: Fresh> StoreHarness<F> {
    async fn open(settings: Settings, skipped: Duration) -> Self {
        let ledger = open(settings).await.unwrap();
        ledger.core.time.skip(skipped);
        Self { ledger: Arc::new(ledger), kind: PhantomData }
    }

    async fn replace(self) -> Self {
        let core = &self.ledger.core;
        Self::open(core.settings.clone(), core.time.skip(Duration::ZERO)).await
    }
}

impl<F: Fresh> Harness for StoreHarness<F> {
    async fn start() -> Self {
        let clock = if F::IS_PAUSED { Clock::following_tokio(START) } else { Clock::system() };
        let timeout = Duration::from_secs(20);
        let settings =
            Settings { roll_call: Duration::ZERO, timeout, ..settings(F::fresh().await, clock) };
        init(&settings, false).await.unwrap();
        Self::open(settings, Duration::ZERO).await
    }

    fn ledger(&self) -> Arc<dyn Ledger> {
        Arc::clone(&self.ledger) as _
    }

    async fn advance(&self, duration: Duration) {
        sleep(Duration::from_millis(2)).await;
        // A real store's clock seems behind by the time that its reply took, and ages count by it.
        let lag = if F::IS_PAUSED { Duration::ZERO } else { 10 * SECOND };
        self.ledger.core.time.skip(duration + lag);
    }

    fn is_durable(&self) -> bool {
        true
    }

    /// Ends the sessions at once, so that a test need not wait for their timeouts.
    async fn crash(self) -> Self {
        self.ledger.stop();
        let settings = &self.ledger.core.settings;
        let (mut admin, mut live) = (Admin::new(settings), LiveSessions::default());
        let contact = admin.contact().await.unwrap();
        loop {
            live.scan(&mut admin.connection, settings).await.unwrap();
            let way = (&mut admin.connection, &contact);
            if live.end(way, settings.clock.wall(), |_| true).await.unwrap() == 0 {
                return self.replace().await;
            }
        }
    }

    async fn restart(self) -> Self {
        self.ledger.close().await;
        self.replace().await
    }
}

impl<F: Fresh> OperatorHarness for StoreHarness<F> {
    fn operator(&self) -> Arc<dyn Operator> {
        Arc::clone(&self.ledger) as _
    }
}

// === impl World ===

impl World {
    pub(super) fn empty() -> Self {
        Self { cluster: Cluster::new(), clock: Clock::following_tokio(START), write_back: 64 << 20 }
    }

    pub(super) async fn new() -> Self {
        let world = Self::empty();
        init(&world.settings(), false).await.unwrap();
        world
    }

    /// Any loss stops its ledger, as in etcd.
    pub(super) async fn without_write_back() -> Self {
        Self { write_back: 0, ..Self::new().await }
    }

    /// For a command.
    pub(super) fn settings(&self) -> Settings {
        settings(Arc::new(self.cluster.link()), self.clock.clone())
    }

    pub(super) async fn gateway(&self) -> Gateway {
        self.gateway_with(|_, _| {}).await
    }

    pub(super) async fn gateway_with(&self, change: impl FnOnce(&mut Settings, &Link)) -> Gateway {
        let link = self.cluster.link();
        let mut settings = settings(Arc::new(link.clone()), self.clock.clone());
        settings.options.write_back = self.write_back;
        change(&mut settings, &link);
        let shared = Arc::new(open(settings).await.unwrap());
        Gateway { ledger: Arc::clone(&shared) as _, shared, link }
    }

    /// How many rows have a name of this kind.
    pub(super) fn count(&self, kind: u8) -> usize {
        self.cluster.servers()[0].rows.keys().filter(|name| name[0] == kind).count()
    }
}

// === impl Gateway ===

impl Gateway {
    pub(super) async fn pay(&self, key: u8) -> Arc<Record> {
        self.ready().await;
        let hold = executing(&self.ledger, request(key)).await;
        hold.commit(answer(format!("receipt {}", Uuid::new_v4()).leak())).await.unwrap();
        self.replay(key).await
    }

    pub(super) async fn give_up(&self, key: u8) {
        executing(&self.ledger, request(key)).await.abandon(Cause::TimedOut).await.unwrap();
    }

    pub(super) async fn replay(&self, key: u8) -> Arc<Record> {
        self.ready().await;
        completed(begin(&self.ledger, request(key)).await)
    }

    /// Retries a key for a minute, and expects 503 each time.
    pub(super) async fn never_runs(&self, key: u8) {
        let until = Instant::now() + Duration::from_mins(1);
        while Instant::now() < until {
            self.ledger.begin(request(key)).await.unwrap_err();
        }
    }

    /// Waits for a minute at most.
    pub(super) async fn ready(&self) {
        let until = Instant::now() + Duration::from_mins(1);
        while self.ledger.completed(request(0).key).await.is_err() {
            assert!(Instant::now() < until, "{:?}", self.ledger.health());
        }
    }

    pub(super) fn cut(&self) {
        self.link.plan().cut = vec![0, 1];
    }

    pub(super) fn heal(&self) {
        self.link.plan().cut.clear();
    }

    #[track_caller]
    pub(super) fn trouble(&self) -> String {
        self.ledger.health().unwrap_err().to_string()
    }
}
