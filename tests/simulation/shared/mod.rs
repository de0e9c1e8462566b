//! The protocol of PostgreSQL, Redis and etcd, on a primary and a standby in memory.

mod excuses;
mod faults;

use std::{sync::Arc, time::Duration};

use oncegate_core::{domain::Clock, simulation::Random};
use oncegate_ledger::{BoxFuture, backend::Backend, section::Common};
use oncegate_shared::testing::{self, Pair, Setup};
use oncegate_tower::{
    Builder,
    common::{LedgerKindModel, LedgerModel},
};
use tokio::{sync::Mutex, time::Instant};

use self::faults::Fault;
use crate::engine::{Cause, Excuse, NewStore, Protocol, Stop, Store, World, Written};

const PROTOCOL: Protocol =
    Protocol { name: "shared", new_store, rare: RARE, limits: excuses::LIMITS };

const RARE: &[&str] = &[
    "wrote back keys that a failover had lost",
    "a key may have run twice around a failover",
    "continuing after a failover without a gateway",
    "moving to the new primary of a failover",
    "session ended by another gateway",
    "could not hand the last writes to a standby",
    "could not take the key back",
    "key ids switched",
    "switch of key ids waits",
    "lost key: accept-loss, and its gateway could not write back",
    "lost key: `trust` has passed over its gateway",
    "person: a gateway died around a failover",
    "person: a loss without write-back",
    "person: a loss of the key rules or of accept-loss",
];

struct Servers {
    world: Arc<World>,
    pair: Pair,
    options: Options,
    /// Held during a failover, because the next one needs a standby.
    failover: Mutex<()>,
}

#[derive(Debug)]
struct Options {
    setup: Setup,
    sessions: usize,
    session_timeout: Duration,
    /// `after_restart: trust`
    trusts: bool,
    writes_back: bool,
    faults: Vec<Fault>,
}

fn new_store(world: &Arc<World>, mut random: Random) -> Arc<dyn Store> {
    let mut setup = Setup {
        is_synchronous: random.percent(if world.is_lossy { 10 } else { 60 }),
        lag: Duration::from_millis(random.pick(&[0, 50, 500, 2500])),
        latency: Duration::from_millis(random.pick(&[1, 5, 30])),
        keeps_lineage: random.percent(60),
    };
    let mut trusts = random.percent(if setup.is_synchronous { 50 } else { 25 });
    // Without a loss, no person is needed if the settings are those that `doctor` recommends.
    if !world.is_lossy {
        trusts = setup.is_synchronous;
        setup.keeps_lineage |= !trusts;
    }
    let options = Options {
        setup,
        sessions: random.pick(&[1, 2, 2]),
        session_timeout: Duration::from_secs(random.pick(&[3, 6, 6, 12])),
        trusts,
        writes_back: random.percent(90),
        faults: Fault::draw_kinds(&mut random, world.is_lossy, setup.is_synchronous),
    };
    world.trace(format_args!("{options:?}"));
    let pair = Pair::new(setup, Clock::following_tokio(world.wall()), random);
    Arc::new(Servers { world: Arc::clone(world), pair, options, failover: Mutex::default() })
}

impl Store for Servers {
    fn session_timeout(&self) -> Duration {
        self.options.session_timeout
    }

    /// The three stores have the same options. Nothing connects to the host.
    fn configure(&self, builder: Builder) -> Builder {
        let Options { sessions, session_timeout, trusts, writes_back, .. } = self.options;
        builder
            .redis(["127.0.0.1:1"], "oncegate")
            .set("ledger.redis.min_replicas", 1)
            .set("ledger.redis.sessions", sessions)
            .set("ledger.redis.session_timeout", format!("{}s", session_timeout.as_secs()))
            .set("ledger.redis.after_restart", if trusts { "trust" } else { "verify" })
            .set("ledger.write_back", if writes_back { "64MiB" } else { "off" })
    }

    fn backend(&self, process: usize, settings: &LedgerModel, common: Common) -> Box<dyn Backend> {
        #[allow(irrefutable_let_patterns, reason = "features add kinds")]
        let LedgerKindModel::Shared(configured) = &settings.kind else {
            unreachable!("`configure` has chosen the kind")
        };
        testing::backend(&self.pair, process, configured.options, common)
    }

    fn fault(self: Arc<Self>, random: Random) -> BoxFuture<'static, ()> {
        Box::pin(async move { self.cause_fault(random).await })
    }

    fn lasting_fault(&self, ledger_timeout: Duration, random: Random) -> Duration {
        self.cause_lasting_fault(ledger_timeout, random)
    }

    fn writes(&self, from: usize) -> Vec<Written> {
        let history = self.pair.history();
        let writes = history.writes[from..].iter().cloned();
        // The server checks the version of each change.
        let convert = |testing::Written { key, value, writer, at, .. }| Written {
            id: key,
            value,
            writer,
            at,
            is_guarded: true,
        };
        writes.map(convert).collect()
    }

    fn is_lost(&self, write: usize) -> bool {
        self.loss_of(write).is_some()
    }

    fn has_ended(&self, write: usize) -> bool {
        self.pair.has_ended(write)
    }

    fn renewed_at(&self, process: usize) -> Option<Instant> {
        self.pair.path(process).renewed_at.values().min().copied()
    }

    fn has_hindered(&self, process: usize, stop: Stop) -> bool {
        let path = self.pair.path(process);
        let lags = path.saw_lag_at.is_some_and(|at| at.elapsed() < Duration::from_secs(1));
        path.missed_standby_at >= self.world.life(process).stopping_since
            || (stop.is_overdue && (stop.is_disturbed || lags))
    }

    fn explain_lost_lock(&self, process: usize, since: Instant) -> Option<Cause> {
        self.lost_lock(process, since)
    }

    fn excuse_loss(&self, write: usize, since: Instant) -> Option<Excuse> {
        self.lost_key(&self.loss_of(write)?, since)
    }

    fn excuse_stray(&self, write: usize) -> Option<Excuse> {
        self.stray(&self.loss_of(write)?)
    }

    fn asks_for_person(&self, process: usize, reason: &str) -> bool {
        self.asks(process, reason)
    }

    fn excuse_person(&self) -> Option<Excuse> {
        self.may_stop(Instant::now()).or_else(|| self.may_wait())
    }
}

