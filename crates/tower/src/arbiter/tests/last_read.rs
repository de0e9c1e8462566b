//! An aborted call may still read for a moment, but only a response changes how it ends.

use super::{
    tampered::{broken, paid},
    *,
};
use crate::arbiter::Unanswered;

/// The gateway stops during a call, which ends as `ends` says `after` that.
async fn stopped(after: Duration, ends: fn(u32) -> Execution<u32>) -> Verdict<u32> {
    let world = World::new();
    let arbiter = world.arbiter.clone();
    let execute = move |attempt: Attempt| async move {
        assert!(attempt.gate.may_write());
        attempt.gate.open().unwrap();
        arbiter.abort();
        sleep(after).await;
        ends(1)
    };
    world.arbiter.judge(world.call("k", "a"), execute).await
}

#[tokio::test(start_paused = true)]
async fn a_stop_keeps_a_response_that_has_arrived_but_waits_for_no_other() {
    assert_eq!(answer_of(&stopped(WORK, paid).await), 1);
    let late = stopped(Duration::from_millis(500), paid).await;
    assert_eq!(refusal_of(&late), Unanswered::Stopped.into());
}

/// The call fails because its gate is shut, so the API is not to blame.
#[tokio::test(start_paused = true)]
async fn a_call_that_fails_during_its_last_read_is_reported_as_stopped() {
    assert_eq!(refusal_of(&stopped(WORK, broken).await), Unanswered::Stopped.into());
}
