//! Two imports and `unseal` work on one target, while the source is sealed for it.
//!
//! The store is PostgreSQL. A batch tries to lock the rows that it changes, checks its guards, and
//! commits later. It keeps its locks until then, even if it is refused.

use super::{Harm, Model};
use crate::search::{Next, State};

/// What can happen in one search.
#[derive(Clone, Copy, Debug, Default, Hash)]
pub struct Setup {
    /// How often an import is killed or gets no reply.
    pub faults: u8,
    /// Whether the target fails over to a standby that lags, while it is importing.
    pub fails_over: bool,
    /// Whether that failover can also lose a change of the head.
    pub loses_head: bool,
    /// How often an operator runs `unseal`. All runs but the last can be killed.
    pub unseals: u8,
}

/// A rule that is broken on purpose.
#[derive(Clone, Copy, Debug, PartialEq, Hash)]
pub enum Mistake {
    SkipsDigest,
    KeepsLeftovers,
    ListsLeftoversBeforeClaim,
    GuardsOnlyHead,
    GuardsOnlyImporter,
    /// The importer row has only a counter.
    ImporterHasNoId,
    ImporterHasNoCounter,
    /// Takes `Busy` for a written key.
    IgnoresBusy,
    /// Opens the head in the batch that has the last key.
    OpensWithKeys,
    GoesOnAfterFailover,
    UnsealOnlyReadsTarget,
    UnsealWithoutGuard,
    /// Takes the seal of a target that has moved on to a third ledger for its own.
    UnsealAcceptsAnySeal,
    /// Can't be repeated after it has sealed the target.
    UnsealRefusesOwnSeal,
}

/// The keys of the source. A changed stream has the third key instead of the second.
const SOURCE: u8 = 0b011;
const KEYS: u8 = 0b111;
/// The locks beside those of the keys.
const IMPORTER: u8 = 1 << 3;
const HEAD: u8 = 1 << 4;

#[derive(Clone, Default, Hash)]
struct World {
    setup: Setup,
    mistake: Option<Mistake>,
    is_source_open: bool,
    target: Data,
    standby: Option<Data>,
    server: u8,
    /// Whether the target has served requests.
    was_open: bool,
    imports: [Import; 2],
    /// The batch of each import, and two that nobody awaits.
    batches: [Option<Batch>; 4],
    /// The head of the target, as `unseal` has read or written it.
    unseal: Option<Head>,
}

#[derive(Clone, Copy, Default, Hash)]
struct Data {
    head: Head,
    /// The id of an import, and its counter.
    importer: Option<(u8, u8)>,
    /// One bit for each.
    keys: u8,
}

#[derive(Clone, Copy, Default, PartialEq, Hash)]
enum Head {
    #[default]
    Importing,
    Open,
    SealedForGood,
    SealedForThird,
}

#[derive(Clone, Copy, Default, Hash)]
struct Import {
    /// What is left to do. `None` before it starts.
    steps: Option<&'static [Step]>,
    server: u8,
    guard: Option<(u8, u8)>,
    counter: u8,
}

#[derive(Clone, Copy, PartialEq, Hash)]
enum Step {
    Claim,
    DeleteLeftovers,
    Put(u8),
    /// With these keys.
    Open(u8),
}

#[derive(Clone, Copy, Hash)]
struct Batch {
    server: u8,
    guard: Option<(u8, u8)>,
    importer: (u8, u8),
    step: Step,
    /// The locks that it got, and whether it passed its guards.
    started: Option<(u8, bool)>,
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
        (0..self.imports.len()).for_each(|who| self.events_of_import(who, next));
        (0..self.batches.len()).for_each(|slot| self.events_of_batch(slot, next));
        self.events_of_target(next);
        self.events_of_unseal(next);
    }

    fn broken_promise(&self, is_end: bool) -> Option<Harm> {
        if self.was_open && self.is_source_open {
            Some(Harm::BothOpen)
        } else if self.target.head == Head::Open && self.target.keys != SOURCE {
            Some(Harm::TargetDiffers)
        } else {
            let is_stuck = self.target.head == Head::SealedForGood && !self.is_source_open;
            (is_end && is_stuck).then_some(Harm::Stuck)
        }
    }
}

impl World {
    fn makes(&self, mistake: Mistake) -> bool {
        self.mistake == Some(mistake)
    }

