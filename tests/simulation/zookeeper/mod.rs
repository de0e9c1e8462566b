//! The protocol of ZooKeeper, on three servers in memory.

mod excuses;
mod faults;

use std::{
    sync::{Arc, OnceLock},
    time::Duration,
};

use oncegate_core::{
    domain::{Clock, KeyId},
    simulation::Random,
};
use oncegate_ledger::{
    BoxFuture,
    backend::Backend,
    section::{Common, Section},
};
use oncegate_tower::{
    Builder,
    common::{LedgerKindModel, LedgerModel},
};
use oncegate_zookeeper::memory::Servers;
use tokio::time::Instant;

use self::faults::{Fault, Restore};
use crate::engine::{Excuse, Outage, Protocol, Store, World};

const PROTOCOL: Protocol = Protocol { name: "zookeeper", new_store };

const ROOT: &str = "/dedup";

struct Ensemble {
    world: Arc<World>,
    servers: Servers,
    started: Instant,
    options: Options,
    /// A seed has one at most.
    restore: OnceLock<Restore>,
}

#[derive(Debug)]
struct Options {
    sessions: usize,
    session_timeout: Duration,
    tick: Duration,
    latency: Duration,
    faults: Vec<Fault>,
}

fn new_store(world: &Arc<World>, mut random: Random) -> Arc<dyn Store> {
    let (session_timeout, tick) = random.pick(&[(6, 500), (8, 1000), (12, 2000), (12, 2000)]);
    let options = Options {
        sessions: random.pick(&[1, 2]),
        session_timeout: Duration::from_secs(session_timeout),
        tick: Duration::from_millis(tick),
        latency: Duration::from_millis(random.pick(&[0, 2, 10])),
        faults: Fault::draw_kinds(&mut random),
    };
    world.trace(format_args!("{options:?}"));
    let clock = Clock::following_tokio(world.wall());
    let servers = Servers::start(random.number(), clock, options.tick, options.latency);
    let (world, started) = (Arc::clone(world), Instant::now());
    Arc::new(Ensemble { world, servers, started, options, restore: OnceLock::new() })
}

impl Store for Ensemble {
    fn session_timeout(&self) -> Duration {
        self.options.session_timeout
    }

    fn can_pause(&self) -> bool {
        true
    }

    fn configure(&self, builder: Builder) -> Builder {
        let Options { sessions, session_timeout, tick, .. } = self.options;
        builder
            .zookeeper(Servers::addresses(0), ROOT)
            .set("ledger.zookeeper.sessions", sessions)
            .set("ledger.zookeeper.session_timeout", format!("{}s", session_timeout.as_secs()))
            .set("ledger.zookeeper.tick_time", format!("{}ms", tick.as_millis()))
    }

    fn backend(&self, process: usize, settings: &LedgerModel, common: Common) -> Box<dyn Backend> {
        let LedgerKindModel::ZooKeeper(mut configured) = settings.kind.clone() else {
            unreachable!("`configure` has chosen the kind")
        };
        configured.ensemble.servers = Servers::addresses(process);
        configured.backend(common)
    }

    fn fault(self: Arc<Self>, random: Random) -> BoxFuture<'static, ()> {
        Box::pin(async move { self.cause_fault(random).await })
    }

    fn disconnect(&self, process: usize) {
        self.servers.disconnect(process);
    }

    fn excuse_lost_lock(&self, process: usize, since: Instant) -> Option<Excuse> {
        self.lost_lease(process, since - self.started)
    }

    fn excuse_ended_pause(&self, process: usize, since: Instant) -> Option<Excuse> {
        self.lost_session(process, since - self.started)
    }

    fn excuse_lost_key(&self, key: KeyId) -> Option<Excuse> {
        self.lost_key(key)
    }

    fn judge_outage(&self, _process: usize, reason: &str) -> Outage {
        self.outage(reason)
    }
}

#[test]
fn seeds_keep_the_promises() {
    PROTOCOL.check_chosen_seeds();
}

#[test]
fn a_seed_gives_the_same_trace_in_two_processes() {
    PROTOCOL.check_repetition(&[1, 2, 3]);
}

#[test]
fn seeds_that_have_found_mistakes_pass() {
    // A stop gave up a response, a stop ignored a begin in doubt, and an unknown key was not listed.
    PROTOCOL.check_seeds(&[1, 372, 1739]);
}
