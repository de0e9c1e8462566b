//! A request without a key is judged by its arrival, however long it waits.

use std::{sync::Arc, time::Duration};

use tokio::time::{Instant, sleep};

use super::{World, answer_of, answered, refusal_of};
use crate::arbiter::{KeyedCall, Refusal};

#[tokio::test(start_paused = true)]
async fn a_click_that_has_waited_for_longer_than_the_window_gets_the_response() {
    let mut world = World::new();
    world.policy.retention.completed = Duration::from_secs(10);
    world.request("form").await;
    let click = KeyedCall { arrived_at: Some(Instant::now()), ..world.call("k", "form") };
    sleep(Duration::from_secs(14)).await;

    let pay = |_| async { answered(2, 201) };
    let verdict = world.arbiter.judge_or_return(&Arc::new(click), pay).await.verdict;

    assert_eq!(answer_of(&verdict), 1);
}

#[tokio::test(start_paused = true)]
async fn a_click_that_has_waited_until_a_response_can_be_swept_does_not_run() {
    let mut world = World::new();
    world.wait = Some(Duration::from_hours(1));
    let click = KeyedCall { arrived_at: Some(Instant::now()), ..world.call("k", "form") };
    sleep(Duration::from_mins(6)).await;

    let pay = |_| async { answered(7, 201) };
    let verdict = world.arbiter.judge_or_return(&Arc::new(click), pay).await.verdict;

    assert_eq!(refusal_of(&verdict), Refusal::InProgress);
    assert_eq!(answer_of(&world.request("form").await), 1);
}
