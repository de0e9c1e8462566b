//! A client retries one payment without a limit, while connections break and gateways die.
//!
//! A handler goes on after its connection broke, so it can overlap the retry. The key never expires.
//! [`gateway`] has the attempts, and [`api`] the middleware and its tables.

pub mod api;
pub mod gateway;
mod setup;

pub use self::setup::{Acts, Clock, Mistake, Rollback, Route, Setup};
use self::{
    api::{Api, Status},
    gateway::{Attempt, Key},
};
use crate::{
    search::{Next, State},
    shared::{Harm, Model},
};

/// In hours, like all times of this model.
const FIRST_RETENTION: u8 = 2;
const MAX_TIME: u8 = 3;

#[derive(Clone, Default, Hash)]
struct World {
    setup: Setup,
    mistake: Option<Mistake>,
    now: u8,
    retention: u8,
    /// Stands for the key id and the fingerprint that the current settings give the request.
    identity: u8,
    /// Whether the route has seen a 2xx without the echo since its last reload.
    missed_echo: bool,
    key: Key,
    attempt: Option<Attempt>,
    api: Api,
}

impl Model for Setup {
    type Mistake = Mistake;

    fn start(self, mistake: Option<Mistake>) -> impl State<Promise = Harm> {
        World { setup: self, mistake, retention: FIRST_RETENTION, ..World::default() }
    }
}

impl State for World {
    type Promise = Harm;

    fn events(&self, next: &mut Next<'_, Self>) {
        self.events_of_gateway(next);
        self.events_of_api(next);
        self.events_of_operator(next);
        let runs = match self.setup.clock {
            Clock::Stands => false,
            Clock::RunsBetweenRequests => self.is_between_requests(),
            Clock::Runs => true,
        };
        if runs && self.now < MAX_TIME {
            next.add(None, "an hour passes", |world| world.now += 1);
        }
    }

    fn broken_promise(&self, _: bool) -> Option<Harm> {
        match (self.key, self.api.payments) {
            (_, 2..) => Some(Harm::RunsTwice),
            (Key::Completed(status), payments) if (status == Status::Paid) != (payments == 1) => {
                Some(Harm::AnswerIsFalse)
            }
            _ => None,
        }
    }
}

impl World {
    fn makes(&self, mistake: Mistake) -> bool {
        self.mistake == Some(mistake)
    }

    fn is_between_requests(&self) -> bool {
        self.attempt.is_none() && self.api.is_idle()
    }

    fn events_of_operator(&self, next: &mut Next<'_, Self>) {
        if self.setup.changes_settings && self.identity == 0 {
            next.add(None, "the fingerprint settings change", |world| world.identity = 1);
        }
        if self.setup.retention_changes > 0 && self.is_between_requests() {
            let changes = [
                ("the retention is lowered", self.retention.saturating_sub(1)),
                ("the retention is raised", self.retention + 1),
            ];
            for (event, retention) in changes.into_iter().filter(|(_, hours)| *hours > 0) {
                next.add(None, event, |world| {
                    world.setup.retention_changes -= 1;
                    world.retention = retention;
                });
            }
        }
        if let Some(rollback) = self.setup.rollback
            && !self.attempt.is_some_and(Attempt::is_about_to_send)
        {
            next.add(None, "the API loses its middleware", |world| {
                (world.setup.rollback, world.api.lacks_middleware) = (None, true);
                world.missed_echo = rollback == Rollback::Noticed;
            });
        }
        if self.api.lacks_middleware {
            next.add(None, "the middleware is back, and the gateway reloads", |world| {
                (world.api.lacks_middleware, world.missed_echo) = (false, false);
            });
        }
    }
}
