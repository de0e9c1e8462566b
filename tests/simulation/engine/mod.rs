//! Runs one seed: a storm of requests and overlapping faults, and then a check of every key.
//!
//! It knows nothing about any store. All of it runs on one thread, in paused time.

mod book;
mod clients;
mod gateways;
mod log;
mod operator;
mod plan;
mod runtime;
mod seeds;
mod store;
mod world;

use std::{sync::Arc, time::Duration};

use oncegate_core::simulation::Random;
use parking_lot::Mutex;
use tokio::{
    task::JoinSet,
    time::{Instant, sleep},
};
use tokio_util::sync::CancellationToken;

use self::{
    book::Book,
    clients::Outcome,
    gateways::{GATEWAYS, Gateway},
    plan::Plan,
};
pub(crate) use self::{
    seeds::Protocol,
    store::{Excuse, NewStore, Outage, Store},
    world::World,
};

struct Simulation {
    world: Arc<World>,
    store: Arc<dyn Store>,
    plan: Arc<Plan>,
    book: Mutex<Book>,
    /// The gateways that take requests.
    serving: Mutex<Vec<Gateway>>,
    /// Also those that have ended, because a killed process runs no destructors.
    all: Mutex<Vec<Gateway>>,
    /// Cancelled once all faults have healed.
    is_calm: CancellationToken,
    /// Cancelled before the runtime drops its tasks.
    is_over: CancellationToken,
}

/// Between two tries of a key after the storm.
const RETRY_PAUSE: Duration = Duration::from_millis(500);

/// One stop can follow another, but not without end.
const MAX_RECOVERIES: u32 = 4;

async fn simulate(world: Arc<World>, new_store: NewStore, mut random: Random) {
    let store = new_store(&world, random.fork());
    let plan = Arc::new(Plan::draw(&mut random.fork(), store.session_timeout(), store.can_pause()));
    world.trace(format_args!("{plan:?}"));
    let book = Mutex::new(Book::new(Arc::clone(&world), Arc::clone(&store), Arc::clone(&plan)));
    let (serving, all, is_calm, is_over) = Default::default();
    let simulation =
        Arc::new(Simulation { world, store, plan, book, serving, all, is_calm, is_over });
    let _over = simulation.is_over.clone().drop_guard();

    simulation.command(|backend| backend.init(false)).await.unwrap();
    let mut starts = JoinSet::new();
    for simulation in vec![Arc::clone(&simulation); GATEWAYS] {
        starts.spawn(async move { simulation.start().await });
    }
    starts.join_all().await;
    let mut alerts = JoinSet::new();
    alerts.spawn(Arc::clone(&simulation).watch_alerts(random.fork()));
    simulation.storm(random.fork()).await;
    simulation.calm(random.fork()).await;
    if let Some(Err(error)) = alerts.try_join_next() {
        simulation.world.violation(error);
    }
}

// === impl Simulation ===

