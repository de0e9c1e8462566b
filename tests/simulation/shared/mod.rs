//! The protocol of PostgreSQL, Redis and etcd, on a primary and a standby in memory.

mod aimed;
mod excuses;
mod faults;
mod found;
mod reports;

use std::{sync::Arc, time::Duration};

use oncegate_core::{domain::Clock, simulation::Random};
use oncegate_databases::testing::{self, Pair, Setup};
use oncegate_ledger::{BoxFuture, backend::Backend, section::Common};
use oncegate_tower::{
    Builder,
    common::{Ledger, LedgerKind},
};
use tokio::{sync::Mutex, time::Instant};

use self::{faults::Fault, found::FOUND_MISTAKES};
use crate::engine::{
    Aim, Cause, Cues, Excuse, KnownFailure, Protocol, Stop, Store, World, Written,
};

const PROTOCOL: Protocol = Protocol {
    name: "shared",
    new_store,
    rare: RARE,
    frequent: &[(LATE_MERGE, 5.0)],
    limits: excuses::LIMITS,
    aims: &[
        (Aim::LongCut, 36),
        (Aim::OldPrimary, 12),
        (Aim::SmallJournal, 10),
        (Aim::LateCommits, 10),
        (Aim::Defaults, 12),
    ],
    unaimed: &[FOUND_MISTAKES, WITH_OUTAGE],
    known_failures: KNOWN_FAILURES,
};

/// `docs/internals/testing.md` says which seeds you may add.
///
/// The seeds 414565 and 409113 show its two known faults after failovers. No run has them, so they aren't listed.
const KNOWN_FAILURES: &[KnownFailure] = &[KnownFailure {
    seed: 9763,
    reason: "The oracle lacks the rule that, while a clock is ahead, a late gateway's unknown outcome \
             replaces the response to a request without a key.",
}];

const WITH_OUTAGE: &[u64] = &[86];

const LATE_MERGE: &str = "merging a key with what others have stored without this gateway";

const RARE: &[&str] = &[
    "wrote back keys that a failover had lost",
    "wrote back responses that this gateway had only replayed",
    "merging a key with what the new server has",
    LATE_MERGE,
    "a key may have run twice around a failover",
    "writing back into a ledger that is stopped, or whose loss was accepted",
    "keeping the roll call waiting, because a restart has lost writes",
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
    "person: a loss that a journal has no room for",
    "lost key: a gateway started on an old primary",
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
    /// The bytes of `ledger.write_back`, if they are fewer than the setting allows.
    small_journal: Option<usize>,
    faults: Vec<Fault>,
}

fn new_store(world: &Arc<World>, mut random: Random) -> Arc<dyn Store> {
    let mut setup = Setup {
        is_synchronous: random.percent(if world.is_lossy { 10 } else { 60 }),
        lag: Duration::from_millis(random.pick(&[0, 50, 500, 2500])),
        latency: Duration::from_millis(random.pick(&[1, 5, 30])),
        keeps_lineage: random.percent(60),
        commits_late: false,
    };
    let mut trusts = random.percent(if setup.is_synchronous { 50 } else { 25 });
    // Without a loss, no person is needed if the settings are those that `doctor` recommends.
    if !world.is_lossy {
        trusts = setup.is_synchronous;
        setup.keeps_lineage |= !trusts;
    }
    let mut options = Options {
        setup,
        sessions: random.pick(&[1, 2, 2]),
        session_timeout: Duration::from_secs(random.pick(&[3, 6, 6, 12])),
        trusts,
        writes_back: random.percent(90),
        small_journal: None,
        faults: Fault::draw_kinds(&mut random, world.is_lossy, setup.is_synchronous),
    };
    options.aim_at(world, &mut random);
    world.trace(format_args!("{:?} {options:?}", world.aim));
    let pair = Pair::new(options.setup, Clock::following_tokio(world.wall()), random);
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

    fn backend(&self, process: usize, settings: &Ledger, common: Common) -> Box<dyn Backend> {
        #[allow(irrefutable_let_patterns, reason = "features add kinds")]
        let LedgerKind::Shared(configured) = &settings.kind else {
            unreachable!("`configure` has chosen the kind")
        };
        let mut options = configured.options;
        options.write_back = self.options.small_journal.unwrap_or(options.write_back);
        testing::backend(&self.pair, process, options, common)
    }

    fn fault(self: Arc<Self>, random: Random) -> BoxFuture<'static, ()> {
        Box::pin(async move { self.cause_fault(random).await })
    }

    fn aimed_fault(self: Arc<Self>, cues: Cues, random: Random) -> BoxFuture<'static, ()> {
        Box::pin(async move { self.cause_aimed_fault(cues, random).await })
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

    fn excuse_stray(&self, write: usize, missing: &[usize]) -> Option<Excuse> {
        let lost =
            self.loss_of(write).filter(|lost| lost.is_stray || self.has_joined_stray(lost))?;
        self.stray(lost.writer, lost.at, missing)
    }

    fn excuse_stray_read(&self, process: usize, since: Instant) -> Option<Excuse> {
        let at = self.pair.path(process).strayed_at.filter(|at| *at >= since)?;
        self.stray(process, at, &[])
    }

    fn excuse_release(&self, release: usize, restored: usize) -> Option<Excuse> {
        self.second_failover(&self.loss_of(release)?, &self.loss_of(restored)?)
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
    PROTOCOL.check_reached(WITH_OUTAGE, &branches);
}

/// Without this test, only a long run would notice that the report misses the branches of the repair.
#[test]
fn a_seed_with_a_late_gateway_merges_its_keys() {
    PROTOCOL.check_reached(&[100_449], &[LATE_MERGE]);
}

#[test]
#[ignore = "is slow: run tests/run.sh"]
fn seeds_that_have_found_mistakes_pass() {
    PROTOCOL.check_seeds(FOUND_MISTAKES);
    // These need their aims. A late write-back under a key's previous id hid its response, or caused a resend.
    PROTOCOL.check_seeds(&[100_449, 107_081, 122_787]);
    // After a late write-back, a lost reply to the first batch of a session blocked its lane for ever.
    PROTOCOL.check_seeds(&[115_143]);
    // A second failover lost a late write-back, whose repetition then replaced a response.
    PROTOCOL.check_seeds(&[223_601]);
    // A clock that was ahead let a late gateway's unknown outcome replace a response.
    PROTOCOL.check_seeds(&[417_671, 417_945]);
    // A stop did not wait for the release of an intent whose reply was lost.
    PROTOCOL.check_seeds(&[129_759]);
    // Without write-back, an accepted loss hid that of keys which an old primary took later.
    PROTOCOL.check_seeds(&[7065, 409_789, 416_651]);
}

#[test]
fn the_known_failures_are_few_and_lossy_and_have_found_no_mistake() {
    PROTOCOL.check_known_failures();
}
