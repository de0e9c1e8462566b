//! The rule of the circuit breaker: when it is open, for whom, and which new key is a trial.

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

/// The longest time for which a trial holds its place, in seconds.
const MAX_HOLD_SECONDS: u16 = 30;

/// The failed calls since the last success. There is at least one.
#[derive(Debug)]
pub(super) struct Failures {
    count: u32,
    first_at: Instant,
    /// Set if one caller made all the failed calls. Always `None` with `scope: none`.
    only_caller: Option<Scope>,
    opened_at: Option<Instant>,
    trials: [Option<Trial>; PLACES],
}

/// Whose new keys an open breaker refuses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum OpenFor {
    OneCaller,
    AllCallers,
}

/// A new key that an open breaker has let through.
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
        let only_caller = call.permit.scope();
        Self { count: 0, first_at: now, only_caller, opened_at: None, trials: Default::default() }
    }

    pub(super) fn add(&mut self, call: &KeyedCall, now: Instant) {
        self.count = self.count.saturating_add(1);
        self.only_caller.take_if(|caller| Some(*caller) != call.permit.scope());
        if self.count >= FAILURES_TO_OPEN && now >= self.first_at + MIN_SPREAD {
            self.opened_at.get_or_insert(now);
        }
        for trial in self.trials.iter_mut().flatten() {
            trial.has_failed |= trial.is(call);
        }
    }

    pub(super) fn count(&self) -> u32 {
        self.count
    }

    pub(super) fn open_for(&self) -> Option<OpenFor> {
        let callers = self.only_caller.map_or(OpenFor::AllCallers, |_| OpenFor::OneCaller);
        self.opened_at.map(|_| callers)
    }

    /// Since when the breaker is open, if it is open for the caller of `call`.
    pub(super) fn open_since(&self, call: &KeyedCall) -> Option<Instant> {
        self.opened_at.filter(|_| self.only_caller.is_none_or(|it| Some(it) == call.permit.scope()))
    }

    /// Lets a new key pass, or returns the seconds after which its client should try again.
    pub(super) fn admit(&mut self, call: &KeyedCall, now: Instant) -> Result<(), u16> {
        let Some(opened_at) = self.open_since(call) else { return Ok(()) };
        let seconds = u16::try_from((now - opened_at).as_secs()).unwrap_or(u16::MAX);
        let (seconds, caller) = (seconds.clamp(1, MAX_HOLD_SECONDS), call.permit.scope());
        for place in &mut self.trials {
            place.take_if(|trial| !trial.holds_place(now));
        }
        if let Some(own) = self.trials.iter().flatten().find(|trial| trial.caller == caller) {
            // A duplicate joins its trial, whose key the ledger may not have yet. And a request that follows a
            // redirect is asked about twice.
            let is_same = own.key == call.key || own.is(call);
            return if is_same && !own.has_failed { Ok(()) } else { Err(seconds) };
        }
        let place = self.trials.iter_mut().find(|place| place.is_none()).ok_or(seconds)?;
        *place = Some(Trial {
            caller,
            key: call.key,
            request: Arc::downgrade(&call.permit),
            has_failed: false,
            until: now + Duration::from_secs(seconds.into()),
        });
        Ok(())
    }

    pub(super) fn free_place(&mut self, call: &KeyedCall) {
        for place in &mut self.trials {
            place.take_if(|trial| trial.is(call));
        }
    }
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
