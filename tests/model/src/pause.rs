//! `on_session_loss: pause`: a call goes on after its lease has lapsed, because the session may survive.
//!
//! One gateway holds one key, and a clock runs. The gateway can be cut off or frozen at any moment. The
//! others stand for every gateway and operator, whatever their routes say.

use crate::{
    search::{Next, State},
    shared::{Harm, Model},
};

/// What can happen in one search.
#[derive(Clone, Copy, Debug, Default, Hash)]
pub struct Setup {
    /// How often the gateway loses its connection.
    pub outages: u8,
    /// How often its process stops for a while.
    pub freezes: u8,
    /// The call has no time limit of its own, like that of a layer.
    pub is_unlimited: bool,
}

/// A rule that is broken on purpose.
#[derive(Clone, Copy, Debug, PartialEq, Hash)]
pub enum Mistake {
    AbortsAtLapse,
    /// An attempt that has sent nothing begins its call without a lease.
    SendsWhilePaused,
    /// A connection renews the lease, and not an acknowledged write.
    ResumesOnConnection,
    IgnoresExpiry,
    NeverGivesUp,
    CallOutlivesLatestEnd,
    /// Only timers end a call, although they don't run while the process is frozen.
    TrustsTimers,
    /// The latest end counts from the first byte, and not from the write of the intent.
    CountsFromFirstByte,
    RetryIgnoresLatestEnd,
    ReleaseIgnoresLatestEnd,
    ExpiryIgnoresLatestEnd,
    AnswersBeforeCommit,
    /// A response that came during the pause is dropped when the session turns out to be lost.
    DropsLateAnswer,
}

/// The session timeout, in seconds. A lease is one second shorter.
const TIMEOUT: u8 = 3;

/// `request_timeout`
const CALL: u8 = 4;

/// The time that the intent stores.
const LATEST_END: u8 = CALL + TIMEOUT;

#[derive(Clone, Default, Hash)]
struct World {
    setup: Setup,
    mistake: Option<Mistake>,
    /// The seconds since the intent was written.
    age: u8,
    /// The seconds since the servers heard of the session.
    silence: u8,
    is_expired: bool,
    record: Record,
    /// The seconds since the connection was lost.
    cut_for: Option<u8>,
    is_frozen: bool,
    lease: u8,
    /// Whether a lease has lapsed since the intent was written.
    has_lapsed: bool,
    /// Whether a server has said that the session has expired, or the gateway has given it up.
    is_lost: bool,
    call: Call,
    /// The seconds since the first byte.
    open_for: u8,
    client_waits: bool,
    harm: Option<Harm>,
}

#[derive(Clone, Copy, Default, PartialEq, Hash)]
enum Record {
    #[default]
    Intent,
    Completed,
    /// The key was freed, or another attempt has it.
    Anothers,
}

#[derive(Clone, Copy, Default, PartialEq, Hash)]
enum Call {
    #[default]
    Unsent,
    Open,
    Answered,
    Over,
}

impl Model for Setup {
    type Mistake = Mistake;

    fn start(self, mistake: Option<Mistake>) -> impl State<Promise = Harm> {
        World { setup: self, mistake, lease: TIMEOUT - 1, client_waits: true, ..World::default() }
    }
}

impl State for World {
    type Promise = Harm;

    fn events(&self, next: &mut Next<'_, Self>) {
        // A gateway that runs reacts within a second.
        if self.is_frozen || !self.is_due() {
            next.add(None, "a second passes", World::tick);
        }
        self.events_of_others(next);
        if self.is_frozen {
            return next.add(Some(0), "wakes up", |world| world.is_frozen = false);
        }
        if self.setup.freezes > 0 {
            next.add(Some(0), "is frozen", |world| {
                (world.setup.freezes, world.is_frozen) = (self.setup.freezes - 1, true);
            });
        }
        self.events_of_session(next);
        self.events_of_call(next);
    }

    fn broken_promise(&self, _: bool) -> Option<Harm> {
        self.harm
    }
}

impl World {
    fn makes(&self, mistake: Mistake) -> bool {
        self.mistake == Some(mistake)
    }

    fn tick(&mut self) {
        let is_overdue = self.is_lost || self.cut_for == Some(TIMEOUT);
        if is_overdue && self.client_waits && !self.is_frozen {
            self.harm = Some(Harm::ClientWaits);
        }
        self.age = LATEST_END.min(self.age + 1);
        self.silence = TIMEOUT.min(self.silence + 1);
        self.cut_for = self.cut_for.map(|seconds| TIMEOUT.min(seconds + 1));
        self.lease = self.lease.saturating_sub(1);
        self.has_lapsed |= self.lease == 0;
        if self.call == Call::Open {
            self.open_for = LATEST_END.min(self.open_for + 1);
        }
    }

    fn gives_up(&self) -> bool {
        !self.is_lost && self.cut_for == Some(TIMEOUT) && !self.makes(Mistake::NeverGivesUp)
    }

