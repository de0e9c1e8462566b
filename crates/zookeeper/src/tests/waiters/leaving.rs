//! A request that stops waiting says why, and leaves no node that would block the key.

use oncegate_core::domain::AttemptId;
use oncegate_ledger::{
    Begin, Begun, Ledger as _, LedgerError,
    suite::requests::{begin, executing, owner, patient, request},
};
use tokio::time::{Instant, sleep};
use zookeeper_client::Error;

use super::{
    Action, CREATE_INTENT, JOIN, LEAVE, LIST, MAX_WATCHED_BYTES, MOMENT, Scene, THROTTLED, WAITER,
    last_of, soon,
};
use crate::{Ensemble, Settings, memory::traps::Mishap};

/// A request that waits for half a [`MOMENT`].
fn hurried(key: u8) -> Begin {
    Begin { wait_until: Some(Instant::now() + MOMENT / 2), ..request(key) }
}

fn with_one_session(settings: Settings) -> Settings {
    Settings { ensemble: Ensemble { sessions: 1, ..settings.ensemble }, ..settings }
}

#[tokio::test(start_paused = true)]
async fn a_waiter_whose_client_hangs_up_leaves_the_queue() {
    let scene = Scene::start().await;
    let _hold = executing(&scene.holder, request(1)).await;
    let waiting = scene.send(patient(1));
    scene.queue_reaches(1, 2).await;

    drop(waiting);

    scene.queue_reaches(1, 1).await;
}

#[tokio::test(start_paused = true)]
async fn a_waiter_whose_time_is_over_leaves_the_queue_as_soon_as_the_servers_allow_that() {
    let scene = Scene::start().await;
    let _hold = executing(&scene.holder, request(1)).await;
    let refusal = scene.rig.servers.trap_each(WAITER, THROTTLED, last_of(1, &[LEAVE]));

    let begun = soon(scene.send(hurried(1))).await.unwrap();
    sleep(MOMENT).await;

    assert!(matches!(begun, Begun::InProgress), "{begun:?}");
    assert!(refusal.caught() < 100, "the tries have pauses");
    scene.queue_reaches(1, 2).await;
    drop(refusal);
    scene.queue_reaches(1, 1).await;
    // A stop would wait if the tries went on.
    soon(scene.waiter.close()).await;
}

#[tokio::test(start_paused = true)]
async fn a_waiter_stops_deleting_a_node_that_is_gone_although_the_reply_was_lost() {
    let scene = Scene::start().await;
    let _hold = executing(&scene.holder, request(1)).await;
    let loss = scene.rig.servers.trap(WAITER, Mishap::LoseReply, last_of(1, &[LEAVE]));

    soon(scene.send(hurried(1))).await.unwrap();
    sleep(2 * MOMENT).await;

    assert_eq!(loss.caught(), 1);
    let further = scene.rig.servers.trap_each(WAITER, THROTTLED, last_of(1, &[LEAVE]));
    sleep(2 * MOMENT).await;
    assert_eq!(further.caught(), 0);
}

#[tokio::test(start_paused = true)]
async fn a_stop_waits_neither_for_a_waiter_nor_for_a_node_that_ended_with_its_session() {
    let scene = Scene::start().await;
    let _hold = executing(&scene.holder, request(1)).await;
    let refusal = scene.rig.servers.trap_each(WAITER, THROTTLED, last_of(1, &[LEAVE]));
    soon(scene.send(hurried(1))).await.unwrap();
    scene.rig.servers.expire(WAITER);
    sleep(2 * MOMENT).await;
    drop(refusal);
    let waiting = scene.send(patient(1));
    scene.queue_reaches(1, 2).await;

    soon(scene.waiter.close()).await;

    let ended = soon(waiting).await;
    assert!(!matches!(ended, Ok(Begun::Owner(_))), "{ended:?}");
    scene.queue_reaches(1, 1).await;
}

#[tokio::test(start_paused = true)]
async fn a_waiter_without_access_rights_says_so_at_once_and_leaves_the_key_free() {
    let scene = Scene::start().await;
    let forbidden: [&[Action]; 3] = [&[JOIN], &[JOIN, LIST], &[CREATE_INTENT]];
    for (key, actions) in (1..).zip(forbidden) {
        let hold = executing(&scene.holder, request(key)).await;
        let refusal = Mishap::Refuse(Error::NoAuth);
        let _trap = scene.rig.servers.trap_each(WAITER, refusal, last_of(key, actions));
        let waiting = scene.send(patient(key));
        sleep(MOMENT).await;

        hold.release().await.unwrap();

        let error = soon(waiting).await.unwrap_err();
        assert!(matches!(error, LedgerError::Unavailable { .. }), "{actions:?}: {error}");
        assert!(error.to_string().contains("ledger.zookeeper.auth"), "{actions:?}: {error}");
        assert_eq!(owner(begin(&scene.holder, request(key)).await).attempt(), 1);
    }
}

#[tokio::test(start_paused = true)]
async fn a_request_does_not_wait_in_a_session_with_too_many_locks_or_watches() {
    let scene = Scene::start_with(with_one_session).await;
    let _hold = executing(&scene.holder, request(1)).await;
    let session = scene.waiter.core.sessions.any().unwrap();
    for (locks, watched_bytes, has_room) in
        [(7_999, MAX_WATCHED_BYTES - 1024, true), (8_000, 0, false), (0, MAX_WATCHED_BYTES, false)]
    {
        let _locks: Vec<_> = (0..locks).map(|_| session.register(AttemptId::random())).collect();
        let _watches = session.count_watch(&"x".repeat(watched_bytes)).unwrap();

        let begun = soon(scene.send(hurried(1))).await;

        if has_room {
            assert!(matches!(begun, Ok(Begun::InProgress)), "{begun:?}");
        } else {
            assert!(matches!(begun, Err(LedgerError::Overloaded { .. })), "{begun:?}");
        }
        scene.queue_reaches(1, 1).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_waiter_takes_room_for_its_watch_until_it_leaves() {
    let scene = Scene::start_with(with_one_session).await;
    let hold = executing(&scene.holder, request(1)).await;
    let one_watch = hold.place().expect("a lock of an ensemble has a place").path.len();
    let session = scene.waiter.core.sessions.any().unwrap();
    let _watches = session.count_watch(&"x".repeat(MAX_WATCHED_BYTES - one_watch)).unwrap();
    let first = scene.send(patient(1));
    scene.queue_reaches(1, 2).await;

    let second = soon(scene.send(hurried(1))).await;
    drop(first);
    scene.queue_reaches(1, 1).await;
    let third = soon(scene.send(hurried(1))).await;

    assert!(matches!(second, Err(LedgerError::Overloaded { .. })), "{second:?}");
    assert!(matches!(third, Ok(Begun::InProgress)), "{third:?}");
}
