//! The laws of the merge, for all pairs and triples of a key's values.

use std::time::Duration;

use oncegate_core::domain::{Annex, AttemptId, Clock, FencingToken, KeyId, Sighting, Timestamp};
use oncegate_ledger::{
    codec::Stored,
    lifecycle::{
        begin::{Opening, Stamp},
        expiry::MAX_DRIFT,
    },
    suite::{
        requests::{answer, request},
        stalls::form,
    },
};

use super::harness::START;
use crate::{
    store::{rows::SessionId, value::Value},
    time::{Reading, Time},
    write_back::merge::merge,
};

const SOON: Timestamp = Timestamp::from_millis(START.as_millis() + 4000);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    Held,
    Unknown,
    Sighted,
    Response,
    Erased,
    Marker,
}

/// A value without its attempt number, which only rises in a merge.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Shape {
    token: u64,
    stage: Stage,
    expires_at: Timestamp,
}

/// All values, and the result of each merge as an index into them.
struct Table {
    shapes: Vec<Shape>,
    /// By our value, and then by the store's.
    merged: Vec<Vec<usize>>,
    /// The result if the store has no value.
    alone: Vec<Option<usize>>,
}

fn shapes() -> Vec<Shape> {
    let hours = Duration::from_hours;
    let (past, soon, late) = (START.before(hours(1)), START.after(hours(1)), START.after(hours(2)));
    let mut shapes = Vec::new();
    for token in 1..=3 {
        shapes.push(Shape { token, stage: Stage::Held, expires_at: late });
        shapes.push(Shape { token, stage: Stage::Marker, expires_at: Timestamp::from_millis(0) });
        for stage in [Stage::Unknown, Stage::Sighted, Stage::Response, Stage::Erased] {
            shapes.extend([past, soon, late].map(|expires_at| Shape { token, stage, expires_at }));
        }
    }
    shapes
}

fn value(Shape { token, stage, expires_at }: Shape, attempt_id: AttemptId) -> Value {
    let (request, token) = (request(1), FencingToken::new(token));
    let stamp = Stamp { attempt_id, token, now: START, earliest: START, longest_lease: None };
    let mut intent = Opening::first(&request).intent(&request, stamp);
    if stage == Stage::Sighted {
        let annex = Annex { sighting: Some(Sighting::Seen), ..Annex::default() };
        intent.annex = annex.shared();
    }
    let stored = match stage {
        Stage::Held | Stage::Unknown | Stage::Sighted => Stored::Intent { intent, ended_at: None },
        Stage::Response | Stage::Marker => {
            Stored::Completed(intent.complete(answer("paid"), START))
        }
        Stage::Erased => Stored::Completed(intent.complete(answer("paid").erased(), START)),
    };
    Value { stored, holder: (stage == Stage::Held).then_some(SessionId(1)), expires_at }
}

fn without_number(mut value: Value) -> Value {
    match &mut value.stored {
        Stored::Intent { intent, .. } => (intent.attempt, intent.may_have_run) = (1, false),
        Stored::Completed(record) => record.attempt = 1,
    }
    value
}

// === impl Table ===

impl Table {
    /// Runs the real merge on each pair. Needs paused time.
    fn new(is_late: bool) -> Self {
        let (shapes, time) = (shapes(), Time::new(Clock::following_tokio(START)));
        let attempts = [(); 4].map(|()| AttemptId::random());
        let attempt = |shape: &Shape| attempts[usize::try_from(shape.token).unwrap()];
        let values: Vec<_> = shapes.iter().map(|shape| value(*shape, attempt(shape))).collect();
        let result = |own: &Value, found: Option<&Value>| {
            let kept =
                merge(&request(1).key, own, found, is_late, &time).value.or_else(|| found.cloned());
            let kept = without_number(kept?);
            Some(values.iter().position(|value| *value == kept).unwrap())
        };
        let row = |own| values.iter().map(|found| result(own, Some(found)).unwrap()).collect();
        let merged = values.iter().map(row).collect();
        Self { shapes, merged, alone: values.iter().map(|own| result(own, None)).collect() }
    }

    /// What a retry finds after these values were written back in this order. An expired value is as good as none.
    fn after(&self, order: &[usize]) -> Option<Shape> {
        let stored = order.iter().fold(None, |found: Option<usize>, &own| match found {
            Some(found) => Some(self.merged[own][found]),
            None => self.alone[own],
        });
        stored.map(|at| self.shapes[at]).filter(|shape| shape.expires_at > START)
    }

    fn pairs(&self) -> impl Iterator<Item = (usize, usize)> {
        let all = 0..self.shapes.len();
        all.clone().flat_map(move |one| all.clone().map(move |other| (one, other)))
    }
}

