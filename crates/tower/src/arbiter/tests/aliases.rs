//! An alias stops the other spellings for as long as its key exists.

use super::*;
use crate::arbiter::Granted;

/// Sends another spelling of the request `a` with the key `k`, and loses its response.
pub(super) async fn lose_other_spelling(world: &World) {
    let mut call = world.call("other", "a");
    call.set_alias(world.call("k", "a"));
    let executions = Arc::clone(&world.executions);
    let execute = move |granted: Granted| async move {
        granted.attempt.gate.pass();
        executions.fetch_add(1, Ordering::SeqCst);
        Execution::<u32>::Interrupted
    };
    drop(world.arbiter.judge_or_return(&Arc::new(call), execute).await);
}

#[tokio::test(start_paused = true)]
async fn resends_never_outlive_the_alias() {
    let mut world = World::new();
    world.policy.takeover = Takeover::UpTo(3);
    for _ in 0..2 {
        lose_other_spelling(&world).await;
        // Two thirds of the retention.
        sleep(Duration::from_mins(40)).await;
    }
    let verdict = world.request("a").await;
    assert_eq!((world.executions(), refusal_of(&verdict)), (2, Refusal::OutcomeUnknown));
}
