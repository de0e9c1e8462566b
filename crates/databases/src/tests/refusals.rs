//! A store that refuses each write for an hour gets few requests, and the gateway starts no more tasks.

use oncegate_core::domain::Cause;
use oncegate_ledger::{
    KeyState, Operator,
    suite::requests::{answer, executing, request},
};
use tokio::{join, runtime::Handle, time::sleep};

use super::harness::{SECOND, World};

/// Each session looks for a server that takes writes, with or without keys. So an idle gateway is the measure.
#[tokio::test(start_paused = true)]
#[ignore = "is slow: run tests/run.sh"]
async fn an_hour_of_refused_writes_costs_at_most_a_request_a_second_for_each_key() {
    let world = World::new().await;
    let start = || world.gateway_with(|settings, _| settings.options.sessions = 1);
    let (gateway, idle) = join!(start(), start());
    let hold = async |key| executing(&gateway.ledger, request(key)).await;
    let (answered, unanswered, released) = join!(hold(1), hold(2), hold(3));
    for link in [&gateway.link, &idle.link] {
        let mut plan = link.plan();
        (plan.refuses_writes, plan.calls) = (true, 0);
    }
    let ends: [_; 3] = join!(
        answered.commit(answer("paid")),
        unanswered.abandon(Cause::TimedOut),
        released.release(),
    )
    .into();
    assert!(ends.iter().all(Result::is_err));
    let tasks = Handle::current().metrics().num_alive_tasks();

    sleep(3600 * SECOND).await;

    let (calls, idle_calls) = (gateway.link.plan().calls, idle.link.plan().calls);
    assert!(calls <= idle_calls + 3600, "{calls} calls, and {idle_calls} without keys");
    assert!(Handle::current().metrics().num_alive_tasks() <= tasks);
    for link in [&gateway.link, &idle.link] {
        link.plan().refuses_writes = false;
    }
    sleep(2 * SECOND).await;
    for (key, state) in [(1, Some(KeyState::Completed)), (2, Some(KeyState::Unknown)), (3, None)] {
        let entry = gateway.shared.show(request(key).key).await.unwrap();
        assert_eq!(entry.map(|entry| entry.state), state);
    }
}
