//! Runs one seed: a storm of requests and overlapping faults, a check of every key, and a fault that stays.
//!
//! It knows nothing about any store. All of it runs on one thread, in paused time.

mod aim;
mod api;
mod book;
mod clients;
mod gateways;
mod limits;
mod log;
mod operator;
mod outage;
mod panics;
mod plan;
mod runtime;
mod seeds;
mod store;
mod totals;
mod violation;
mod world;

use std::{
    collections::BTreeMap,
    ops::Range,
    sync::{Arc, OnceLock},
    time::Duration,
};

use http::HeaderValue;
use oncegate_core::simulation::Random;
use parking_lot::Mutex;
use tokio::{
    sync::watch,
    task::JoinSet,
    time::{Instant, sleep, sleep_until},
};
use tokio_util::sync::CancellationToken;

pub(crate) use self::{
    aim::{Aim, Cues},
    limits::Limit,
    runtime::repeatably,
    seeds::{KnownFailure, Protocol},
    store::{Cause, Excuse, NewStore, Stop, Store, Written},
    violation::Harm,
    world::{Acceptance, Life, World},
};
use self::{
    book::Book,
    clients::{Outcome, USUAL_AMOUNT},
    gateways::{GATEWAYS, Gateway},
    plan::{Change, File, Plan},
    world::Count,
};

struct Simulation {
    world: Arc<World>,
    store: Arc<dyn Store>,
    plan: Arc<Plan>,
    book: Mutex<Book>,
    /// The API's response for each receipt.
    receipts: Mutex<BTreeMap<HeaderValue, String>>,
    /// What the gateways should load.
    file: watch::Sender<File>,
    /// The gateways that take requests.
    serving: Mutex<Vec<Gateway>>,
    /// Also those that have ended, because a killed process runs no destructors.
    all: Mutex<Vec<Gateway>>,
    phase: Mutex<Phase>,
    /// When each call to the API breaks.
    outage: OnceLock<Range<Instant>>,
    /// Cancelled before the runtime drops its tasks.
    is_over: CancellationToken,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Phase {
    #[default]
    Storm,
    Calm,
    LastingFault,
}

/// Between two tries of a key after the storm.
const RETRY_PAUSE: Duration = Duration::from_millis(500);

/// One stop can follow another, but not without end.
const MAX_RECOVERIES: u32 = 4;

async fn simulate(world: Arc<World>, new_store: NewStore, mut random: Random) {
    let store = new_store(&world, random.fork());
    let (timeout, can_pause) = (store.session_timeout(), store.can_pause());
    let plan = Arc::new(Plan::draw(&mut random.fork(), timeout, can_pause, &world));
    world.trace(format_args!("{plan:?}"));
    for feature in
        plan.features().chain([world.aim.name()]).chain(world.is_lossy.then_some("lossy"))
    {
        world.count(Count::Setting, feature);
    }
    let book = Mutex::new(Book::new(Arc::clone(&world), Arc::clone(&store), Arc::clone(&plan)));
    let (receipts, serving, all, phase, is_over) = Default::default();
    let file = watch::Sender::new(File::FIRST);
    let simulation = Arc::new(Simulation {
        world,
        store,
        plan,
        book,
        receipts,
        file,
        serving,
        all,
        phase,
        outage: OnceLock::new(),
        is_over,
    });
    let _over = simulation.is_over.clone().drop_guard();

    simulation.command(|backend| backend.init(false)).await.unwrap();
    let mut starts = JoinSet::new();
    for simulation in vec![Arc::clone(&simulation); GATEWAYS] {
        starts.spawn(async move { simulation.start().await });
    }
    starts.join_all().await;
    let phases = async {
        simulation.storm(random.fork()).await;
        simulation.calm(random.fork()).await;
        simulation.outlast_fault(random.fork()).await;
    };
    tokio::select! {
        biased;
        () = simulation.watch_gateways() => {}
        () = simulation.watch_alerts() => {}
        () = phases => {}
    }
}

// === impl Simulation ===

impl Simulation {
    /// Returns when all faults have healed, and all clients have left.
    async fn storm(self: &Arc<Self>, mut random: Random) {
        let until = Instant::now() + self.plan.storm();
        let outage = self.plan.has_outage.then(|| self.break_api(random.fork()));
        let storm = async {
            tokio::join!(
                self.cause_faults(until, random.fork()),
                self.start_clients(until, random.fork()),
                self.operate(until, random.fork()),
                self.edit_file(until, random.fork()),
                self.pursue_aim(),
            )
            .1
        };
        let clients = if let Some(outage) = outage {
            let (mut clients, others) = tokio::join!(storm, outage);
            clients.spawn(async { drop(others.join_all().await) });
            clients
        } else {
            storm.await
        };
        self.world.trace("all faults have healed");
        *self.phase.lock() = Phase::Calm;
        let recovered = async {
            let gateways = self.serving.lock().clone();
            for gateway in gateways {
                let key = self.book.lock().add_key(None);
                if self.insist(&gateway, key, &mut random).await == Outcome::Unknown {
                    self.world.event("new keys that a recovery left unknown");
                }
            }
        };
        tokio::join!(recovered, clients.join_all());
    }

