//! ZooKeeper in memory, with or without a record store.

use std::{
    any::Any,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use oncegate_core::{domain::Clock, simulation::Random};
use oncegate_ledger::{
    BoxFuture,
    backend::Backend,
    codec::{Codec, Stored},
    section::{Common, Section},
};
use oncegate_tower::{
    Builder,
    common::{Ledger, LedgerKind},
};
use oncegate_zookeeper::{
    Settings,
    memory::{
        self, Fault,
        traps::{self, Operations, Trap, Verb},
    },
    record_store::{
        INTERVAL, Pace,
        memory::{Lost, Memory},
    },
};
use parking_lot::Mutex;
use tokio::time::sleep;

use super::{
    ledger::{Choose, LATE, Servers},
    saboteur::{Loss, Mishap, Request},
    stage::GATEWAYS,
};

struct Ensemble {
    servers: memory::Servers,
    store: Option<Arc<Memory>>,
    sweeps_soon: AtomicBool,
    traps: Mutex<Vec<Trap>>,
    /// The gateways whose writes the servers refuse.
    throttled: Mutex<Vec<usize>>,
}

const ROOT: &str = "/dedup";

/// Half of the default `session_timeout` needs shorter ticks.
const TICK: Duration = Duration::from_millis(500);

/// A response leaves ZooKeeper as soon as it is copied, so that this can happen during a cut.
const PACE: Pace =
    Pace { interval: INTERVAL, overlap: Duration::ZERO, max_waiting: 1000, moves: true };

/// For how long a gateway is cut off when its session expires. Meanwhile, its response can leave ZooKeeper.
const CUT: Duration = INTERVAL.saturating_add(Duration::from_secs(1));

const OF_WRITES: &[Mishap] = &[
    Mishap::Refused,
    Mishap::LostRequest,
    Mishap::LostReply,
    Mishap::LateRequest,
    Mishap::LateReply,
];

/// A read changes nothing, so it doesn't matter whether its request or its reply is hit.
const OF_READS: &[Mishap] = &[Mishap::Refused, Mishap::LostReply, Mishap::LateReply];

/// The kinds of nodes that belong to one key.
const OF_A_KEY: [&str; 4] = ["key", "record", "lock", "hint"];

pub(super) fn alone(clock: Clock, random: Random) -> Arc<dyn Servers> {
    start(clock, random, None)
}

pub(super) fn with_record_store(clock: Clock, random: Random) -> Arc<dyn Servers> {
    start(clock, random, Some(Arc::new(Memory::new())))
}

fn start(clock: Clock, mut random: Random, store: Option<Arc<Memory>>) -> Arc<dyn Servers> {
    let servers = memory::Servers::start(random.number(), clock, TICK, Duration::ZERO);
    // The first gateway creates the rest of the ledger.
    let shards = (1..=u8::MAX).map(|number| format!("{ROOT}/{number:02x}"));
    servers.begin_with([ROOT.to_owned()].into_iter().chain(shards));
    let (sweeps_soon, traps, throttled) = Default::default();
    Arc::new(Ensemble { servers, store, sweeps_soon, traps, throttled })
}

fn describe(gateway: usize, Operations(operations): &Operations<'_>) -> Request {
    let is_write =
        operations.iter().any(|(verb, _)| matches!(verb, Verb::Create | Verb::Set | Verb::Delete));
    let mut nodes: Vec<_> = operations.iter().map(|(verb, path)| (verb, kind_of(path))).collect();
    // Each transaction ends with the same operations, and a sweep lists all shards at once.
    nodes.retain(|(_, kind)| *kind != "witness" || operations.len() == 1);
    nodes.dedup();
    Request {
        gateway: Some(gateway),
        is_about_key: nodes.iter().any(|(_, kind)| OF_A_KEY.contains(kind)),
        is_write,
        text: format!("{nodes:?}"),
        mishaps: if is_write { OF_WRITES } else { OF_READS },
    }
}

/// Names a node without its ids.
fn kind_of(path: &str) -> &str {
    match path.split('/').skip(2).collect::<Vec<_>>()[..] {
        ["unknown", _] => "hint",
        ["history", ..] => "witness",
        ["gateways" | "announced", _] => "heartbeat",
        [shard] if shard.len() == 2 => "shard",
        [shard, _] if shard.len() == 2 => "key",
        [_, _, "record"] => "record",
        [_, _, _] => "lock",
        [name, ..] => name,
        [] => "root",
    }
}

// === impl Ensemble ===

impl Ensemble {
    /// Replaces the traps, which lets pass what the old ones hold.
    fn set_traps(self: &Arc<Self>, choose: &Choose) {
        let trap = |gateway| {
            let (ensemble, choose) = (Arc::downgrade(self), Arc::clone(choose));
            self.servers.intercept(gateway, move |operations| {
                ensemble.upgrade()?.mishap(gateway, operations, &choose)
            })
        };
        *self.traps.lock() = (0..GATEWAYS).map(trap).collect();
    }

    fn mishap(
        self: Arc<Self>,
        gateway: usize,
        operations: &Operations<'_>,
        choose: &Choose,
    ) -> Option<traps::Mishap> {
        // Pings and logins have no operations.
        operations.0.first()?;
        let request = describe(gateway, operations);
        if request.is_write && self.throttled.lock().contains(&gateway) {
            return Some(traps::Mishap::THROTTLED);
        }
        let held = match choose(&request)? {
            Mishap::Refused => return Some(traps::Mishap::THROTTLED),
            Mishap::LostRequest => return Some(traps::Mishap::LoseRequest),
            Mishap::LostReply => return Some(traps::Mishap::LoseReply),
            Mishap::LateRequest => traps::Mishap::HoldRequest,
            Mishap::LateReply => traps::Mishap::HoldReply,
        };
        let choose = Arc::clone(choose);
        tokio::spawn(async move {
            sleep(LATE).await;
            self.set_traps(&choose);
        });
        Some(held)
    }

    /// Refuses the writes of the gateway until it asks for another session. Its pings keep the old one alive.
    async fn throttle(&self, gateway: usize) {
        let sessions = self.servers.stories(gateway).len();
        self.throttled.lock().push(gateway);
        while self.servers.stories(gateway).len() == sessions {
            sleep(Duration::from_millis(100)).await;
        }
        self.throttled.lock().retain(|it| *it != gateway);
    }

    async fn cut_off(&self, host: usize) {
        self.servers.cause(Fault::CutOff { host });
        self.servers.expire(host);
        sleep(CUT).await;
        self.servers.heal(Fault::CutOff { host });
    }
}

impl Servers for Ensemble {
    fn configure(&self, builder: Builder) -> Builder {
        builder
            .zookeeper(memory::Servers::addresses(0), ROOT)
            .set("ledger.zookeeper.create", true)
            .set("ledger.zookeeper.sessions", 1)
            .set("ledger.zookeeper.session_timeout", "6s")
            .set("ledger.zookeeper.tick_time", format!("{}ms", TICK.as_millis()))
            .set("allow", ["zookeeper-auth", "zookeeper-version"])
    }

    fn backend(&self, gateway: usize, settings: &Ledger, common: Common) -> Box<dyn Backend> {
        let LedgerKind::ZooKeeper(mut configured) = settings.kind.clone() else {
            unreachable!("`configure` has chosen the kind")
        };
        configured.ensemble.servers = memory::Servers::addresses(gateway);
        let backend: Box<dyn Any> = configured.backend(common);
        let mut settings = backend.downcast::<Settings>().unwrap();
        settings.records = self.store.clone().map(|store| (store as _, PACE));
        if self.sweeps_soon.load(Ordering::Relaxed) {
            settings.sweep.interval = Duration::from_secs(1);
        }
        settings
    }

    fn hurry_sweeper(&self) {
        self.servers.set_grace(Duration::ZERO);
        self.sweeps_soon.store(true, Ordering::Relaxed);
    }

    fn moves_responses(&self) -> bool {
        self.store.is_some()
    }

    fn intercept(self: Arc<Self>, choose: Choose) {
        self.set_traps(&choose);
        let Some(store) = &self.store else { return };
        store.intercept(move |name| {
            let is_write = matches!(name, "copy" | "put_body");
            let mishaps: &[_] = if is_write {
                &[Mishap::LostRequest, Mishap::LostReply]
            } else {
                &[Mishap::LostRequest]
            };
            let text = format!("{name} in the record store");
            let request = Request { gateway: None, is_about_key: true, is_write, text, mishaps };
            choose(&request)
                .map(|it| if it == Mishap::LostReply { Lost::Reply } else { Lost::Request })
        });
    }

    fn lose_session(&self, gateway: usize, loss: Loss) -> BoxFuture<'_, ()> {
        match loss {
            Loss::Expired => Box::pin(self.cut_off(gateway)),
            Loss::GivenUp => Box::pin(self.throttle(gateway)),
        }
    }

    fn has_expired_session(&self) -> bool {
        let stories = (0..GATEWAYS).flat_map(|gateway| self.servers.stories(gateway));
        stories.into_iter().any(|story| story.ended_at.is_some() && story.closed_at.is_none())
    }

    fn writes(&self) -> Vec<Option<Stored>> {
        let decode = |written: &memory::Written| {
            let data = written.data.as_deref()?.to_vec().into();
            Some(Codec::default().decode(&written.key, &data).unwrap())
        };
        self.servers.history(|writes, _| writes.iter().map(decode).collect())
    }

    fn has_lock(&self) -> bool {
        self.servers.has_lock()
    }
}
