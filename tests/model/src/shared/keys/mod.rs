//! Two gateways and an operator work on one key, on a server that keeps its writes.
//!
//! Counters are left out. Instead, each batch of a session discards the late ones before it.

mod request;
mod setup;

pub use setup::{Mistake, Setup};

use self::request::Step;
use super::{Harm, Model};
use crate::search::{Next, State};

/// Stands for the operator among the authors of an answer.
const OPERATOR: u8 = 2;

/// The token base after `accept-loss`. It is above all versions of a search.
const RAISED_BASE: u8 = 100;

#[derive(Clone, Default, Hash)]
struct World {
    /// Its counts go down as they are used.
    setup: Setup,
    mistake: Option<Mistake>,
    base: u8,
    revision: u8,
    key: Option<Row>,
    gateways: [Gateway; 2],
    /// The version of the unknown key that the operator looks at.
    looked_at: Option<u8>,
    /// Whether the request ran, and nobody has released it since.
    has_run: bool,
    /// The token that the upstream got from each gateway, or 0.
    tokens: [u8; 2],
    /// The author of the answer that somebody got.
    answer: Option<u8>,
    harm: Option<Harm>,
}

#[derive(Clone, Copy, Default, PartialEq, Hash)]
struct Row {
    version: u8,
    /// The gateway whose attempt this is.
    attempt: u8,
    /// The session of that gateway which holds the key.
    holder: Option<u8>,
    answer: Option<u8>,
    base: u8,
    /// The first version, or 0 in that version itself.
    first: u8,
}

#[derive(Clone, Copy, Default, Hash)]
struct Gateway {
    step: Step,
    session: u8,
    lease: Lease,
    late: Option<Change>,
}

#[derive(Clone, Copy, Default, PartialEq, Hash)]
enum Lease {
    #[default]
    Valid,
    Lapsed,
    /// Its session has ended.
    Ended,
}

#[derive(Clone, Copy, PartialEq, Hash)]
struct Change {
    /// 0 for an absent key.
    version: u8,
    put: Option<Row>,
}

impl Model for Setup {
    type Mistake = Mistake;

    fn start(self, mistake: Option<Mistake>) -> impl State<Promise = Harm> {
        World { setup: self, mistake, ..World::default() }
    }
}

impl State for World {
    type Promise = Harm;

    fn events(&self, next: &mut Next<'_, Self>) {
        for who in 0..self.gateways.len() {
            self.events_of_session(who, next);
            self.events_of_request(who, next);
        }
        self.events_of_decision(next);
        self.events_of_loss(next);
    }

    fn broken_promise(&self, _: bool) -> Option<Harm> {
        if self.harm.is_some() {
            return self.harm;
        }
        if self.answer.is_some() && self.answer != self.key.and_then(|row| row.answer) {
            return Some(Harm::AnswerChanges);
        }
        let Some(row) = self.key else { return self.has_run.then_some(Harm::RunsTwice) };
        let attempt = usize::from(row.attempt);
        if ![0, self.token(row)].contains(&self.tokens[attempt]) {
            return Some(Harm::TokenChanges);
        }
        (self.is_held(row) && self.gateways[attempt].step == Step::Done)
            .then_some(Harm::KeyStaysHeld)
    }
}

impl World {
    fn makes(&self, mistake: Mistake) -> bool {
        self.mistake == Some(mistake)
    }

    fn is_held(&self, row: Row) -> bool {
        let holder = self.gateways[usize::from(row.attempt)];
        row.holder == Some(holder.session) && holder.lease != Lease::Ended
    }

    fn token(&self, row: Row) -> u8 {
        let base = if self.makes(Mistake::TokenFollowsBase) { self.base } else { row.base };
        let is_first = row.first == 0 || self.makes(Mistake::TokenFollowsVersion);
        base + if is_first { row.version } else { row.first }
    }