    /// Whether the attempt may keep its client waiting, and its call open.
    fn may_go_on(&self) -> bool {
        let age = if self.makes(Mistake::CountsFromFirstByte) { self.open_for } else { self.age };
        let pauses = match self.call {
            Call::Unsent => return !self.is_lost && self.may_send(),
            Call::Open => age < LATEST_END || self.makes(Mistake::CallOutlivesLatestEnd),
            Call::Answered | Call::Over => true,
        };
        (!self.is_lost || self.makes(Mistake::IgnoresExpiry))
            && (self.lease > 0 || pauses && !self.makes(Mistake::AbortsAtLapse))
    }

    fn may_send(&self) -> bool {
        !self.has_lapsed || self.makes(Mistake::SendsWhilePaused)
    }

    fn is_timed_out(&self) -> bool {
        self.call == Call::Open && self.open_for >= CALL && !self.setup.is_unlimited
    }

    fn is_due(&self) -> bool {
        self.gives_up() || self.client_waits && (!self.may_go_on() || self.is_timed_out())
    }

    fn events_of_others(&self, next: &mut Next<'_, Self>) {
        // Without a quorum the servers end no session, so this can also come later or never.
        if self.silence == TIMEOUT && !self.is_expired {
            next.add(None, "the servers end the session", |world| world.is_expired = true);
        }
        if !self.is_expired || self.record != Record::Intent {
            return;
        }
        for (event, mistake) in [
            ("retries the key", Mistake::RetryIgnoresLatestEnd),
            ("releases the key", Mistake::ReleaseIgnoresLatestEnd),
            ("lets the key expire", Mistake::ExpiryIgnoresLatestEnd),
        ] {
            if self.age == LATEST_END || self.makes(mistake) {
                next.add(Some(1), event, |world| world.record = Record::Anothers);
            }
        }
    }

    fn events_of_session(&self, next: &mut Next<'_, Self>) {
        if self.gives_up() {
            next.add(Some(0), "gives the session up", |world| world.is_lost = true);
        }
        match self.cut_for {
            _ if self.is_lost => {}
            Some(_) => next.add(Some(0), "connects to a server", |world| {
                world.cut_for = None;
                if world.makes(Mistake::ResumesOnConnection) {
                    world.lease = TIMEOUT - 1;
                }
            }),
            None if self.is_expired => {
                next.add(Some(0), "hears that the session has expired", |world| {
                    world.is_lost = true;
                });
            }
            None => next.add(Some(0), "has a write acknowledged", |world| {
                (world.silence, world.lease) = (0, TIMEOUT - 1);
            }),
        }
        if self.cut_for.is_none() && self.setup.outages > 0 {
            next.add(Some(0), "loses its connection", |world| {
                (world.setup.outages, world.cut_for) = (self.setup.outages - 1, Some(0));
            });
        }
    }

    fn events_of_call(&self, next: &mut Next<'_, Self>) {
        if self.client_waits && !self.may_go_on() {
            next.add(Some(0), "returns 503 `session-lost`", World::refuse);
        }
        let may_step = self.may_go_on() || self.makes(Mistake::TrustsTimers);
        match self.call {
            Call::Unsent if self.may_go_on() => {
                next.add(Some(0), "sends the first byte", |world| {
                    world.call = Call::Open;
                    world.harm = self.is_expired.then_some(Harm::LeaseOutlivesSession);
                })
            }
            Call::Open if self.is_timed_out() => next.add(Some(0), "returns 504", |world| {
                (world.call, world.client_waits) = (Call::Over, false);
            }),
            Call::Open if may_step => {
                next.add(Some(0), "sends more of the request", |world| {
                    world.harm = (self.record == Record::Anothers).then_some(Harm::AttemptsOverlap);
                });
                next.add(Some(0), "gets the response", |world| {
                    world.call = Call::Answered;
                    world.harm =
                        self.makes(Mistake::AnswersBeforeCommit).then_some(Harm::AnswerChanges);
                });
            }
            Call::Answered if self.is_lost => {
                next.add(Some(0), "comes back with another session", |world| {
                    (world.call, world.client_waits) = (Call::Over, false);
                    if self.record == Record::Intent {
                        world.record = Record::Completed;
                    }
                });
            }
            // The transaction names the lock, so it needs no lease.
            Call::Answered if self.cut_for.is_none() && !self.is_expired => {
                next.add(Some(0), "stores the response and returns it", |world| {
                    (world.call, world.client_waits) = (Call::Over, false);
                    world.record = Record::Completed;
                });
            }
            _ => {}
        }
    }

    fn refuse(&mut self) {
        self.client_waits = false;
        let is_needless = match self.call {
            Call::Open => !self.is_lost && self.age < LATEST_END,
            Call::Answered if !self.makes(Mistake::DropsLateAnswer) => return,
            Call::Answered => true,
            Call::Unsent | Call::Over => false,
        };
        self.harm = is_needless.then_some(Harm::AnswerIsLost);
        self.call = Call::Over;
    }
}
