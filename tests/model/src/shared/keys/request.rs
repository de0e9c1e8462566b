//! One request begins an attempt, calls the upstream and stores the end.

use super::{Change, Harm, Lease, Mistake, Row, World};
use crate::search::Next;

#[derive(Clone, Copy, PartialEq, Hash)]
pub(super) enum Step {
    /// Inserts its intent, or replaces this unknown one.
    Begins(Option<Row>),
    /// Got no reply to that.
    LooksForIntent {
        replaced: Option<Row>,
        may_own: bool,
    },
    ReadsSession(Row),
    ReadsKeyAgain(Row),
    Owns {
        row: Row,
        replaced: Option<Row>,
    },
    Calls(Row),
    Ends(Change),
    Done,
    Killed,
}

impl Default for Step {
    fn default() -> Self {
        Self::Begins(None)
    }
}

impl World {
    pub(super) fn after_lapse(&self, step: Step) -> Step {
        match step {
            Step::Begins(_) => Step::Begins(None),
            Step::LooksForIntent { replaced, .. } if !self.makes(Mistake::OwnsAfterLapse) => {
                Step::LooksForIntent { replaced, may_own: false }
            }
            Step::Owns { row, replaced } if !self.makes(Mistake::GateIgnoresLease) => {
                self.release(row, replaced)
            }
            Step::Calls(row) if !self.makes(Mistake::CallOutlivesLease) => end(row, None),
            _ => step,
        }
    }

    fn release(&self, row: Row, replaced: Option<Row>) -> Step {
        let restored = replaced.filter(|_| !self.makes(Mistake::ReleaseFreesTakeover));
        Step::Ends(Change { version: row.version, put: restored.map(Row::without_holder) })
    }

    pub(super) fn events_of_request(&self, who: usize, next: &mut Next<'_, Self>) {
        let gateway = self.gateways[who];
        let mut go =
            |event, step| next.add(Some(who), event, |world| world.gateways[who].step = step);
        match gateway.step {
            Step::Owns { row, replaced } => {
                go("sends nothing", self.release(row, replaced));
                next.add(Some(who), "calls the upstream", |world| {
                    world.call(who, row, replaced.is_some());
                });
            }
            Step::Calls(row) => {
                go("gets an answer", end(row, Some(row.attempt)));
                go("gets no answer", end(row, None));
            }
            _ if gateway.lease == Lease::Ended => {}
            Step::Begins(replaced) => self.begin(who, replaced, next),
            Step::LooksForIntent { replaced, may_own } => {
                next.add(Some(who), "looks for its intent", |world| {
                    world.look_for_intent(who, replaced, may_own);
                });
            }
            Step::ReadsSession(row) => next.add(Some(who), "reads the holder's session", |world| {
                world.acknowledge(who);
                world.gateways[who].step =
                    if self.is_held(row) && !self.makes(Mistake::SkipsSession) {
                        Step::Done
                    } else if self.makes(Mistake::SkipsSecondRead) {
                        world.unknown(row)
                    } else {
                        Step::ReadsKeyAgain(row)
                    };
            }),
            Step::ReadsKeyAgain(row) => next.add(Some(who), "reads the key again", |world| {
                world.acknowledge(who);
                let is_same = self.key.is_some_and(|now| now.version == row.version);
                world.gateways[who].step =
                    if is_same { world.unknown(row) } else { Step::default() };
            }),
            Step::Ends(change) => self.store_end(who, change, next),
            Step::Done | Step::Killed => {}
        }
    }

    /// A batch of the session is applied and acknowledged.
    fn acknowledge(&mut self, who: usize) {
        self.gateways[who].lease = Lease::Valid;
        self.raise_counter(who);
    }

    fn raise_counter(&mut self, who: usize) {
        if !self.makes(Mistake::KeepsCounter) {
            self.gateways[who].late = None;
        }
    }

