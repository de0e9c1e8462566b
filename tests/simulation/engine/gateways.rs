//! Starts, pauses, stops and kills the gateways. Each is a layer in a process of its own.

use std::{sync::Arc, time::Duration};

use oncegate_core::{
    domain::{Clock, ClockControl, Timestamp},
    simulation::{Process, Random},
};
use oncegate_tower::{IdempotencyLayer, common::Surroundings};
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use super::{Simulation, plan::Fault, world::Exit};

/// How many gateways run while there is no fault.
pub(super) const GATEWAYS: usize = 3;

#[derive(Clone)]
pub(super) struct Gateway {
    pub(super) process: Process,
    pub(super) layer: IdempotencyLayer,
    ended: CancellationToken,
    /// Its clock, and the true time at its start.
    clock: (ClockControl, Timestamp),
}

/// Drops a future within its process, because a drop can spawn tasks.
struct Dropped<'a, F> {
    future: Option<F>,
    by: &'a Process,
}

impl<F> Drop for Dropped<'_, F> {
    fn drop(&mut self) {
        self.by.enter(|| self.future = None);
    }
}

// === impl Gateway ===

impl Gateway {
    pub(super) fn id(&self) -> usize {
        self.process.id()
    }

    /// Runs a future in this process. `None` if the process ends first.
    pub(super) async fn run<T>(&self, future: impl Future<Output = T>) -> Option<T> {
        let mut future =
            Dropped { future: Some(Box::pin(self.process.own(future))), by: &self.process };
        self.ended.run_until_cancelled(future.future.as_mut()?).await
    }
}

// === impl Simulation ===

impl Simulation {
    /// One that takes requests.
    pub(super) fn any_gateway(&self, random: &mut Random) -> Option<Gateway> {
        let serving = self.serving.lock();
        (!serving.is_empty()).then(|| random.pick(&serving))
    }

    /// `None` if it could not start.
    pub(super) async fn start(self: &Arc<Self>) -> Option<Gateway> {
        let (process, now) = (self.world.new_process(), self.world.wall());
        let (id, (clock, control)) = (process.id(), Clock::with_steps(now));
        self.world.trace(format_args!("g{id} starts"));
        let backend = |settings: &_, common: oncegate_ledger::section::Common| {
            self.world.change_life(id, |life| life.name = common.gateway.to_string());
            self.store.backend(id, settings, common)
        };
        let around = Surroundings { clock, backend: &backend };
        let builder = self.store.configure(self.plan.builder().set("gateway_id", format!("g{id}")));
        let built = builder.build_in(&around, |rules| {
            if let Some(limit) = self.plan.settles_within {
                Arc::make_mut(&mut rules.policy).settles_within = Some(limit);
            }
        });
        let layer = match process.own(built).await {
            Ok(layer) => layer,
            Err(error) => {
                self.world.violation(format_args!("g{id} does not start: {error}"));
                return None;
            }
        };
        let gateway =
            Gateway { process, layer, ended: CancellationToken::new(), clock: (control, now) };
        self.serving.lock().push(gateway.clone());
        self.all.lock().push(gateway.clone());
        Some(gateway)
    }

    /// Causes one fault, and returns when it has healed.
    pub(super) async fn fault(self: Arc<Self>, mut random: Random) {
        let (world, timeout) = (&self.world, self.plan.session_timeout);
        let fault = random.pick(&self.plan.faults);
        let gateway = self.any_gateway(&mut random).filter(|_| !matches!(fault, Fault::Store));
        let Some(gateway) = gateway else { return Arc::clone(&self.store).fault(random).await };
        let longest = random.pick(&[timeout / 4, timeout, 2 * timeout]);
        let (id, time) = (gateway.id(), random.up_to(longest));
        match fault {
            Fault::Store => {}
            Fault::Kill => {
                world.fault("kill", format_args!("g{id}, for {time:?}"));
                self.exit(&gateway, Exit::Killed);
                sleep(time).await;
                self.start().await;
            }
            Fault::Pause => {
                world.fault("pause", format_args!("g{id}, for {time:?}"));
                gateway.process.pause();
                sleep(time).await;
                world.trace(format_args!("g{id} resumes"));
                gateway.process.resume();
            }
            Fault::Clock => {
                // The last is longer than the retention of a response.
                let error = Duration::from_secs(random.pick(&[2, 200, 3600, 200_000]));
                let ((control, right), is_ahead) = (&gateway.clock, random.percent(50));
                world.fault("wrong clock", format_args!("g{id}, by {error:?}, ahead: {is_ahead}"));
                control.step_wall(if is_ahead { right.after(error) } else { right.before(error) });
                sleep(2 * time).await;
                control.step_wall(*right);
            }
            Fault::RollingRestart => {
                world.fault("rolling restart", format_args!("g{id}"));
                self.stop(&gateway).await;
                sleep(time / 4).await;
                self.start().await;
            }
            Fault::HotRestart => {
                world.fault("hot restart", format_args!("g{id}"));
                self.start().await;
                if self.serving.lock().iter().any(|it| it.id() == id) {
                    self.stop(&gateway).await;
                }
            }
        }
    }

    async fn stop(&self, gateway: &Gateway) {
        let id = gateway.id();
        self.serving.lock().retain(|it| it.id() != id);
        self.world.trace(format_args!("g{id} stops"));
        self.world.change_life(id, |life| life.stopping_since = Some(Instant::now()));
        let Some(stopped) = gateway.run(gateway.layer.shutdown()).await else { return };
        let is_clean = stopped.is_ok() && !self.world.life(id).has_complained;
        self.world.event(if is_clean { "clean stops" } else { "stops with an error" });
        self.exit(gateway, if is_clean { Exit::Clean } else { Exit::Complained });
    }

    fn exit(&self, gateway: &Gateway, exit: Exit) {
        let id = gateway.id();
        self.world.trace(format_args!("g{id} has ended: {exit:?}"));
        self.serving.lock().retain(|it| it.id() != id);
        self.world.change_life(id, |life| life.exit = Some(exit));
        gateway.process.kill();
        gateway.ended.cancel();
        self.store.disconnect(id);
    }
}
