//! The active id of a request changes, while inserts are late or not yet committed.
//!
//! The store is PostgreSQL. A batch locks its key and its session's row, but not the head.
//! [`crate::switch`] has the rest of a change of the scope.

use super::{Harm, Model};
use crate::search::{Next, State};

/// What can happen in one search.
#[derive(Clone, Copy, Debug, Hash)]
pub struct Setup {
    pub switches: u8,
    pub lost_replies: u8,
}

/// A rule that is broken on purpose.
#[derive(Clone, Copy, Debug, PartialEq, Hash)]
pub enum Mistake {
    /// Sends an insert again after a lost reply, with the new head as its guard.
    ResendsInsert,
    /// Does the same after a refusal.
    KeepsPlanOfOldGeneration,
    ReadsInactiveIdOutsideBatch,
    WritesRulesWithoutGeneration,
    /// Doesn't look for its intent after a lost reply, if the generation has changed.
    RestartsWithoutReading,
}

#[derive(Clone, Hash)]
struct World {
    setup: Setup,
    mistake: Option<Mistake>,
    generation: u8,
    active: usize,
    /// The gateway that inserted each id.
    keys: [Option<usize>; 2],
    gateways: [Gateway; 3],
    runs: u8,
}

#[derive(Clone, Copy, Default, Hash)]
struct Gateway {
    step: Step,
    /// The id and the generation of its plan.
    id: usize,
    generation: u8,
    insert: Option<Insert>,
}

#[derive(Clone, Copy, Default, PartialEq, Hash)]
enum Step {
    #[default]
    Plans,
    ReadsInactiveId,
    AwaitsInsert,
    LooksForIntent,
    Done,
    Ran,
}

#[derive(Clone, Copy, Hash)]
struct Insert {
    id: usize,
    generation: u8,
    has_locks: bool,
}

impl Model for Setup {
    type Mistake = Mistake;

    fn start(self, mistake: Option<Mistake>) -> impl State<Promise = Harm> {
        let gateways = [Gateway::default(); 3];
        World { setup: self, mistake, generation: 0, active: 0, keys: [None; 2], gateways, runs: 0 }
    }
}

impl State for World {
    type Promise = Harm;

    fn events(&self, next: &mut Next<'_, Self>) {
        if self.setup.switches > 0 {
            next.add(None, "the rules name the other id", |world| {
                world.setup.switches -= 1;
                world.active = 1 - self.active;
                world.generation += u8::from(!self.makes(Mistake::WritesRulesWithoutGeneration));
            });
        }
        for who in 0..self.gateways.len() {
            self.events_of_request(who, next);
            self.events_of_insert(who, next);
        }
    }

    fn broken_promise(&self, is_end: bool) -> Option<Harm> {
        let is_unused = |&holder: &usize| self.gateways[holder].step != Step::Ran;
        if self.runs > 1 {
            return Some(Harm::RunsTwice);
        }
        (is_end && self.keys.iter().flatten().any(is_unused)).then_some(Harm::KeyStaysHeld)
    }
}

impl World {
    fn makes(&self, mistake: Mistake) -> bool {
        self.mistake == Some(mistake)
    }

    fn is_busy(&self, id: usize) -> bool {
        self.gateways.iter().filter_map(|one| one.insert).any(|one| one.has_locks && one.id == id)
    }

    fn send_insert(&mut self, who: usize) {
        let gateway = &mut self.gateways[who];
        gateway.insert =
            Some(Insert { id: gateway.id, generation: self.generation, has_locks: false });
        gateway.step = Step::AwaitsInsert;
    }

    fn run(&mut self, who: usize) {
        self.runs += 1;
        self.gateways[who].step = Step::Ran;
    }

    fn events_of_request(&self, who: usize, next: &mut Next<'_, Self>) {
        let Gateway { step, id, generation, insert } = self.gateways[who];
        let is_outdated = generation != self.generation;
        match step {
            Step::Plans => next.add(Some(who), "reads the generation", |world| {
                let (step, id, generation) = (Step::ReadsInactiveId, self.active, self.generation);
                world.gateways[who] = Gateway { step, id, generation, insert };
            }),
            Step::ReadsInactiveId => {
                if self.is_busy(1 - id) && !self.makes(Mistake::ReadsInactiveIdOutsideBatch) {
                    return;
                }
                next.add(Some(who), "reads the inactive id, and inserts if it may", |world| {
                    if is_outdated {
                        world.gateways[who].step = Step::Plans;
                    } else if self.keys[1 - id].is_some() {
                        world.gateways[who].step = Step::Done;
                    } else {
                        world.send_insert(who);
                    }
                });
            }
            Step::AwaitsInsert if self.setup.lost_replies > 0 => {
                next.add(Some(who), "gets no reply", |world| {
                    world.setup.lost_replies -= 1;
                    world.gateways[who].step = Step::LooksForIntent;
                });
            }
            Step::LooksForIntent if !self.is_busy(id) => {
                next.add(Some(who), "reads the key in a later batch", |world| {
                    // The counter of this batch blocks the late one.
                    world.gateways[who].insert = None;
                    let skips = is_outdated && self.makes(Mistake::RestartsWithoutReading);
                    if self.keys[id] == Some(who) && !skips {
                        world.run(who);
                    } else if self.makes(Mistake::ResendsInsert) {
                        world.send_insert(who);
                    } else {
                        world.gateways[who].step = Step::Plans;
                    }
                });
            }
            _ => {}
        }
    }

    fn events_of_insert(&self, who: usize, next: &mut Next<'_, Self>) {
        let Gateway { step, insert: Some(insert), .. } = self.gateways[who] else { return };
        let is_awaited = step == Step::AwaitsInsert;
        let end = |world: &mut Self, then| {
            world.gateways[who].insert = None;
            world.gateways[who].step = if is_awaited { then } else { step };
        };
        if insert.has_locks {
            next.add(Some(who), "has its insert committed", |world| {
                world.keys[insert.id] = Some(who);
                end(world, step);
                if is_awaited {
                    world.run(who);
                }
            });
        } else if insert.generation != self.generation {
            next.add(Some(who), "has its insert refused", |world| {
                end(world, Step::Plans);
                if is_awaited && self.makes(Mistake::KeepsPlanOfOldGeneration) {
                    world.send_insert(who);
                }
            });
        } else if self.keys[insert.id].is_some() {
            next.add(Some(who), "has its insert find the key", |world| end(world, Step::Done));
        } else if !self.is_busy(insert.id) {
            next.add(Some(who), "has its insert pass the guards", |world| {
                world.gateways[who].insert = Some(Insert { has_locks: true, ..insert });
            });
        }
    }
}
