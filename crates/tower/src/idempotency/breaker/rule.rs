//! The rule of one circuit: when it is open, for whom, and which request is a trial.

use std::{
    sync::{Arc, Weak},
    time::Duration,
};

use oncegate_core::domain::{KeyId, Scope};
use tokio::time::Instant;

use crate::arbiter::{KeyedCall, Share};

const FAILURES_TO_OPEN: u32 = 10;

/// A server that restarts breaks all of its calls at once, and that is no outage.
const MIN_SPREAD: Duration = Duration::from_secs(1);

/// With two places, one caller's bad requests can't keep a repaired API from showing a success.
const PLACES: usize = 2;

const MAX_PAUSE_SECONDS: u64 = 30;

/// The failed first attempts since the last success. There is at least one.
#[derive(Debug)]
pub(super) struct Failures {
    count: u32,
    first_at: Instant,
    /// Also of a resend.
    last_failure_at: Instant,
    /// The time of the last failure or refusal.
    last_at: Instant,
    /// Set if one caller made all the failed calls. Always `None` with `scope: none`.
    only_caller: Option<Scope>,
    opened_at: Option<Instant>,
    trials: [Option<Trial>; PLACES],
    /// Resends have a place of their own, so that they never keep a new key from showing the repair.
    resend_trial: Option<Trial>,
}

/// Whose requests an open circuit refuses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum OpenFor {
    OneCaller,
    AllCallers,
}

/// A request that an open circuit lets through only as a trial.
#[derive(Clone, Copy, Debug)]
pub(super) enum Applicant {
    NewKey,
    Resend {
        /// After this time, the key can't be resent anymore.
        time_left: Duration,
        is_last_attempt: bool,
    },
}

/// A request that an open circuit has let through.
#[derive(Debug)]
struct Trial {
    caller: Option<Scope>,
    key: KeyId,
    /// The request's share of the requests in flight. It lives as long as the request or its attempt, so a
    /// request that is dropped anywhere frees its place.
    request: Weak<Share>,
    has_failed: bool,
    until: Instant,
}

// === impl Failures ===

impl Failures {
    /// Call [`add`](Self::add) for the first failure, too.
    pub(super) fn beginning_with(call: &KeyedCall, now: Instant) -> Self {
        Self {
            count: 0,
            first_at: now,
            last_failure_at: now,
            last_at: now,
            only_caller: call.permit.scope(),
            opened_at: None,
            trials: Default::default(),
            resend_trial: None,
        }
    }

    pub(super) fn add(&mut self, call: &KeyedCall, now: Instant) {
        self.count = self.count.saturating_add(1);
        self.only_caller.take_if(|caller| Some(*caller) != call.permit.scope());
        self.note_failure(call, now);
    }

    /// Notes a failure without counting it. If the call was a trial, it keeps its place.
    pub(super) fn note_failure(&mut self, call: &KeyedCall, now: Instant) {
        (self.last_failure_at, self.last_at) = (now, now);
        for trial in self.places().flatten() {
            trial.has_failed |= trial.is(call);
        }
    }

    pub(super) fn open_if_due(&mut self, now: Instant) {
        if self.count >= FAILURES_TO_OPEN && now >= self.first_at + MIN_SPREAD {
            self.opened_at.get_or_insert(now);
        }
    }

    pub(super) fn count(&self) -> u32 {
        self.count
    }

    pub(super) fn last_at(&self) -> Instant {
        self.last_at
    }

    pub(super) fn has_several_callers(&self) -> bool {
        self.only_caller.is_none()
    }

    pub(super) fn open_for(&self) -> Option<OpenFor> {
        let callers = self.only_caller.map_or(OpenFor::AllCallers, |_| OpenFor::OneCaller);
        self.opened_at.map(|_| callers)
    }

    /// Since when the circuit is open, if it is open for the caller of `call`.
    pub(super) fn open_since(&self, call: &KeyedCall) -> Option<Instant> {
        self.opened_at.filter(|_| self.only_caller.is_none_or(|it| Some(it) == call.permit.scope()))
    }

    /// Lets a request pass, or returns the pause after which its client should try again.
    pub(super) fn admit(
        &mut self,
        call: &KeyedCall,
        applicant: Applicant,
        now: Instant,
    ) -> Result<(), Duration> {
        let Some(opened_at) = self.open_since(call) else { return Ok(()) };
        let pause = pause_after(now - opened_at);
        for place in self.places() {
            place.take_if(|trial| !trial.holds_place(now));
        }
        let may_pass = match applicant {
            Applicant::NewKey => take_place(&mut self.trials, call, now + pause),
            Applicant::Resend { time_left, is_last_attempt } => {
                // A trial would risk the key's last attempt. That is only needed if no other request has
                // tried the API lately, because the circuit might then never close.
                let others_try =
                    now < self.last_failure_at + 2 * pause_after(self.last_failure_at - opened_at);
                let may_be_trial = !(is_last_attempt && others_try);
                let places = std::slice::from_mut(&mut self.resend_trial);
                // If its time ends during the pause, this is the key's last chance.
                may_be_trial && take_place(places, call, now + pause) || time_left <= pause
            }
        };
        if may_pass {
            return Ok(());
        }
        self.last_at = now;
        Err(pause)
    }

    pub(super) fn free_place(&mut self, call: &KeyedCall) {
        for place in self.places() {
            place.take_if(|trial| trial.is(call));
        }
    }

    fn places(&mut self) -> impl Iterator<Item = &mut Option<Trial>> {
        self.trials.iter_mut().chain([&mut self.resend_trial])
    }
}

/// For how long a trial holds its place, and a refused client should wait, if the circuit has been open for `time`.
fn pause_after(time: Duration) -> Duration {
    Duration::from_secs(time.as_secs().clamp(1, MAX_PAUSE_SECONDS))
}

/// Returns whether `call` has one of the `places`. A caller can hold only one of them.
fn take_place(places: &mut [Option<Trial>], call: &KeyedCall, until: Instant) -> bool {
    let caller = call.permit.scope();
    if let Some(own) = places.iter().flatten().find(|trial| trial.caller == caller) {
        // A duplicate joins its trial, whose key the ledger may not have yet. And a request that follows a
        // redirect is asked about twice.
        let is_same = own.key == call.key || own.is(call);
        return is_same && !own.has_failed;
    }
    let Some(place) = places.iter_mut().find(|place| place.is_none()) else { return false };
    let request = Arc::downgrade(&call.permit);
    *place = Some(Trial { caller, key: call.key, request, has_failed: false, until });
    true
}

// === impl Trial ===

impl Trial {
    fn is(&self, call: &KeyedCall) -> bool {
        self.request.as_ptr() == Arc::as_ptr(&call.permit)
    }

    fn holds_place(&self, now: Instant) -> bool {
        now < self.until && (self.has_failed || self.request.strong_count() > 0)
    }
}
