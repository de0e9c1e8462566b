//! Decides whether a request runs, waits, gets a replay or is refused, and builds its intent.
//!
//! A request may run only if its key is absent, or if the key is unknown and the route allows another
//! attempt, which is called a *takeover*. This holds in every ledger, because each one asks [`judge`] about a
//! key that exists, and stores the intent before the request is sent. The intent outlives the lock. So after
//! a crash or a lost session, the next request finds an unknown key, and not an absent one.
//!
//! A lock alone would not be enough. It disappears with its holder, and the retry would then repeat a request
//! that the upstream may already have run.

use std::{sync::Arc, time::Duration};

use oncegate_core::domain::{
    Annex, AttemptId, Cause, FencingToken, Fingerprint, Intent, Record, StoredBody, Timestamp,
};

use super::state::State;
use crate::{Begin, Begun, KeyState, Takeover};

/// What the state of a key means for one request.
#[derive(Debug)]
pub enum KeyStatus {
    /// The request does not run, and this is why.
    Closed(Begun),
    /// A live attempt of an equal request has the key.
    Held,
    /// The request may run once it has the lock, and its intent has replaced what is stored.
    Open(Opening),
}

/// How an attempt begins.
#[derive(Clone, Debug)]
pub struct Opening {
    attempt: u32,
    /// The fingerprint of the first attempt. The key stays bound to it, even if the route's settings for
    /// fingerprints have changed since.
    fingerprint: Fingerprint,
    /// Why the outcome of the attempt before this one is unknown.
    pub earlier_cause: Option<Cause>,
    /// After a takeover, it is merged from the earlier intent and this request, and replaces the request's own.
    annex: Option<Arc<Annex>>,
}

/// What the ledger contributes to an intent.
#[derive(Clone, Copy, Debug)]
pub struct Stamp {
    pub attempt_id: AttemptId,
    pub token: FencingToken,
    /// The current time, by the clock that is furthest ahead among those that the ledger knows.
    pub now: Timestamp,
    /// The same moment, by the clock that is furthest behind.
    pub earliest: Timestamp,
    /// How long a lease can last. `None` if a call cannot outlive its lock.
    pub longest_lease: Option<Duration>,
}

/// Decides what `request` may do with a key in this `state`. A request with another fingerprint is refused
/// first, so that it never gets the stored response.
///
/// `age` returns a lower bound for the time since an intent was written.
pub fn judge(request: &Begin, state: State, age: impl FnOnce(&Intent) -> Duration) -> KeyStatus {
    match state {
        State::Absent => KeyStatus::Open(Opening::first(request)),
        State::InProgress(intent) => mismatch(request, KeyState::InProgress, &intent.fingerprint)
            .map_or(KeyStatus::Held, KeyStatus::Closed),
        State::Unknown(unknown) => {
            if let Some(refusal) = mismatch(request, KeyState::Unknown, &unknown.intent.fingerprint)
            {
                return KeyStatus::Closed(refusal);
            }
            let is_call_open = !unknown.call_left(age(&unknown.intent)).is_zero();
            let status = take_over(request, unknown.intent);
            if is_call_open && matches!(status, KeyStatus::Open(_)) {
                // The earlier call may still be running, because its intent was written with settings that let
                // a call outlive its lock. A takeover now could overlap that call, so the key counts as in
                // progress.
                return KeyStatus::Closed(Begun::InProgress);
            }
            status
        }
        State::Completed(record) => KeyStatus::Closed(replay(request, record)),
    }
}

/// Returns the result for a request whose key is completed: the record, or a refusal if the request differs
/// from the one that completed the key.
pub fn replay(request: &Begin, record: Record) -> Begun {
    mismatch(request, KeyState::Completed, &record.fingerprint)
        .unwrap_or_else(|| Begun::Completed(Arc::new(record)))
}

/// Returns the refusal of a request that is not a retry of `stored`.
pub fn mismatch(request: &Begin, state: KeyState, stored: &Fingerprint) -> Option<Begun> {
    let is_retry = request.fingerprint.is_retry_of(stored, &request.subject);
    (!is_retry).then(|| Begun::FingerprintMismatch(state, stored.difference(&request.subject)))
}

