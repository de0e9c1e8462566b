//! An export seals its source, while two gateways and an operator work on one key.
//!
//! The store is PostgreSQL. A batch locks its session's row and the key, but not the head, so it can
//! commit after the seal.

use super::{Harm, Model};
use crate::search::{Next, State};

/// What can happen in one search.
#[derive(Clone, Copy, Debug, Hash)]
pub struct Setup {
    /// How often the export is killed and repeated.
    pub repeats: u8,
}

/// A rule that is broken on purpose.
#[derive(Clone, Copy, Debug, PartialEq, Hash)]
pub enum Mistake {
    FirstBatchHasKeys,
    ListsSessionsBeforeSealing,
    IgnoresSessions,
    /// Ends sessions without waiting for their timeout.
    EndsSessionsAtOnce,
    /// Takes `Busy` for an ended session.
    SkipsBusySession,
    /// A repeated export finds the seal, and reads the keys at once.
    TrustsEarlierSeal,
    StoresAnswersWhileSealed,
    DecidesWithoutSession,
}

/// The index of the operator among the writers.
const OPERATOR: usize = 2;

#[derive(Clone, Hash)]
struct World {
    setup: Setup,
    mistake: Option<Mistake>,
    is_sealed: bool,
    key: Key,
    writers: [Writer; 3],
    export: Export,
    /// What the upstream and the clients have seen.
    seen: Key,
}

#[derive(Clone, Copy, PartialEq, PartialOrd, Hash)]
enum Key {
    Absent,
    Intent,
    Record,
}

#[derive(Clone, Copy, Default, Hash)]
struct Writer {
    has_live_session: bool,
    is_leased: bool,
    /// A batch that has passed its guards, with what it writes to the key.
    uncommitted: Option<Option<Key>>,
    is_calling: bool,
    has_answer: bool,
}

#[derive(Clone, Copy, PartialEq, Hash)]
enum Export {
    Starts,
    Sealed,
    /// The sessions that it has listed and not yet ended.
    Ends([bool; 3]),
    Imported(Key),
}

impl Model for Setup {
    type Mistake = Mistake;

    fn start(self, mistake: Option<Mistake>) -> impl State<Promise = Harm> {
        World {
            setup: self,
            mistake,
            is_sealed: false,
            key: Key::Absent,
            writers: [Writer::default(); 3],
            export: Export::Starts,
            seen: Key::Absent,
        }
    }
}

impl State for World {
    type Promise = Harm;

    fn events(&self, next: &mut Next<'_, Self>) {
        for who in 0..self.writers.len() {
            self.events_of_call(who, next);
            self.events_of_batch(who, next);
        }
        self.events_of_export(next);
    }

    fn broken_promise(&self, is_end: bool) -> Option<Harm> {
        let Export::Imported(key) = self.export else { return is_end.then_some(Harm::Stuck) };
        if key < self.seen {
            return Some(if key == Key::Absent { Harm::RunsTwice } else { Harm::AnswerChanges });
        }
        // The target takes the intent for unknown, and may begin another attempt.
        self.writers.iter().any(|writer| writer.is_calling).then_some(Harm::AttemptsOverlap)
    }
}

impl World {
    fn makes(&self, mistake: Mistake) -> bool {
        self.mistake == Some(mistake)
    }

    fn events_of_call(&self, who: usize, next: &mut Next<'_, Self>) {
        if self.writers[who].is_calling {
            next.add(Some(who), "gets the upstream's answer", |world| {
                (world.writers[who].is_calling, world.writers[who].has_answer) = (false, true);
            });
        }
        if self.writers[who].is_leased {
            next.add(Some(who), "loses its lease", |world| {
                (world.writers[who].is_leased, world.writers[who].is_calling) = (false, false);
            });
        }
    }

    fn events_of_batch(&self, who: usize, next: &mut Next<'_, Self>) {
        let writer = self.writers[who];
        let has_no_session = who == OPERATOR && self.makes(Mistake::DecidesWithoutSession);
        if let Some(change) = writer.uncommitted {
            return next.add(Some(who), "commits its batch, and acts on the reply", |world| {
                world.writers[who] = Writer {
                    has_live_session: !has_no_session,
                    is_leased: true,
                    is_calling: change == Some(Key::Intent),
                    uncommitted: None,
                    ..writer
                };
                if let Some(key) = change {
                    (world.key, world.seen) = (key, key);
                }
            });
        }
        if self.is_sealed && !(writer.has_answer && self.makes(Mistake::StoresAnswersWhileSealed)) {
            return;
        }
        let mut pass = |event, change| {
            next.add(Some(who), event, |world| world.writers[who].uncommitted = Some(change));
        };
        if !writer.has_live_session && !has_no_session {
            pass("passes the guards with its first batch", None);
            if !self.makes(Mistake::FirstBatchHasKeys) {
                return;
            }
        }
        if self.writers.iter().any(|one| one.uncommitted.flatten().is_some()) {
            return;
        }
        let is_idle = self.writers.iter().all(|one| !one.is_calling);
        match self.key {
            Key::Absent if who != OPERATOR => pass("passes with an intent", Some(Key::Intent)),
            Key::Intent if writer.has_answer || who == OPERATOR && is_idle => {
                pass("passes with an answer", Some(Key::Record));
            }
            _ => {}
        }
    }

    fn events_of_export(&self, next: &mut Next<'_, Self>) {
        let live = Export::Ends(self.writers.map(|writer| writer.has_live_session));
        let none = Export::Ends([false; 3]);
        match self.export {
            Export::Starts => next.add(None, "the export seals the source", |world| {
                world.is_sealed = true;
                world.export = match self.mistake {
                    Some(Mistake::IgnoresSessions) => none,
                    Some(Mistake::TrustsEarlierSeal) if self.is_sealed => none,
                    _ => Export::Sealed,
                };
            }),
            Export::Sealed => next.add(None, "the export lists the sessions", |world| {
                world.export = live;
            }),
            Export::Ends(_) if !self.is_sealed => {
                next.add(None, "the export seals the source", |world| world.is_sealed = true);
            }
            Export::Ends(listed) if listed.contains(&true) => self.end_sessions(listed, next),
            Export::Ends(_) => next.add(None, "the export reads the key", |world| {
                world.export = Export::Imported(self.key);
            }),
            Export::Imported(_) => return,
        }
        if self.export == Export::Starts && self.makes(Mistake::ListsSessionsBeforeSealing) {
            next.add(None, "the export lists the sessions", |world| world.export = live);
        }
        if self.setup.repeats > 0 {
            next.add(None, "the export is killed and repeated", |world| {
                world.setup.repeats -= 1;
                world.export = Export::Starts;
            });
        }
    }

    fn end_sessions(&self, listed: [bool; 3], next: &mut Next<'_, Self>) {
        for (who, writer) in self.writers.iter().enumerate().filter(|&(who, _)| listed[who]) {
            let is_busy = writer.uncommitted.is_some();
            if writer.is_leased && !self.makes(Mistake::EndsSessionsAtOnce)
                || is_busy && !self.makes(Mistake::SkipsBusySession)
            {
                continue;
            }
            next.add(Some(who), "has its session ended by the export", |world| {
                world.writers[who].has_live_session = is_busy;
                let mut rest = listed;
                rest[who] = false;
                world.export = Export::Ends(rest);
            });
        }
    }
}
