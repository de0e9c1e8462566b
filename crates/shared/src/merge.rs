//! Decides between a lost value of a key and the one that the store has.
//!
//! All values of one history are in one order. So the gateways can write back in any order, and again.

use oncegate_core::domain::{AttemptId, FencingToken, Sighting};
use oncegate_ledger::codec::Stored;

use super::{time::Time, value::Value};

/// What the key should be.
#[derive(Debug)]
pub(super) struct Merged {
    /// `None` if the store is right.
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

/// If the gateway `is_late`, others have served without its writes. Their tokens then say nothing about
/// which attempt came later.
pub(super) fn merge(own: &Value, found: Option<&Value>, is_late: bool, time: &Time) -> Merged {
    let put = |is_own: bool| Merged { value: is_own.then(|| own.clone()), is_conflict: false };
    let Some(found) = found else { return put(!is_late || !own.is_marker()) };
    let (ours, theirs) = (Attempt::of(own), Attempt::of(found));
    if ours.id == theirs.id {
        // Only its holder writes a held intent, and may have named a later session. A later expiry
        // comes from a renewed stamp.
        let is_own = (ours.stage, own.expires_at) > (theirs.stage, found.expires_at)
            || theirs.stage == Stage::Held;
        let winner = numbered(if is_own { own } else { found }, ours.number.max(theirs.number));
        return Merged { value: (winner != *found).then_some(winner), is_conflict: false };
    }
    // A watched request has no token, and never ran twice because of a loss.
    if !is_late || ours.token.get() == 0 {
        return put(ours.token > theirs.token);
    }
    if own.is_expired(time) || found.is_expired(time) {
        return put(!own.is_expired(time));
    }
    let order = |attempt: Attempt| (attempt.stage >= Stage::Response, attempt.token);
    let (winner, loser) = if order(ours) > order(theirs) { (own, theirs) } else { (found, ours) };
    let marked = numbered(winner, loser.number.saturating_add(1));
    Merged { is_conflict: marked != *winner, value: (marked != *found).then_some(marked) }
}

/// Lets the value say that it is at least the attempt with this number, so that earlier ones may have run.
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
                    (false, false) => Stage::Response,
                };
                Self { id: record.attempt_id, number: record.attempt, token: record.token, stage }
            }
        }
    }
}