#[test]
fn seeds_keep_the_promises() {
    PROTOCOL.check_chosen_seeds();
}

#[test]
fn the_manual_has_the_limit_of_each_excuse() {
    PROTOCOL.check_manual();
}

#[test]
fn a_seed_gives_the_same_trace_in_two_processes() {
    PROTOCOL.check_repetition(&[1]);
}

#[test]
#[ignore = "is slow: run tests/run.sh"]
fn a_seed_with_an_outage_of_the_api_opens_the_circuit_breaker() {
    let branches =
        ["refusals by the circuit breaker", "resends that the circuit breaker holds back"];
    PROTOCOL.check_reached(&[86], &branches);
}

#[test]
#[ignore = "is slow: run tests/run.sh"]
fn seeds_that_have_found_mistakes_pass() {
    // Gateways chose an old primary, because the new one had restarted since its roll call.
    PROTOCOL.check_seeds(&[5105]);
    // The oracle took a slow reply of a former primary for the renewal of a lease.
    PROTOCOL.check_seeds(&[4050]);
    // The oracle expected a response that had expired, under the other id of an unknown key.
    PROTOCOL.check_seeds(&[9173]);
    // A gateway went back to an old primary, because the new one failed right after it had arrived there.
    PROTOCOL.check_seeds(&[1_798_656_600_579]);
    // A late write-back left the gateway's own intent, because the key's next response had expired.
    PROTOCOL.check_seeds(&[1_798_656_601_067]);
    // After accept-loss and a failover, the roll call waited for a session that a running gateway had given up.
    PROTOCOL.check_seeds(&[1_798_660_652_823]);
    // The oracle took the stopped ledger of a crashed old primary for a stop that still lasted.
    PROTOCOL.check_seeds(&[1_798_677_193_685]);
    // A failover lost a replayed response whose write had got no reply, and its gateway ended during the roll call.
    PROTOCOL.check_seeds(&[1_798_721_703_899]);
    // `trust` skipped a gateway just after a second promotion, and that gateway wrote back to the newer primary.
    PROTOCOL.check_seeds(&[1_798_798_140_507]);
    // On a retired route, the window of a request without a key ended during its look-up.
    PROTOCOL.check_seeds(&[1_798_810_111_911]);
    // A failover lost a replayed response to a request without a key, and its gateway ended during the roll call.
    PROTOCOL.check_seeds(&[1_798_816_061_925]);
    // `trust` skipped gateways that still served on the old primary.
    PROTOCOL.check_seeds(&[1_798_819_999_613]);
    // The operator acted on the name of a gateway that had reported and stopped a moment before.
    PROTOCOL.check_seeds(&[1_798_820_088_001]);
    // The lasting fault began while a session still waited for a reply that an earlier fault had swallowed.
    PROTOCOL.check_seeds(&[1_798_820_191_104]);
    // With `trust`, gateways advised accept-loss because a write-back had restarted a dead gateway's timeout.
    PROTOCOL.check_seeds(&[1_798_821_111_047]);
    // A gateway stopped without writing back, because the only primary was fenced.
    PROTOCOL.check_seeds(&[1_798_821_155_505]);
    // After accept-loss, a late response looked expired, because a lost write had had its version.
    PROTOCOL.check_seeds(&[1_798_821_226_811]);
    // A failover brought back an expired key under its previous id, where it hid a response.
    PROTOCOL.check_seeds(&[1_798_821_530_135]);
    // The oracle counted on a write-back that the next failover had lost.
    PROTOCOL.check_seeds(&[1_798_821_610_061]);
}

#[test]
fn a_panic_that_nobody_awaits_fails_its_seed() {
    struct Bomb;
    impl Drop for Bomb {
        fn drop(&mut self) {
            unreachable!("planted");
        }
    }
    let in_task: NewStore = |world, random| {
        tokio::spawn(async { drop(Bomb) });
        new_store(world, random)
    };
    let on_other_thread: NewStore = |world, random| {
        tokio::task::spawn_blocking(|| drop(Bomb));
        new_store(world, random)
    };
    let at_the_end: NewStore = |world, random| {
        tokio::spawn(async {
            let _bomb = Bomb;
            std::future::pending::<()>().await;
        });
        new_store(world, random)
    };
    for new_store in [in_task, on_other_thread, at_the_end] {
        let violation = Protocol { new_store, ..PROTOCOL }.first_violation(0);
        assert!(violation.as_ref().is_some_and(|it| it.contains("planted")), "{violation:?}");
    }
}
