//! A request that waits for another one in this process gets what the ledger would have told it.

use oncegate_ledger::Operator;
use tokio::task::JoinSet;

use super::{
    tampered::{Quirks, broken, gateway, keyed, paid, send},
    *,
};

const DELAY: Duration = Duration::from_secs(1);

/// A gateway whose ledger replies late, after the request with the key `k` has ended as `ends` says.
async fn slow_gateway_after(ends: fn(u32) -> Execution<u32>) -> World {
    let world = World::new();
    send(&world, keyed(&world, "k"), ends).await;
    gateway(&world, Quirks { reply_delay: DELAY, ..Quirks::default() })
}

#[tokio::test(start_paused = true)]
async fn a_retry_after_a_release_runs_although_an_earlier_one_has_found_the_key_unknown() {
    let world = slow_gateway_after(broken).await;
    let retry = || send(&world, keyed(&world, "k"), paid);
    let release_and_retry = async {
        sleep(DELAY / 2).await;
        let entry = world.ledger.show(keyed(&world, "k").key).await.unwrap().unwrap();
        world.ledger.release(entry.key, entry.token).await.unwrap();
        retry().await
    };

    let (earlier, later) = tokio::join!(retry(), release_and_retry);

    assert_eq!(refusal_of(&earlier), Refusal::OutcomeUnknown);
    assert_eq!(answer_of(&later), 2);
}

/// If each asked the ledger in turn, the wait of the last ones would end with `in-progress`.
#[tokio::test(start_paused = true)]
async fn many_retries_at_once_all_learn_that_the_outcome_is_unknown() {
    let world = slow_gateway_after(broken).await;

    let mut retries = JoinSet::new();
    for _ in 0..20 {
        let world = world.clone();
        retries.spawn(async move { send(&world, keyed(&world, "k"), paid).await });
    }

    for verdict in retries.join_all().await {
        assert_eq!(refusal_of(&verdict), Refusal::OutcomeUnknown);
    }
}

#[tokio::test(start_paused = true)]
async fn retries_that_may_not_wait_all_get_the_stored_response() {
    let mut world = slow_gateway_after(paid).await;
    world.wait = None;
    let retry = || send(&world, keyed(&world, "k"), paid);

    let (first, second) = tokio::join!(retry(), retry());

    assert_eq!([answer_of(&first), answer_of(&second), world.executions()], [1; 3]);
}

#[tokio::test(start_paused = true)]
async fn a_retry_waits_its_own_time_although_an_earlier_one_gives_up() {
    let world = World::new();
    let slow_call = async |attempt: Attempt| {
        attempt.gate.open().unwrap();
        sleep(WAIT + 3 * DELAY).await;
        paid(7)
    };
    let other = gateway(&world, Quirks::default());
    let retry_after = async |pause| {
        sleep(pause).await;
        send(&other, keyed(&other, "k"), paid).await
    };

    let (_, earlier, later) = tokio::join!(
        world.arbiter.judge(world.call("k", "a"), slow_call),
        retry_after(DELAY),
        retry_after(WAIT / 2),
    );

    assert_eq!(refusal_of(&earlier), Refusal::InProgress);
    assert_eq!(answer_of(&later), 7);
}