    async fn cause_faults(self: &Arc<Self>, until: Instant, mut random: Random) {
        let (mut faults, interval) = (JoinSet::new(), self.plan.fault_interval);
        sleep(random.up_to(interval / 2)).await;
        while Instant::now() < until {
            faults.spawn(Arc::clone(self).fault(random.fork()));
            // Most mistakes need two events at almost the same time.
            let short = [Duration::from_millis(30), Duration::from_secs(1)];
            let longest = random.pick(&[short[0], short[1], interval, interval]);
            sleep_until(until.min(Instant::now() + random.up_to(longest))).await;
        }
        faults.join_all().await;
    }

    async fn start_clients(self: &Arc<Self>, until: Instant, mut random: Random) -> JoinSet<()> {
        let mut clients = JoinSet::new();
        let mut burst_at = self.plan.has_burst.then(|| until - random.up_to(self.plan.storm()));
        while Instant::now() < until {
            let is_burst = burst_at.take_if(|at| *at <= Instant::now()).is_some();
            for _ in 0..if is_burst { random.within(200..400) } else { 1 } {
                let mut book = self.book.lock();
                let namesake = book.len().checked_sub(1).filter(|_| random.percent(15));
                let key = book.add_key(namesake);
                for _ in 0..random.pick(&[1, 1, 1, 2, 3]) {
                    clients.spawn(Arc::clone(self).client(key, random.fork()));
                }
            }
            let longest = random.pick(&[5, 1000, 2000]);
            sleep(random.millis(0..=longest)).await;
        }
        clients
    }

    /// Asks for every key, also at a gateway without a cache. Then nothing may be left to decide.
    async fn calm(self: &Arc<Self>, mut random: Random) {
        let idle_at = self.book.lock().idle_at();
        sleep_until(idle_at.unwrap_or_else(Instant::now)).await;
        let Some(fresh) = self.start().await else { return };
        let (keys, mut unknown) = (self.book.lock().len(), Vec::new());
        for key in 0..keys {
            if self.insist(&fresh, key, &mut random).await == Outcome::Unknown {
                unknown.push(key);
            }
        }
        let is_lost = |key: &usize| self.book.lock().lacks_response(*key);
        // A gateway that was cut off stores its responses with its next session.
        if unknown.iter().any(is_lost) {
            sleep_until(self.world.calm_at()).await;
            sleep(self.plan.session_timeout).await;
        }
        for &key in &unknown {
            let since = Instant::now();
            if is_lost(&key) && self.insist(&fresh, key, &mut random).await == Outcome::Unknown {
                self.book.lock().stays_unknown(key, since);
            }
        }
        let limit = self.plan.time_to_recover() + self.plan.time_without_lock();
        for key in unknown {
            let (gateway, until) = (self.any_gateway(&mut random).unwrap(), Instant::now() + limit);
            // With ZooKeeper each decision can wait for a lease, so an early round can end late.
            let mut round_began = None;
            while self.insist(&gateway, key, &mut random).await == Outcome::Unknown {
                if round_began.replace(Instant::now()).is_some_and(|began| began > until) {
                    return self.world.violation(format_args!("nobody can decide about k{key}"));
                }
                let is_overdue = Instant::now() + limit / 4 > until;
                self.decide(&fresh, (100, is_overdue), &mut random).await;
                sleep(RETRY_PAUSE).await;
            }
        }
    }

    /// Lets a fault stay. Once the gateways have adapted, each payment must succeed at its first try, also
    /// at a gateway that starts during the fault.
    async fn outlast_fault(self: &Arc<Self>, mut random: Random) {
        if self.plan.has_lasting_fault {
            sleep_until(self.world.calm_at()).await;
        }
        // The earlier faults can have held up a switch of the ids. That is a change of its own, during which
        // a request reads and writes twice.
        if self.plan.has_lasting_fault && self.plan.change == Some(Change::Scope) {
            sleep(self.plan.session_timeout * 2).await;
        }
        let began = Instant::now();
        if !self.plan.has_lasting_fault || self.world.has_accepted_loss(began) {
            return;
        }
        *self.phase.lock() = Phase::LastingFault;
        let adapting = self.store.lasting_fault(self.plan.ledger_timeout, random.fork());
        self.world.disturb(None, adapting);
        self.start().await;
        let mut payers = JoinSet::new();
        for gateway in self.serving.lock().iter().cloned() {
            let (simulation, random) = (Arc::clone(self), random.fork());
            payers.spawn(simulation.keep_paying(gateway, began + adapting, random));
        }
        payers.join_all().await;
    }

    async fn keep_paying(self: Arc<Self>, gateway: Gateway, from: Instant, mut random: Random) {
        sleep_until(from).await;
        let key = self.book.lock().add_key(None);
        self.insist(&gateway, key, &mut random).await;
        let until = Instant::now() + self.plan.session_timeout;
        while Instant::now() < until {
            let key = self.book.lock().add_key(None);
            let outcome = self.request(&gateway, key, USUAL_AMOUNT, random.fork()).await;
            if outcome != Outcome::Paid {
                let (id, health) = (gateway.id(), gateway.layer().health());
                return self.world.violation(format_args!(
                    "g{id} answers k{key} with {outcome:?} while a fault stays: {health:?}"
                ));
            }
            self.world.event("payments while a fault stays");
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
            let outcome = self.request(gateway, key, USUAL_AMOUNT, random.fork()).await;
            let Outcome::Nothing(code) = &outcome else { return outcome };
            if since.elapsed() > self.plan.time_to_recover() {
                if !self.world.has_accepted_loss(since) || recoveries == MAX_RECOVERIES {
                    let (id, health) = (gateway.id(), gateway.layer().health());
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