    /// Adds the two ways in which a change gets no reply.
    fn lose(
        &self,
        who: usize,
        change: Change,
        next: &mut Next<'_, Self>,
        then: impl Fn(&mut Self),
    ) {
        if self.setup.faults == 0 {
            return;
        }
        next.add(Some(who), "has its change applied, and gets no reply", |world| {
            world.setup.faults -= 1;
            world.raise_counter(who);
            world.apply(change);
            then(world);
        });
        next.add(Some(who), "sends a change that is late", |world| {
            world.setup.faults -= 1;
            world.gateways[who].late = Some(change);
            then(world);
        });
    }

    fn begin(&self, who: usize, replaced: Option<Row>, next: &mut Next<'_, Self>) {
        let gateway = self.gateways[who];
        if gateway.lease != Lease::Valid {
            return next.add(Some(who), "renews its lease", |world| world.acknowledge(who));
        }
        let holder = Some(gateway.session);
        let intent = Row { attempt: who as u8, holder, base: self.base, ..Row::default() };
        let change = Change { version: replaced.map_or(0, |row| row.version), put: Some(intent) };
        next.add(Some(who), "sends its intent", |world| {
            world.acknowledge(who);
            world.gateways[who].step = match (world.apply(change), world.key) {
                (true, Some(row)) => Step::Owns { row, replaced },
                (_, Some(row)) if row.answer.is_some() => world.replay(row),
                (_, Some(row)) => Step::ReadsSession(row),
                (_, None) => Step::default(),
            };
        });
        // A request that was cancelled meanwhile may not own the key.
        for may_own in [true, false] {
            let forgets = !may_own && self.makes(Mistake::ForgetsCancelledBegin);
            let step =
                if forgets { Step::Done } else { Step::LooksForIntent { replaced, may_own } };
            self.lose(who, change, next, |world| world.gateways[who].step = step);
        }
    }

    fn look_for_intent(&mut self, who: usize, replaced: Option<Row>, may_own: bool) {
        if !self.makes(Mistake::LooksOutsideBatch) {
            self.acknowledge(who);
        }
        let is_ours = |row: &Row| {
            usize::from(row.attempt) == who
                && (row.answer.is_none() || self.makes(Mistake::ReleasesRecord))
        };
        self.gateways[who].step = match self.key.filter(is_ours) {
            Some(row) if may_own => Step::Owns { row, replaced },
            Some(row) => self.release(row, replaced),
            None if may_own => Step::default(),
            None => Step::Done,
        };
    }

    fn store_end(&self, who: usize, change: Change, next: &mut Next<'_, Self>) {
        next.add(Some(who), "sends its end", |world| {
            world.acknowledge(who);
            world.apply(change);
            world.gateways[who].step = world.key.map_or(Step::Done, |row| world.replay(row));
        });
        self.lose(who, change, next, |world| {
            if self.makes(Mistake::AnswersWithoutReply) {
                world.answer = self.answer.or(change.put.and_then(|row| row.answer));
            }
        });
    }

    fn replay(&mut self, row: Row) -> Step {
        self.answer = self.answer.or(row.answer);
        Step::Done
    }

    fn unknown(&mut self, row: Row) -> Step {
        if self.setup.retries {
            return Step::Begins(Some(row));
        }
        if self.key.is_some_and(|now| now.answer.is_some() || self.is_held(now)) {
            self.harm = Some(Harm::UnknownIsWrong);
        }
        Step::Done
    }

    fn call(&mut self, who: usize, row: Row, is_takeover: bool) {
        let token = self.token(row);
        if self.gateways.iter().any(|other| matches!(other.step, Step::Calls(_))) {
            self.harm = Some(Harm::AttemptsOverlap);
        } else if self.has_run && !is_takeover {
            self.harm = Some(Harm::RunsTwice);
        } else if self.tokens.iter().any(|&earlier| earlier >= token) {
            self.harm = Some(Harm::TokenDoesNotGrow);
        }
        (self.has_run, self.tokens[who]) = (true, token);
        self.gateways[who].step = Step::Calls(row);
    }
}

/// Stores an answer, or leaves the outcome unknown.
fn end(row: Row, answer: Option<u8>) -> Step {
    Step::Ends(Change { version: row.version, put: Some(Row { answer, ..row.without_holder() }) })
}