#[tokio::test(start_paused = true)]
async fn neither_the_order_nor_a_repetition_of_write_backs_changes_the_result() {
    for is_late in [false, true] {
        let table = Table::new(is_late);
        for (a, b) in table.pairs() {
            for c in 0..table.shapes.len() {
                let orders: [&[usize]; 4] = [&[b, a, c], &[a, c, b], &[c, b, a], &[a, b, c, a, b]];
                let (wanted, shapes) =
                    (table.after(&[a, b, c]), [a, b, c].map(|at| table.shapes[at]));
                for order in orders {
                    assert_eq!(table.after(order), wanted, "late: {is_late}, {shapes:?}");
                }
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_late_gateway_frees_no_key_and_undoes_no_erasure() {
    let table = Table::new(true);
    for (own, found) in table.pairs() {
        let before = [own, found].map(|at| table.after(&[at]));
        let after = table.after(&[found, own]);
        assert_eq!(after.is_some(), before.iter().any(Option::is_some), "{before:?}");
        if before.iter().flatten().any(|shape| shape.stage == Stage::Erased) {
            assert_eq!(after.unwrap().stage, Stage::Erased, "{before:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn on_time_a_release_frees_its_own_attempt_and_no_later_one() {
    let table = Table::new(false);
    for (own, found) in table.pairs().filter(|(own, _)| table.shapes[*own].stage == Stage::Marker) {
        let is_later = table.shapes[found].token > table.shapes[own].token;
        assert_eq!(table.after(&[found, own]), table.after(&[found]).filter(|_| is_later));
    }
}

/// Returns a value that expires in four seconds, and one of another attempt that has the lower token and is
/// stamped with `time`.
fn rivals(earlier: Stage, next: Stage, time: Timestamp) -> (Value, Value) {
    let earlier = Shape { token: 2, stage: earlier, expires_at: SOON };
    let next = Shape { token: 1, stage: next, expires_at: START.after(Duration::from_hours(1)) };
    let mut next = value(next, AttemptId::random());
    match &mut next.stored {
        Stored::Intent { intent, .. } => intent.begun_at = time,
        Stored::Completed(record) => record.completed_at = time,
    }
    (value(earlier, AttemptId::random()), next)
}

/// Merges while the clocks differ, so that the gateway takes no value for expired. Needs paused time.
fn kept_by_late_merge(key: &KeyId, own: &Value, found: &Value) -> Value {
    let clock = Clock::following_tokio(START);
    let time = Time::new(clock.clone());
    time.compare(&[Reading { shown: START.after(2 * MAX_DRIFT), at: clock.boot() }]);
    without_number(merge(key, own, Some(found), true, &time).value.unwrap())
}

#[tokio::test(start_paused = true)]
async fn a_stamp_from_the_future_costs_no_response() {
    let time = Time::new(Clock::following_tokio(START));
    for key in [form().key, request(1).key] {
        let (response, next) = rivals(Stage::Response, Stage::Unknown, SOON);
        for (own, found) in [(&response, &next), (&next, &response)] {
            let kept = merge(&key, own, Some(found), true, &time).value.unwrap();
            assert_eq!(without_number(kept), response);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_late_value_never_replaces_an_attempt_that_came_after_its_expiry() {
    for key in [form().key, request(1).key] {
        for earlier in [Stage::Unknown, Stage::Response, Stage::Erased] {
            for next in [Stage::Held, Stage::Unknown, Stage::Response] {
                let (own, found) = rivals(earlier, next, SOON);
                assert_eq!(kept_by_late_merge(&key, &own, &found), found, "{earlier:?}, {next:?}");
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_response_wins_against_an_attempt_that_began_before_its_expiry() {
    for key in [form().key, request(1).key] {
        for stage in [Stage::Held, Stage::Unknown] {
            let (response, next) = rivals(Stage::Response, stage, START);
            assert_eq!(kept_by_late_merge(&key, &response, &next), response);
            assert_eq!(kept_by_late_merge(&key, &next, &response), response);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_late_attempt_replaces_an_unknown_outcome_that_had_expired_before_it() {
    for key in [form().key, request(1).key] {
        let (found, own) = rivals(Stage::Unknown, Stage::Unknown, SOON);
        assert_eq!(kept_by_late_merge(&key, &own, &found), own);
    }
}

/// The late gateway's clock may be ahead.
#[tokio::test(start_paused = true)]
async fn a_late_attempt_that_looks_newer_replaces_a_stored_response_only_without_a_key() {
    for stage in [Stage::Held, Stage::Unknown] {
        let (found, own) = rivals(Stage::Response, stage, SOON);
        assert_eq!(kept_by_late_merge(&form().key, &own, &found), own);

        // With a key, the response stays, and blocks the key for as long as the attempt would have.
        let mut wanted = Value { expires_at: own.expires_at, ..found.clone() };
        let Stored::Completed(record) = &mut wanted.stored else { unreachable!() };
        record.expires_at = own.expires_at;
        assert_eq!(kept_by_late_merge(&request(1).key, &own, &found), wanted);
    }
}