    /// Returns whether the key had the expected version.
    fn apply(&mut self, change: Change) -> bool {
        let version = self.key.map_or(0, |row| row.version);
        let is_intent = change.put.is_some_and(|row| row.holder.is_some());
        let mistake =
            if is_intent { Mistake::TakesOverWithoutVersion } else { Mistake::EndsWithoutVersion };
        if version != change.version && !(change.version > 0 && self.makes(mistake)) {
            return false;
        }
        self.revision =
            1 + if self.makes(Mistake::CountsVersionsPerRow) { version } else { self.revision };
        self.key = change.put.map(|row| Row { version: self.revision, ..row });
        true
    }

    fn events_of_session(&self, who: usize, next: &mut Next<'_, Self>) {
        let gateway = self.gateways[who];
        if let Some(change) = gateway.late {
            next.add(Some(who), "has its late batch applied", |world| {
                world.gateways[who].late = None;
                world.apply(change);
            });
        }
        let is_running = !matches!(gateway.step, Step::Done | Step::Killed);
        let is_silent = gateway.lease == Lease::Lapsed;
        if is_silent || gateway.lease == Lease::Valid && !is_running {
            next.add(Some(who), "has its session ended", |world| {
                (world.gateways[who].lease, world.gateways[who].late) = (Lease::Ended, None);
            });
        }
        if !is_running {
            return;
        }
        if gateway.lease == Lease::Ended {
            next.add(Some(who), "opens its next session", |world| {
                world.gateways[who].session += 1;
                world.gateways[who].lease = Lease::Valid;
            });
        }
        if self.setup.faults > 0 && gateway.lease == Lease::Valid {
            let lapsed = self.after_lapse(gateway.step);
            for (event, step) in [("loses its lease", lapsed), ("is killed", Step::Killed)] {
                next.add(Some(who), event, |world| {
                    world.setup.faults -= 1;
                    world.gateways[who] = Gateway { step, lease: Lease::Lapsed, ..gateway };
                });
            }
        }
    }

    fn events_of_decision(&self, next: &mut Next<'_, Self>) {
        let Some(row) = self.key.filter(|_| self.setup.decides) else { return };
        let Some(version) = self.looked_at else {
            if row.answer.is_none() && !self.is_held(row) {
                next.add(None, "an operator finds the key unknown", |world| {
                    world.looked_at = Some(row.version);
                });
            }
            return;
        };
        if version != row.version && !self.makes(Mistake::DecidesWithoutVersion) {
            return;
        }
        let record = Row { answer: Some(OPERATOR), ..row.without_holder() };
        for (event, put) in
            [("the operator resolves", Some(record)), ("the operator releases", None)]
        {
            next.add(None, event, |world| {
                (world.setup.decides, world.looked_at) = (false, None);
                world.apply(Change { version: row.version, put });
                world.has_run &= put.is_some();
                world.answer = self.answer.or(put.and(Some(OPERATOR)));
            });
        }
    }

    fn events_of_loss(&self, next: &mut Next<'_, Self>) {
        if !self.setup.accepts_loss {
            return;
        }
        let accept = |world: &mut Self| {
            (world.setup.accepts_loss, world.looked_at) = (false, None);
            world.base = if self.makes(Mistake::KeepsBaseAfterLoss) { 0 } else { RAISED_BASE };
            for gateway in &mut world.gateways {
                let step = match gateway.step {
                    Step::Begins(None) => gateway.step,
                    Step::Ends(_) if self.makes(Mistake::KeepsEndsAfterLoss) => gateway.step,
                    _ => Step::Done,
                };
                *gateway = Gateway { step, lease: Lease::Ended, late: None, ..*gateway };
            }
        };
        next.add(None, "an operator runs accept-loss", accept);
        next.add(None, "the store loses the key, and an operator runs accept-loss", |world| {
            (world.key, world.revision, world.has_run, world.answer) = (None, 0, false, None);
            accept(world);
        });
    }
}

impl Row {
    /// Returns what a later write of the same attempt stores.
    fn without_holder(self) -> Self {
        let first = if self.first == 0 { self.version } else { self.first };
        Self { holder: None, first, ..self }
    }
}
