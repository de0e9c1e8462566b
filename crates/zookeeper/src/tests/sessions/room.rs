//! A session refuses locks and waits beyond the manual's limits, and takes them again once there is room.

use oncegate_core::domain::{AttemptId, Cause};
use oncegate_ledger::{
    Begin, Begun, LedgerError,
    suite::requests::{answer, begin, completed, executing, owner, request, takeover},
};
use tokio::time::Instant;

use super::{SECOND, TICK, gateway, rig_with, settings};

#[track_caller]
fn assert_overloaded(begun: &Result<Begun, LedgerError>) {
    assert!(matches!(begun, Err(LedgerError::Overloaded { .. })), "{begun:?}");
}

#[tokio::test(start_paused = true)]
async fn a_session_takes_8000_locks_and_then_only_replays_until_one_is_free() {
    let rig = rig_with(TICK);
    let (ledger, session) = gateway(settings(&rig, 0)).await;
    executing(&ledger, request(1)).await.commit(answer("paid")).await.unwrap();
    executing(&ledger, request(2)).await.abandon(Cause::TimedOut).await.unwrap();
    // These stand for running payments, which would take seconds to begin.
    let _running: Vec<_> = (0..7_999).map(|_| session.register(AttemptId::random())).collect();

    let last = owner(begin(&ledger, request(3)).await);

    assert_overloaded(&ledger.begin(request(4)).await);
    assert_overloaded(&ledger.begin(takeover(2, 2)).await);
    completed(begin(&ledger, request(1)).await);
    last.release().await.unwrap();
    owner(begin(&ledger, request(4)).await);
}

#[tokio::test(start_paused = true)]
async fn a_session_waits_for_about_780_keys_and_a_wait_that_has_ended_leaves_room() {
    let rig = rig_with(TICK);
    let (ledger, session) = gateway(settings(&rig, 0)).await;
    let (other, _) = gateway(settings(&rig, 1)).await;
    let hold = executing(&other, request(1)).await;
    let lock = hold.place().unwrap().path;
    let waiting = || Begin { wait_until: Some(Instant::now() + SECOND), ..request(1) };

    // These stand for requests that wait for other keys, whose locks have paths of the same length.
    let mut waits: Vec<_> = (0..1_000).map_while(|_| session.count_watch(&lock).ok()).collect();

    assert!((760..=800).contains(&waits.len()), "{}", waits.len());
    assert_overloaded(&ledger.begin(waiting()).await);
    waits.pop();
    for _ in 0..2 {
        let begun = begin(&ledger, waiting()).await;
        assert!(matches!(begun, Begun::InProgress), "{begun:?}");
    }
}
