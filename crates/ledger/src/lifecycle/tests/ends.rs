//! An attempt that can no longer write its end learns its result from what the key has.

use oncegate_core::domain::{Cause, Intent};

use super::{Key, Request};
use crate::{End, EndError, Ended, codec::Stored, lifecycle::end::Ending, suite::requests::answer};

const LOST: &str = "lock lost";

fn name(found: &Result<Ended, EndError>) -> &'static str {
    match found {
        Ok(Ended::Completed(_)) => "completed",
        Ok(Ended::Decided(_)) => "decided",
        Ok(Ended::Released) => "released",
        Ok(Ended::Unknown) => "unknown",
        Err(EndError::LockLost) => LOST,
        Err(EndError::NotStored { .. }) => "not stored",
    }
}

#[test]
fn an_end_counts_as_done_only_if_the_key_shows_it() {
    let key = Key::after(&[Request]);
    let (ours, now) = (key.intent(), key.now());
    let first = Key::after(&[Request]).intent();
    let second = Intent { attempt: 2, ..first.clone() };
    let held = |intent: &Intent| Some(Stored::Intent { intent: intent.clone(), ended_at: None });
    let ended =
        |intent: &Intent| Some(Stored::Intent { intent: intent.clone(), ended_at: Some(now) });
    let completed =
        |intent: &Intent, body| Some(Stored::Completed(intent.clone().complete(answer(body), now)));

    // The results are those of a commit, an abandonment and a release.
    for (what, stored, expected) in [
        ("nothing", None, [LOST, LOST, "released"]),
        ("our intent", held(&ours), [LOST, LOST, LOST]),
        ("our unknown outcome", ended(&ours), [LOST, "unknown", LOST]),
        ("our response", completed(&ours, "receipt"), ["completed", "decided", "decided"]),
        ("an operator's response", completed(&ours, "stated"), ["decided", "decided", "decided"]),
        ("a new first attempt", held(&first), [LOST, LOST, "released"]),
        ("its unknown outcome", ended(&first), [LOST, LOST, "released"]),
        ("its response", completed(&first, "receipt"), [LOST, LOST, "released"]),
        ("a takeover", held(&second), [LOST, LOST, LOST]),
        ("a takeover's unknown outcome", ended(&second), [LOST, LOST, LOST]),
        ("a takeover's response", completed(&second, "receipt"), [LOST, LOST, LOST]),
    ] {
        let ends = [End::Commit(answer("receipt")), End::Abandon(Cause::TimedOut), End::Release];
        let found = ends.map(|end| {
            name(&Ending::of(end, ours.clone(), None, now).found(ours.attempt_id, stored.clone()))
        });
        assert_eq!(found, expected, "{what}");
    }
}
