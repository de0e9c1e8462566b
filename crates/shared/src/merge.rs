//! Decides between the value of a key that a failover has lost and the value that the store has now.
//!
//! **Invariant:** a write-back never replaces a value with an earlier one. So the gateways can write back
//! their journals in any order, and repeat that after an interruption.
//!
//! This holds because the values of a key have one order. Of two attempts, the one with the higher fencing
//! token is later. Within one attempt, the higher [`Stage`] is later. A release takes part as a *marker*, a
//! record that has the attempt's token and has already expired. If the last writer won instead, one gateway's
//! old release could remove the response of another gateway's later attempt, and a retry would run again.
//!
//! The exception is a *late* gateway, which writes back after others have served without its writes. Tokens
//! then don't show the order, and the key may have run twice already. A value that has not expired wins over
//! one that has. A marker is always expired, so a release undoes only its own attempt. Otherwise a response
//! wins over an intent, and then the higher token wins. If neither has expired, the winner gets a higher
//! attempt number than the loser, and a winning intent whose number is raised records that an earlier attempt
//! may have run. Its holder then never frees the key.

use std::time::Duration;

use oncegate_core::domain::{AttemptId, FencingToken, KeyId, Sighting, Timestamp};
use oncegate_ledger::{
    codec::Stored,
    lifecycle::late::{self, Term},
};

use super::{time::Time, value::Value};

/// The result of a merge.
#[derive(Debug)]
pub(super) struct Merged {
    /// The value to write. `None` if the store's value should stay.
    pub(super) value: Option<Value>,
    /// Whether two attempts may have run that knew nothing of each other.
    pub(super) is_conflict: bool,
}

/// How far one attempt has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Stage {
    Held,
    Unknown,
    Sighted,
    /// The old server may have had an operator's decision instead of this response.
    Provisional,
    Response,
    Erased,
    Released,
}

#[derive(Clone, Copy, Debug)]
struct Attempt {
    id: AttemptId,
    number: u32,
    token: FencingToken,
    stage: Stage,
}

/// A response in doubt with more time left keeps its stamp, so that its replays name the same expiry as before.
const AMPLE_TIME: Duration = Duration::from_hours(1);

/// Merges the gateway's `own` lost value with the one `found` in the store. If the gateway `is_late`, others
/// have served without its writes. Their tokens then say nothing about which attempt came later.
pub(super) fn merge(own: &Value, found: Option<&Value>, is_late: bool, time: &Time) -> Merged {
    let put = |is_own: bool| Merged { value: is_own.then(|| own.clone()), is_conflict: false };
    let Some(found) = found else { return put(!is_late || !own.is_marker()) };
    let (ours, theirs) = (Attempt::of(own), Attempt::of(found));
    if ours.id == theirs.id {
        // Both values are from one attempt, so the higher stage wins. In the same stage, the later expiry
        // wins, because it comes from a renewal or a decision. If the store has a held intent, our value always
        // wins. Only the attempt's own gateway writes a held intent, so our value is at least as new, and it
        // may name a later session as the holder.
        let is_own = (ours.stage, own.expires_at) > (theirs.stage, found.expires_at)
            || theirs.stage == Stage::Held;
        let winner = numbered(if is_own { own } else { found }, ours.number.max(theirs.number));
        return Merged { value: (winner != *found).then_some(winner), is_conflict: false };
    }
    // The token 0 marks a record of shadow mode. That mode refuses no request, so losing its record can't
    // have made a request run twice. Such a record is therefore no conflict, even for a late gateway.
    if !is_late || ours.token.get() == 0 {
        return put(ours.token > theirs.token);
    }
    if own.is_expired(time) || found.is_expired(time) {
        return put(!own.is_expired(time));
    }
    let order = |attempt: Attempt| (attempt.stage >= Stage::Provisional, attempt.token);
    let (winner, loser) = if order(ours) > order(theirs) { (own, theirs) } else { (found, ours) };
    let marked = numbered(winner, loser.number.saturating_add(1));
    Merged { is_conflict: marked != *winner, value: (marked != *found).then_some(marked) }
}

/// Returns the provisional value of a response in doubt, or `None` if the value that was `found` should stay.
/// `session/doubt.rs` gives the reasons.
pub(super) fn provisional(key: &KeyId, own: Value, found: Value, now: Timestamp) -> Option<Value> {
    if !ends(&own, &found) {
        return None;
    }
    let is_short = |value: &Value| value.expires_at <= now.after(AMPLE_TIME);
    let (mut value, at_least) = match &found.stored {
        Stored::Intent { intent, .. } if key.is_keyless() => {
            (own, Some(late::kept_if_refused(key, intent)))
        }
        Stored::Intent { intent, .. } => (own, intent.retention.unknown),
        stored if is_short(&found) && Term::of(stored)?.is_late(now) => {
            (found, Some(Duration::ZERO))
        }
        Stored::Completed(_) => return None,
    };
    if is_short(&value) {
        // No response is kept for ever, so an intent that would be has to stay.
        late::renew(&mut value.stored, now, at_least?);
    }
    Some(Value { is_provisional: true, ..value })
}

/// Whether `found` is the held intent that this response ends, or a provisional row in that intent's place.
pub(super) fn ends(response: &Value, found: &Value) -> bool {
    let (ours, theirs) = (Attempt::of(response), Attempt::of(found));
    (ours.id, ours.number) == (theirs.id, theirs.number)
        && matches!(theirs.stage, Stage::Held | Stage::Provisional)
}

/// Raises the value's attempt number to at least `number`. If that changes an intent, it also records that an
/// earlier attempt may have run.
fn numbered(value: &Value, number: u32) -> Value {
    let mut value = value.clone();
    match &mut value.stored {
        Stored::Intent { intent, .. } if intent.attempt < number => {
            (intent.attempt, intent.may_have_run) = (number, true);
        }
        Stored::Intent { .. } => {}
        Stored::Completed(record) => record.attempt = record.attempt.max(number),
    }
    value
}

// === impl Attempt ===

impl Attempt {
    fn of(value: &Value) -> Self {
        match &value.stored {
            Stored::Intent { intent, .. } => {
                let stage = match (value.holder, intent.annex().sighting) {
                    (Some(_), _) => Stage::Held,
                    (None, Some(Sighting::Seen)) => Stage::Sighted,
                    (None, _) => Stage::Unknown,
                };
                Self { id: intent.attempt_id, number: intent.attempt, token: intent.token, stage }
            }
            Stored::Completed(record) => {
                let stage = match (value.is_marker(), record.response.is_erased()) {
                    (true, _) => Stage::Released,
                    (false, true) => Stage::Erased,
                    (false, false) if value.is_provisional => Stage::Provisional,
                    (false, false) => Stage::Response,
                };
                Self { id: record.attempt_id, number: record.attempt, token: record.token, stage }
            }
        }
    }
}
