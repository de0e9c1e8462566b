//! Decides whether an operator or the probe may change a key.

use std::time::Duration;

use oncegate_core::domain::{Annex, FencingToken, Intent, Record, Sighting, is_releasable_failure};

use super::state::{State, Unknown};
use crate::{DecideError, EraseError};

/// Fails unless the key is unknown. `looked_at` is the token of the attempt that the operator or the probe
/// has examined. The key must still have that attempt, so `None` always fails.
pub fn decidable(state: State, looked_at: Option<FencingToken>) -> Result<Unknown, DecideError> {
    let (token, result) = match state {
        State::Absent => return Err(DecideError::Absent),
        State::InProgress(intent) => (intent.token, Err(DecideError::InProgress)),
        State::Completed(record) => (record.token, Err(DecideError::Completed)),
        State::Unknown(unknown) => (unknown.intent.token, Ok(unknown)),
    };
    DecideError::unless_same(looked_at, token)?;
    result
}

/// Returns the record of a completed key with its response erased. Fails for a key in any other state.
pub fn erasable(state: State) -> Result<Record, EraseError> {
    match state {
        State::Absent => Err(DecideError::Absent.into()),
        State::InProgress(_) | State::Unknown(_) => Err(EraseError::NotCompleted),
        State::Completed(record) => Ok(record.erased()),
    }
}

/// Fails unless an operator may release this completed key, so that its request can run again. The attempt with
/// the token `looked_at` must have completed it, and the response must be a 5xx, or the 4xx of a first attempt.
/// The 4xx of a later attempt is not enough, because an earlier attempt may have run. If `is_event` says that
/// the key belongs to a webhook or an order, any response may be released.
pub fn ensure_repeatable(
    state: State,
    looked_at: FencingToken,
    is_event: bool,
) -> Result<(), EraseError> {
    let record = match state {
        State::Absent => return Err(DecideError::Absent.into()),
        State::InProgress(_) | State::Unknown(_) => return Err(EraseError::NotCompleted),
        State::Completed(record) => record,
    };
    DecideError::unless_same(Some(looked_at), record.token)?;
    if is_event || is_releasable_failure(record.response.status, record.attempt) {
        Ok(())
    } else {
        Err(DecideError::Completed.into())
    }
}

/// Marks in an intent that the API has shown the probe an operation for its key. The probe never frees such a
/// key.
pub fn sighted(intent: Intent) -> Intent {
    let annex = Annex { sighting: Some(Sighting::Seen), ..intent.annex().clone() };
    Intent { annex: annex.shared(), ..intent }
}

/// Fails unless the probe may free this key, which has been unknown for at least `age`. The key's call must be
/// over, its intent must record that the probe has never seen an operation for it, and `age` must have reached
/// `release_after`.
pub fn ensure_unseen(
    unknown: &Unknown,
    age: Duration,
    release_after: Duration,
) -> Result<(), DecideError> {
    ensure_releasable(unknown, age)?;
    if !matches!(unknown.intent.annex().sighting, Some(Sighting::Unseen(_))) {
        return Err(DecideError::KeyChanged { now: unknown.intent.token });
    }
    match release_after.saturating_sub(age) {
        Duration::ZERO => Ok(()),
        left => Err(DecideError::CallOpen { left }),
    }
}

/// Fails while the call may go on without its lock. The intent was written at least `age` ago.
pub fn ensure_releasable(unknown: &Unknown, age: Duration) -> Result<(), DecideError> {
    let left = unknown.call_left(age);
    if left.is_zero() {
        return Ok(());
    }
    Err(DecideError::CallOpen { left: Duration::from_secs(left.as_secs() + 1) })
}

/// Fails unless an operator may take the lock away from its holder by force. That is refused while the holder
/// may still be calling the upstream. The holder's lock and intent are at least `age` old.
pub fn ensure_forceable(
    age: Duration,
    longest_call: Duration,
    session_timeout: Duration,
) -> Result<(), DecideError> {
    let min_age = longest_call + session_timeout;
    if age >= min_age {
        return Ok(());
    }
    Err(DecideError::NotForced {
        reason: format!(
            "its call may have begun {age:?} ago; the holder may be working until {min_age:?} \
             have passed (request_timeout and the session timeout)"
        ),
    })
}
