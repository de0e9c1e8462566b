//! An operator who decides about unknown keys, edits the configuration, and accepts losses.

use std::{sync::Arc, time::Duration};

use http::Response;
use oncegate_core::{domain::Clock, simulation::Random};
use oncegate_ledger::{BoxFuture, backend::Backend};
use oncegate_tower::{UnknownKey, common::Surroundings, idempotency::Mode};
use tokio::{
    task::JoinSet,
    time::{Instant, sleep, sleep_until},
};

use super::{
    Phase, Simulation,
    book::request_of,
    clients::USUAL_AMOUNT,
    gateways::Gateway,
    plan::{Change, File},
    violation::Harm,
};

/// Between two looks at the health of the gateways.
const ALERT_INTERVAL: Duration = Duration::from_millis(500);

/// The errors of a decision that was certainly not stored.
const UNDECIDED: [&str; 6] = [
    "key-absent",
    "key-in-progress",
    "key-completed",
    "key-changed",
    "ledger-unavailable",
    "call-open",
];

// === impl Simulation ===

impl Simulation {
    /// Runs a command in a process of its own.
    pub(super) async fn command<T>(
        &self,
        run: impl for<'a> FnOnce(&'a dyn Backend) -> BoxFuture<'a, T>,
    ) -> T {
        let process = self.world.new_process();
        let (id, clock) = (process.id(), Clock::following_tokio(self.world.wall()));
        let backend = |settings: &_, common| self.store.backend(id, settings, common);
        let around = Surroundings { clock, backend: &backend };
        let backend = self.builder(File::FIRST).backend_in(&around).unwrap();
        let result = process.own(run(&*backend)).await;
        process.kill();
        self.store.disconnect(id);
        result
    }

    pub(super) async fn accept_loss(&self) {
        self.world.trace("accept-loss begins");
        let command = self.command(|backend| backend.accept_loss("simulation"));
        let result = self.world.accepting_loss(command).await.map_err(|error| error.to_string());
        self.world.event(if result.is_ok() { "accepted losses" } else { "failed accept-loss" });
        self.world.trace(format_args!("accept-loss ends: {result:?}"));
    }

    /// Never returns.
    pub(super) async fn watch_alerts(&self) {
        let mut random = Random::new(self.world.wall().as_millis());
        loop {
            sleep(ALERT_INTERVAL).await;
            let gateways = self.serving.lock().clone();
            let outage = gateways.iter().filter(|it| !it.process.is_paused()).find_map(|gateway| {
                let reason = gateway.layer().health().err()?.to_string();
                self.store.asks_for_person(gateway.id(), &reason).then_some((gateway.id(), reason))
            });
            if let Some((id, reason)) = outage {
                let what = format!("g{id} needs a person: {reason}");
                self.world.judge(Harm::BrokenRule, self.store.excuse_person(), what);
                sleep(random.millis(0..=2000)).await;
                self.accept_loss().await;
                sleep(2 * ALERT_INTERVAL).await;
            }
        }
    }

    /// Decides about unknown keys during the storm.
    pub(super) async fn operate(self: &Arc<Self>, until: Instant, mut random: Random) {
        let percent = random.pick(&[0, 30, 100]);
        let mut is_hasty = self.world.is_lossy && random.percent(12);
        while Instant::now() < until {
            sleep_until(until.min(Instant::now() + random.millis(0..=4000))).await;
            if let Some(gateway) = self.any_gateway(&mut random).filter(|_| percent > 0) {
                self.decide(&gateway, (percent, false), &mut random).await;
            }
            if is_hasty && random.percent(20) {
                is_hasty = false;
                self.world.fault("accept-loss without a reason", "");
                self.accept_loss().await;
            }
        }
    }

    /// Changes the scope for good, or the mode for a while.
    pub(super) async fn edit_file(&self, until: Instant, mut random: Random) {
        let Some(change) = self.plan.change else { return };
        sleep(random.up_to(self.plan.storm() * 2 / 3)).await;
        if change == Change::Scope {
            return self.file.send_modify(|file| file.has_new_scope = true);
        }
        let mode = random.pick(&[Mode::Retire, Mode::Retire, Mode::Bypass]);
        self.file.send_modify(|file| file.mode = mode);
        sleep(random.up_to(until - Instant::now())).await;
        self.file.send_modify(|file| file.mode = Mode::Protect);
    }

    /// Decides about `percent` percent of the unknown keys. Once `is_overdue`, it may resolve instead of releasing.
    pub(super) async fn decide(
        self: &Arc<Self>,
        gateway: &Gateway,
        (percent, is_overdue): (usize, bool),
        random: &mut Random,
    ) {
        let Some(Ok(page)) = gateway.run(gateway.layer().unknown_keys().list(None)).await else {
            return;
        };
        let (is_storm, mut decisions) = (*self.phase.lock() == Phase::Storm, JoinSet::new());
        for unknown in page.keys {
            let key = self.book.lock().request(request_of(&unknown.request_id)).key;
            if random.percent(percent) {
                // The list is old by now, which the ledger must notice.
                if is_storm {
                    sleep(random.millis(0..=300)).await;
                }
                // Some operators are wrong, and release a key that has run.
                let is_release = !self.book.lock().has_run(key) || random.percent(25);
                // A clock that was ahead delays the release of a call that can outlive its lock.
                let is_release = is_release && !(is_overdue && self.plan.has_wrong_clocks());
                let (simulation, gateway) = (Arc::clone(self), gateway.clone());
                let decision = async move {
                    simulation.decide_key(&gateway, (key, &unknown), is_release).await;
                };
                // With ZooKeeper each decision can wait for a lease, and a burst leaves many.
                if !is_storm {
                    decisions.spawn(decision);
                    continue;
                }
                let mut others = self.fault_during_decision(is_release);
                decision.await;
                if !others.is_empty() {
                    self.ask_everywhere(key, &mut others);
                    others.join_all().await;
                    // The rest of the list is left for the next round, so that the storm ends in time.
                    return;
                }
            }
        }
        decisions.join_all().await;
    }

    /// Lets some resolutions meet a new fault of the store.
    fn fault_during_decision(&self, is_release: bool) -> JoinSet<()> {
        let (mut faults, mut random) = (JoinSet::new(), Random::new(self.world.wall().as_millis()));
        if !is_release && random.percent(50) {
            faults.spawn(Arc::clone(&self.store).fault(random));
        }
        faults
    }

    /// Retries a key at each gateway at once, because a server that lags can still show it as unknown.
    fn ask_everywhere(self: &Arc<Self>, key: usize, requests: &mut JoinSet<()>) {
        let gateways = self.serving.lock().clone();
        for gateway in gateways {
            let (simulation, random) = (Arc::clone(self), Random::new(key as u64));
            requests.spawn(async move {
                sleep(Duration::from_millis(1)).await;
                simulation.request(&gateway, key, USUAL_AMOUNT, random).await;
            });
        }
    }

    async fn decide_key(
        &self,
        gateway: &Gateway,
        (key, unknown): (usize, &UnknownKey),
        is_release: bool,
    ) {
        let (layer, request, since) =
            (gateway.layer(), request_of(&unknown.request_id), Instant::now());
        let (keys, id, token) = (layer.unknown_keys(), &unknown.id, unknown.fencing_token);
        let body = format!("decision at {:?} about r{request}", self.world.elapsed());
        self.book.lock().made(request, &body);
        self.book.lock().deciding(key, token, is_release);
        let decided = gateway.run(async {
            if is_release {
                return keys.release(id, token, "not found").await;
            }
            let response = Response::builder().status(201).body(body.clone()).unwrap();
            keys.resolve(id, token, response, "found").await
        });
        let decided = decided.await.map(|decided| decided.map_err(|error| error.code()));
        let action = if is_release { "releases" } else { "resolves" };
        self.world.trace(format_args!("g{} {action} k{key}, {token}: {decided:?}", gateway.id()));
        match decided {
            Some(Ok(())) => {
                self.world.event(action);
                self.book.lock().was_unknown(key, gateway.id(), since);
                if !is_release {
                    self.book.lock().answered(request, &body);
                }
            }
            Some(Err(code)) if UNDECIDED.contains(&code) => self.book.lock().not_decided(key),
            Some(Err(_)) | None => {}
        }
    }
}
