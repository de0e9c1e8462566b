//! The protocol of PostgreSQL, Redis and etcd, on a primary and a standby in memory.

mod excuses;
mod faults;

use std::{sync::Arc, time::Duration};

use oncegate_core::{
    domain::{Clock, KeyId},
    simulation::Random,
};
use oncegate_ledger::{BoxFuture, backend::Backend, section::Common};
use oncegate_shared::testing::{self, Pair, Setup};
use oncegate_tower::{
    Builder,
    common::{LedgerKindModel, LedgerModel},
};
use tokio::{sync::Mutex, time::Instant};

use self::faults::Fault;
use crate::engine::{Excuse, Outage, Protocol, Store, World};

const PROTOCOL: Protocol = Protocol { name: "shared", new_store };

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
    let setup = Setup {
        is_synchronous: random.percent(25),
        lag: Duration::from_millis(random.pick(&[0, 50, 500, 2500])),
        latency: Duration::from_millis(random.pick(&[1, 5, 30])),
        keeps_lineage: random.percent(60),
    };
    let options = Options {
        setup,
        sessions: random.pick(&[1, 2, 2]),
        session_timeout: Duration::from_secs(random.pick(&[3, 6, 6, 12])),
        trusts: random.percent(if setup.is_synchronous { 70 } else { 20 }),
        writes_back: random.percent(90),
        faults: Fault::draw_kinds(&mut random),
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

    fn excuse_lost_lock(&self, process: usize, since: Instant) -> Option<Excuse> {
        self.lost_lock(process, since)
    }

    fn excuse_lost_key(&self, key: KeyId) -> Option<Excuse> {
        self.lost_key(key)
    }

    fn judge_outage(&self, process: usize, reason: &str) -> Outage {
        self.outage(process, reason)
    }
}

#[test]
fn seeds_keep_the_promises() {
    PROTOCOL.check_chosen_seeds();
}

#[test]
fn a_seed_gives_the_same_trace_in_two_processes() {
    PROTOCOL.check_repetition(&[1]);
}

#[test]
fn seeds_that_have_found_mistakes_pass() {
    // After `accept-loss`, a gateway dropped a response whose intent had survived.
    PROTOCOL.check_seeds(&[2, 20]);
    // A gateway stopped during a failover, or before the standby had its last writes.
    PROTOCOL.check_seeds(&[41, 67]);
    // A stopping gateway trusted an end that it had only read.
    PROTOCOL.check_seeds(&[2886]);
    // A gateway moved to a server that had just been demoted, or to the one that its own had replaced.
    PROTOCOL.check_seeds(&[249, 409]);
    // A gateway fell back on an old Redis that had restarted, or refused a new one that had.
    PROTOCOL.check_seeds(&[9251, 73, 1872]);
    // A step of the clock made a gap too long for `trust`.
    PROTOCOL.check_seeds(&[594, 2348]);
}