    fn locks(&self) -> u8 {
        let started = self.batches.iter().flatten().filter_map(|batch| batch.started);
        started.fold(0, |all, (locks, _)| all | locks)
    }

    /// Returns what an import does with a whole, a cut and a changed stream.
    fn plans(&self) -> [&'static [Step]; 3] {
        use Step::{Claim, DeleteLeftovers as Delete, Open, Put};
        let whole: &[Step] = match self.mistake {
            Some(Mistake::KeepsLeftovers) => &[Claim, Put(1), Put(2), Open(0)],
            Some(Mistake::ListsLeftoversBeforeClaim) if self.target.keys & !SOURCE == 0 => {
                &[Claim, Put(1), Put(2), Open(0)]
            }
            Some(Mistake::OpensWithKeys) => &[Claim, Delete, Put(2), Open(1)],
            _ => &[Claim, Delete, Put(1), Put(2), Open(0)],
        };
        if self.makes(Mistake::SkipsDigest) {
            return [whole, &[Claim, Delete, Put(1), Open(0)], &[Claim, Put(1), Put(4), Open(0)]];
        }
        [whole, &[Claim, Delete, Put(1)], &[Claim, Delete, Put(1), Put(4)]]
    }

    fn events_of_import(&self, who: usize, next: &mut Next<'_, Self>) {
        let import = self.imports[who];
        let Some(steps) = import.steps else {
            // The two are alike, so one order of their starts is enough.
            if self.imports[..who].iter().any(|earlier| earlier.steps.is_none()) {
                return;
            }
            let events = ["imports a whole stream", "imports a cut one", "imports a changed one"];
            for (event, steps) in events.into_iter().zip(self.plans()) {
                next.add(Some(who), event, |world| {
                    let (server, guard) = (self.server, self.target.importer);
                    world.imports[who] = Import { steps: Some(steps), server, guard, counter: 0 };
                });
            }
            return;
        };
        let Some(&step) = steps.first() else { return };
        if self.batches[who].is_none() {
            let event = match step {
                Step::Claim => "sends its importer row",
                Step::DeleteLeftovers => "sends the deletes of leftovers",
                Step::Put(_) => "sends a key",
                Step::Open(_) => "sends the open head",
            };
            return next.add(Some(who), event, |world| {
                let counter = import.counter + u8::from(!self.makes(Mistake::ImporterHasNoCounter));
                let id = if self.makes(Mistake::ImporterHasNoId) { 0 } else { who as u8 };
                world.imports[who].counter = counter;
                let Import { server, guard, .. } = import;
                world.batches[who] =
                    Some(Batch { server, guard, importer: (id, counter), step, started: None });
            });
        }
        let free = (self.imports.len()..self.batches.len()).find(|&at| self.batches[at].is_none());
        if let Some(free) = free.filter(|_| self.setup.faults > 0) {
            for (event, steps) in [("gets no reply", steps), ("is killed", &[])] {
                next.add(Some(who), event, |world| {
                    world.setup.faults -= 1;
                    world.batches.swap(who, free);
                    world.imports[who].steps = Some(steps);
                });
            }
        }
    }

    fn events_of_batch(&self, slot: usize, next: &mut Next<'_, Self>) {
        let Some(batch) = self.batches[slot] else { return };
        let who = Some(slot).filter(|&slot| slot < self.imports.len());
        let wanted = IMPORTER
            | match batch.step {
                Step::Claim => 0,
                Step::DeleteLeftovers => self.target.keys,
                Step::Put(keys) => keys,
                Step::Open(keys) => keys | HEAD,
            };
        let Some((locks, passes)) = batch.started else {
            let busy = wanted & self.locks();
            let accepts_busy = self.makes(Mistake::IgnoresBusy)
                || self.makes(Mistake::OpensWithKeys) && wanted & HEAD != 0;
            // An import sends a busy batch again, which is the same as waiting.
            if who.is_some() && busy != 0 && !(accepts_busy && busy & !KEYS == 0) {
                return;
            }
            let passes = batch.server == self.server
                && busy & !KEYS == 0
                && (self.target.head == Head::Importing || self.makes(Mistake::GuardsOnlyImporter))
                && (self.target.importer == batch.guard || self.makes(Mistake::GuardsOnlyHead));
            let event = match (who, passes) {
                (Some(_), true) => "passes the guards",
                (Some(_), false) => "fails the guards",
                (None, true) => "a late batch takes its locks, and passes the guards",
                (None, false) => "a late batch takes its locks, and fails the guards",
            };
            return next.add(who, event, |world| {
                world.batches[slot] =
                    Some(Batch { started: Some((wanted & !busy, passes)), ..batch });
            });
        };
        next.add(
            who,
            if who.is_some() { "gets the reply" } else { "a late batch ends" },
            |world| {
                world.batches[slot] = None;
                if passes {
                    world.commit(batch, locks);
                }
                if let Some(who) = who {
                    world.reply(who, batch, passes);
                }
            },
        );
    }

