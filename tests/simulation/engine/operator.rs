//! An operator who decides about unknown keys, and accepts a loss where the manual says so.

use std::{sync::Arc, time::Duration};

use http::Response;
use oncegate_core::{domain::Clock, simulation::Random};
use oncegate_ledger::{BoxFuture, backend::Backend};
use oncegate_tower::{UnknownKey, common::Surroundings};
use tokio::time::sleep;

use super::{Simulation, gateways::Gateway, store::Outage};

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
        let backend = self.store.configure(self.plan.builder()).backend_in(&around).unwrap();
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
    pub(super) async fn watch_alerts(self: Arc<Self>, mut random: Random) {
        loop {
            sleep(ALERT_INTERVAL).await;
            let gateways = self.serving.lock().clone();
            let outage = gateways.iter().filter(|it| !it.process.is_paused()).find_map(|gateway| {
                let reason = gateway.layer.health().err()?.to_string();
                let excuse = match self.store.judge_outage(gateway.id(), &reason) {
                    Outage::Passing => return None,
                    Outage::NeedsPerson(excuse) => Some(excuse),
                    Outage::Needless => None,
                };
                Some((excuse, format!("g{} needs a person: {reason}", gateway.id())))
            });
            if let Some((excuse, what)) = outage {
                self.world.judge(excuse, what);
                sleep(random.millis(0..=2000)).await;
                self.accept_loss().await;
                sleep(2 * ALERT_INTERVAL).await;
            }
        }
    }

    /// Decides about `percent` percent of the unknown keys. Once `is_overdue`, it may resolve instead of releasing.
    pub(super) async fn decide(
        &self,
        gateway: &Gateway,
        (percent, is_overdue): (usize, bool),
        random: &mut Random,
    ) {
        let Some(Ok(page)) = gateway.run(gateway.layer.unknown_keys().list(None)).await else {
            return;
        };
        for unknown in &page.keys {
            let key = self.book.lock().find(&unknown.id).expect("the book has each key's id");
            if random.percent(percent) {
                // The list is old by now, which the ledger must notice.
                sleep(random.millis(0..=300)).await;
                // Some operators are wrong, and release a key that has run.
                let is_release = !self.book.lock().has_run(key) || random.percent(25);
                // A clock that was ahead delays the release of a call that can outlive its lock.
                let is_release = is_release && !(is_overdue && self.plan.has_wrong_clocks());
                self.decide_key(gateway, (key, unknown), is_release).await;
            }
        }
    }

    async fn decide_key(
        &self,
        gateway: &Gateway,
        (key, unknown): (usize, &UnknownKey),
        is_release: bool,
    ) {
        let (keys, id, token) = (gateway.layer.unknown_keys(), &unknown.id, unknown.fencing_token);
        let body = format!("decision at {:?} of k{key}", self.world.elapsed());
        self.book.lock().deciding(key, (token, is_release));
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
                self.book.lock().was_unknown(key);
                if !is_release {
                    self.book.lock().answered(key, &body);
                }
            }
            Some(Err(code)) if UNDECIDED.contains(&code) => self.book.lock().not_decided(key),
            Some(Err(_)) | None => {}
        }
    }
}
