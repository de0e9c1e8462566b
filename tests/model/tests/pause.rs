//! A call that outlives its lease overlaps no other attempt, and each rule for that is needed.

#[expect(dead_code, reason = "this model has no known limit")]
mod support;

use oncegate_model::{
    pause::{Mistake::*, Setup},
    shared::Harm::*,
};
use support::holds_without;

#[test]
fn a_paused_call_keeps_its_response_until_its_session_is_lost() {
    holds_without(
        &[
            (AbortsAtLapse, AnswerIsLost),
            (DropsLateAnswer, AnswerIsLost),
            (AnswersBeforeCommit, AnswerChanges),
            (IgnoresExpiry, ClientWaits),
            (NeverGivesUp, ClientWaits),
            (SendsWhilePaused, LeaseOutlivesSession),
        ],
        Setup { outages: 2, ..Setup::default() },
    );
}

#[test]
fn no_other_attempt_begins_while_a_call_without_its_lock_can_be_open() {
    holds_without(
        &[
            (RetryIgnoresLatestEnd, AttemptsOverlap),
            (ReleaseIgnoresLatestEnd, AttemptsOverlap),
            (ExpiryIgnoresLatestEnd, AttemptsOverlap),
            (CountsFromFirstByte, AttemptsOverlap),
        ],
        Setup { outages: 2, freezes: 2, is_unlimited: false },
    );
}

#[test]
fn a_call_without_a_time_limit_needs_a_lease_after_its_latest_end() {
    holds_without(
        &[(CallOutlivesLatestEnd, AttemptsOverlap), (TrustsTimers, AttemptsOverlap)],
        Setup { outages: 2, freezes: 2, is_unlimited: true },
    );
}

#[test]
fn only_an_acknowledged_write_ends_a_pause() {
    let setup = Setup { outages: 1, freezes: 0, is_unlimited: true };
    holds_without(&[(ResumesOnConnection, AttemptsOverlap)], setup);
}