    fn commit(&mut self, batch: Batch, locks: u8) {
        self.target.importer = Some(batch.importer);
        if batch.step == Step::DeleteLeftovers {
            self.target.keys &= !locks;
        } else {
            self.target.keys |= locks & KEYS;
        }
        if locks & HEAD != 0 {
            (self.target.head, self.was_open) = (Head::Open, true);
        }
    }

    fn reply(&mut self, who: usize, batch: Batch, is_applied: bool) {
        let is_ours = self.target.importer.is_some_and(|(id, _)| id == batch.importer.0);
        let may_go_on = self.target.head == Head::Importing
            && (batch.server == self.server || self.makes(Mistake::GoesOnAfterFailover))
            && (is_ours || batch.step == Step::Claim && self.imports[who].counter == 1);
        let import = &mut self.imports[who];
        if is_applied {
            import.guard = Some(batch.importer);
            import.steps = import.steps.map(|steps| &steps[1..]);
        } else if may_go_on {
            (import.server, import.guard) = (self.server, self.target.importer);
        } else {
            import.steps = Some(&[]);
        }
        if import.steps.is_some_and(<[Step]>::is_empty) {
            *import = Import { steps: Some(&[]), ..Import::default() };
        }
    }

    fn events_of_target(&self, next: &mut Next<'_, Self>) {
        if self.target.head == Head::Open && self.setup.unseals > 0 {
            next.add(None, "the target is sealed for a third ledger", |world| {
                world.target.head = Head::SealedForThird;
            });
        }
        if !self.setup.fails_over {
            return;
        }
        let Some(standby) = self.standby else {
            return next.add(None, "the standby stops following", |world| {
                world.standby = Some(self.target);
            });
        };
        if standby.head == self.target.head || self.setup.loses_head {
            next.add(None, "the standby replaces the server", |world| {
                (world.setup.fails_over, world.standby) = (false, None);
                (world.target, world.server) = (standby, self.server + 1);
                for batch in world.batches.iter_mut().flatten() {
                    batch.started = None;
                }
            });
        }
    }

    fn events_of_unseal(&self, next: &mut Next<'_, Self>) {
        if self.setup.unseals == 0 {
            return;
        }
        let stop = |world: &mut Self| {
            world.setup.unseals -= 1;
            world.unseal = None;
        };
        let head = self.target.head;
        match self.unseal {
            None if head == Head::SealedForGood && self.makes(Mistake::UnsealRefusesOwnSeal) => {
                next.add(None, "unseal fails", stop);
            }
            None => next.add(None, "unseal reads the target", |world| world.unseal = Some(head)),
            Some(Head::Importing) if !self.makes(Mistake::UnsealOnlyReadsTarget) => {
                if self.locks() & HEAD != 0 {
                    return;
                }
                next.add(None, "unseal tries to seal the target", |world| {
                    if head == Head::Importing || self.makes(Mistake::UnsealWithoutGuard) {
                        world.target.head = Head::SealedForGood;
                    }
                    world.unseal = Some(world.target.head);
                });
            }
            Some(Head::Open) => next.add(None, "unseal fails", stop),
            Some(Head::SealedForThird) if !self.makes(Mistake::UnsealAcceptsAnySeal) => {
                next.add(None, "unseal fails", stop);
            }
            Some(_) => next.add(None, "unseal opens the source", |world| {
                (world.is_source_open, world.setup.unseals, world.unseal) = (true, 0, None);
            }),
        }
        if self.setup.unseals > 1 && self.unseal.is_some() {
            next.add(None, "unseal is killed", stop);
        }
    }
}