fn take_over(request: &Begin, earlier: Intent) -> KeyStatus {
    let own = Annex::or_empty(request.annex.as_deref());
    let stored = earlier.annex();
    // No takeover is allowed if `forward_key: replace` was switched on or off, or if an alias (the id of
    // another spelling of the request) is involved. The upstream could get another key than before, and would
    // not recognise the retry.
    if own.replaced.is_some() != stored.replaced.is_some()
        || earlier.origin.is_alias()
        || request.origin.is_alias()
    {
        return KeyStatus::Closed(Begun::Unknown(earlier));
    }
    let resend = match &own.resend {
        Some(mark) => match mark.follow(stored.resend.clone(), earlier.attempt, earlier.cause) {
            Ok((next, _)) => Some(next),
            Err(_) => return KeyStatus::Closed(Begun::Unknown(earlier)),
        },
        None if request.takeover.allows_after(earlier.attempt) => None,
        None => return KeyStatus::Closed(Begun::Unknown(earlier)),
    };
    KeyStatus::Open(Opening {
        annex: Some(Arc::new(own.after(stored, resend))),
        attempt: earlier.attempt.saturating_add(1),
        fingerprint: earlier.fingerprint,
        earlier_cause: earlier.cause,
    })
}

// === impl Takeover ===

impl Takeover {
    /// Lets a retry take over an unknown key any number of times. What an earlier attempt did no longer
    /// matters, so a release frees the key even after an unknown outcome.
    pub const ALWAYS: Self = Self::UpTo(u32::MAX);

    /// Whether another attempt may follow the unknown one with this number.
    pub fn allows_after(self, attempt: u32) -> bool {
        match self {
            Takeover::Never => false,
            Takeover::UpTo(max) => attempt < max,
        }
    }
}

// === impl KeyStatus ===

impl KeyStatus {
    /// Whether a client stops retrying after this result. If so, the ledger must confirm that it has not read
    /// the key from a server that lags behind.
    pub fn is_final(&self) -> bool {
        match self {
            Self::Closed(Begun::Completed(record)) => record.response.body == StoredBody::Dropped,
            Self::Closed(Begun::FingerprintMismatch(..) | Begun::Unknown(_)) => true,
            Self::Closed(Begun::Owner(_) | Begun::InProgress) | Self::Held | Self::Open(_) => false,
        }
    }

    /// Whether an earlier attempt may have run, and has ended without a known outcome.
    pub fn is_unknown(&self) -> bool {
        match self {
            Self::Closed(begun) => matches!(begun, Begun::Unknown(_)),
            Self::Open(opening) => opening.may_have_run(),
            Self::Held => false,
        }
    }
}

// === impl Opening ===

impl Opening {
    /// The first attempt of an absent key.
    pub fn first(request: &Begin) -> Self {
        Self {
            attempt: 1,
            fingerprint: request.fingerprint.clone(),
            earlier_cause: None,
            annex: None,
        }
    }

    /// Whether the attempt begins a new key, instead of taking over an unknown one.
    pub fn is_first(&self) -> bool {
        self.attempt == 1
    }

    /// Whether an earlier attempt may have reached the upstream.
    pub fn may_have_run(&self) -> bool {
        self.earlier_cause.is_some()
    }

    pub fn intent(&self, request: &Begin, stamp: Stamp) -> Intent {
        let call_and_lease = request.settles_within.zip(stamp.longest_lease);
        let intent = Intent {
            attempt_id: stamp.attempt_id,
            attempt: self.attempt,
            token: stamp.token,
            may_have_run: self.may_have_run() && request.takeover != Takeover::ALWAYS,
            fingerprint: self.fingerprint.clone(),
            retention: request.retention,
            // The call can begin as late as the end of the lease, so the two durations add up.
            settles_within: call_and_lease.map(|(call, lease)| call + lease),
            origin: request.origin.clone(),
            request: request.client_request.clone(),
            annex: self.annex.as_ref().or(request.annex.as_ref()).cloned(),
            begun_at: stamp.now,
            cause: None,
        };
        // A wrong clock may shorten the time for resends, but must not extend it. So for the first attempt,
        // that time starts by the clock that is furthest behind. A later attempt sets its length to zero if it
        // is over by the clock that is furthest ahead, so that a gateway with a slower clock doesn't resend
        // either.
        intent.with_limited_mark(|mark| {
            if self.attempt == 1 {
                mark.since = mark.since.min(stamp.earliest);
            } else if stamp.now >= mark.end() {
                mark.length = Duration::ZERO;
            }
        })
    }
}