impl Simulation {
    /// Returns when all faults have healed.
    async fn storm(self: &Arc<Self>, mut random: Random) {
        let until = Instant::now() + self.plan.storm();
        let [mut of_faults, mut of_keys, mut of_operator] = [(); 3].map(|()| random.fork());
        let faults = async {
            let mut faults = JoinSet::new();
            sleep(of_faults.up_to(self.plan.fault_interval / 2)).await;
            while Instant::now() < until {
                faults.spawn(Arc::clone(self).fault(of_faults.fork()));
                // Most mistakes need two events at almost the same time.
                let longest = [Duration::from_millis(30), Duration::from_secs(1)];
                let longest = of_faults.pick(&[
                    longest[0],
                    longest[1],
                    self.plan.fault_interval,
                    self.plan.fault_interval,
                ]);
                sleep(of_faults.up_to(longest)).await;
            }
            faults.join_all().await;
        };
        let keys = async {
            let mut clients = JoinSet::new();
            while Instant::now() < until {
                let key = self.new_key();
                for _ in 0..of_keys.pick(&[1, 1, 1, 2, 3]) {
                    clients.spawn(Arc::clone(self).client(key, of_keys.fork()));
                }
                let longest = of_keys.pick(&[5, 1000, 2000]);
                sleep(of_keys.millis(0..=longest)).await;
            }
            clients
        };
        let decisions = async {
            let (percent, mut is_hasty) = (of_operator.pick(&[0, 30, 100]), of_operator.percent(8));
            while Instant::now() < until {
                sleep(of_operator.millis(0..=4000)).await;
                if let Some(gateway) = self.any_gateway(&mut of_operator).filter(|_| percent > 0) {
                    self.decide(&gateway, (percent, false), &mut of_operator).await;
                }
                if is_hasty && of_operator.percent(20) {
                    is_hasty = false;
                    self.world.fault("accept-loss without a reason", "");
                    self.accept_loss().await;
                }
            }
        };
        let ((), clients, ()) = tokio::join!(faults, keys, decisions);
        self.world.trace("all faults have healed");
        self.is_calm.cancel();
        let recovered = async {
            let gateways = self.serving.lock().clone();
            for gateway in gateways {
                let key = self.new_key();
                if self.insist(&gateway, key, &mut random).await == Outcome::Unknown {
                    self.world.event("new keys that a recovery left unknown");
                }
            }
        };
        tokio::join!(recovered, clients.join_all());
    }

    /// Asks for every key, also at a gateway without a cache. Then nothing may be left to decide.
    async fn calm(self: &Arc<Self>, mut random: Random) {
        if !self.world.report.lock().violations.is_empty() {
            return;
        }
        let Some(fresh) = self.start().await else { return };
        let (keys, mut unknown) = (self.book.lock().len(), Vec::new());
        for key in 0..keys {
            if self.insist(&fresh, key, &mut random).await == Outcome::Unknown {
                unknown.push(key);
            }
        }
        if unknown.is_empty() {
            return;
        }
        // A gateway that was cut off stores its responses with its next session.
        sleep(self.plan.session_timeout).await;
        for &key in &unknown {
            if self.insist(&fresh, key, &mut random).await == Outcome::Unknown {
                self.book.lock().stays_unknown(key);
            }
        }
        let until = Instant::now() + self.plan.recovery();
        for key in unknown {
            let gateway = self.any_gateway(&mut random).unwrap();
            // With ZooKeeper each decision can wait for a lease, so an early round can end late.
            let mut round_began = None;
            while self.insist(&gateway, key, &mut random).await == Outcome::Unknown {
                if round_began.replace(Instant::now()).is_some_and(|began| began > until) {
                    return self.world.violation(format_args!("nobody can decide about k{key}"));
                }
                let is_overdue = Instant::now() + self.plan.recovery() / 4 > until;
                self.decide(&fresh, (100, is_overdue), &mut random).await;
                sleep(RETRY_PAUSE).await;
            }
        }
    }

    /// Retries a key until it has a final response, which it must get within the time for a recovery.
    async fn insist(
        self: &Arc<Self>,
        gateway: &Gateway,
        key: usize,
        random: &mut Random,
    ) -> Outcome {
        let (mut since, mut recoveries) = (Instant::now(), 1);
        loop {
            let outcome = self.request(gateway, key, random.fork()).await;
            let Outcome::Nothing(code) = &outcome else { return outcome };
            if !self.world.report.lock().violations.is_empty() {
                return outcome;
            }
            if since.elapsed() > self.plan.recovery() {
                if !self.world.has_accepted_loss(since) || recoveries == MAX_RECOVERIES {
                    let (id, health) = (gateway.id(), gateway.layer.health());
                    self.world.violation(format_args!(
                        "g{id} still answers k{key} with {code}, long after the faults: {health:?}"
                    ));
                    return outcome;
                }
                (since, recoveries) = (Instant::now(), recoveries + 1);
            }
            sleep(RETRY_PAUSE).await;
        }
    }
}
