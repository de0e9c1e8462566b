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
//! then don't show the order, and the key may have run twice already. **A late gateway frees no key:** a value
//! that has not expired wins over one that has, also within one attempt, and a marker is always expired.
//! Otherwise an erased response wins, then a response, and then the higher token. The winner gets a higher
//! attempt number than a loser of another attempt, and a winning intent whose number is raised records that an
//! earlier attempt may have run. Its holder then never frees the key.
//!
//! `tests/merge.rs` checks these laws for all pairs and triples of values. One case is outside that order: see
//! [`has_followed`].

use oncegate_core::domain::{AttemptId, FencingToken, KeyId, Sighting};
use oncegate_ledger::codec::Stored;

use crate::{store::value::Value, time::Time};

/// The result of a merge.
#[derive(Debug)]
pub(crate) struct Merged {
    /// The value to write. `None` if the store's value should stay.
    pub(crate) value: Option<Value>,
    /// Whether two attempts may have run that knew nothing of each other.
    pub(crate) is_conflict: bool,
}

/// How far one attempt has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Stage {
    Held,
    Unknown,
    Sighted,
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

/// Merges the gateway's `own` lost value with the one `found` in the store. If the gateway `is_late`, others
/// have served without its writes. Their tokens then say nothing about which attempt came later.
pub(crate) fn merge(
    key: &KeyId,
    own: &Value,
    found: Option<&Value>,
    is_late: bool,
    time: &Time,
) -> Merged {
    let put = |is_own: bool| Merged { value: is_own.then(|| own.clone()), is_conflict: false };
    // After a second failover, an expired value could beat a live one that is written back on time.
    let Some(found) = found else { return put(!is_late || !own.is_expired(time)) };
    if is_late && (own.is_expired(time) || found.is_expired(time)) {
        return put(!own.is_expired(time));
    }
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
    let order = |attempt: Attempt| {
        (attempt.stage == Stage::Erased, attempt.stage == Stage::Response, attempt.token)
    };
    // A clock that is ahead makes our attempt look newer. That must not remove the stored response of a keyed
    // payment. Without a key, a response expires within an hour anyway.
    let is_protected = !key.is_keyless() && matches!(found.stored, Stored::Completed(_));
    let is_own = if has_followed(found, own, time) {
        false
    } else if has_followed(own, found, time) && !is_protected {
        true
    } else {
        order(ours) > order(theirs)
    };
    let (winner, loser) = if is_own { (own, theirs) } else { (found, ours) };
    let mut marked = numbered(winner, loser.number.saturating_add(1));
    // The stored response may really have expired. It must then block the key in the place of our attempt.
    if let Stored::Completed(record) = &mut marked.stored
        && !is_own
        && has_followed(own, found, time)
    {
        (record.expires_at, marked.expires_at) = (own.expires_at, own.expires_at);
    }
    Merged { is_conflict: marked != *winner, value: (marked != *found).then_some(marked) }
}

/// Whether `next` was stamped after `earlier` had expired. While the clocks differ, a gateway sees that
/// expiry late. The expired value could then take the other's place, and soon leave the key free.
fn has_followed(next: &Value, earlier: &Value, time: &Time) -> bool {
    let stamp = match &next.stored {
        Stored::Intent { intent, .. } => intent.begun_at,
        Stored::Completed(record) => record.completed_at,
    };
    // A stamp that no clock has reached yet comes from one that was ahead.
    stamp.min(time.latest()) >= earlier.expires_at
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
                let stage = match (value.holder, &intent.annex().sighting) {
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
                    (false, false) => Stage::Response,
                };
                Self { id: record.attempt_id, number: record.attempt, token: record.token, stage }
            }
        }
    }
}
