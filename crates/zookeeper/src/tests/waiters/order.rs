//! Who gets a key's lock, and who lets others go first.

use std::{
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use oncegate_core::domain::Cause;
use oncegate_ledger::{
    Begin, Begun, LedgerError, Takeover,
    suite::requests::{answer, completed, executing, owner, patient, request, takeover, unknown},
};
use tokio::time::{sleep, timeout};

use super::{
    CREATE_INTENT, HOLDER, JOIN, LIST, MAX_WATCHED_BYTES, MOMENT, Scene, THROTTLED, WAITER,
    last_of, soon,
};
use crate::{
    attempt::lock::SWEEPER,
    memory::{Fault, traps::Mishap},
    session::Session,
};

/// Ends the holder's sessions, and runs `comeback`. The waiter sees its queue again only when the holder's
/// new node is behind its own.
async fn holder_queues_again(scene: &Scene, key: u8, comeback: impl Future<Output = ()>) {
    scene.queue_reaches(key, 2).await;
    let blind = scene.rig.servers.trap_each(WAITER, THROTTLED, last_of(key, &[LIST]));
    scene.rig.servers.expire(HOLDER);
    scene.queue_reaches(key, 1).await;
    tokio::join!(comeback, async {
        sleep(MOMENT).await;
        scene.queue_reaches(key, 2).await;
        drop(blind);
    });
}

#[tokio::test(start_paused = true)]
async fn a_waiter_lets_a_holder_that_lost_its_session_store_its_response_first() {
    let scene = Scene::start().await;
    for (key, takeover) in [(1, Takeover::Never), (2, Takeover::UpTo(2))] {
        let hold = executing(&scene.holder, request(key)).await;
        let waiting = scene.send(Begin { takeover, ..patient(key) });

        let commit = async { drop(hold.commit(answer("paid")).await) };
        holder_queues_again(&scene, key, commit).await;

        assert_eq!(completed(soon(waiting).await.unwrap()).response, answer("paid"));
    }
}

#[tokio::test(start_paused = true)]
async fn a_waiter_lets_a_holder_that_lost_its_session_free_its_unsent_key_first() {
    let scene = Scene::start().await;
    let hold = owner(scene.holder.begin(request(1)).await.unwrap());
    let waiting = scene.send(patient(1));

    holder_queues_again(&scene, 1, async { drop(hold.release().await) }).await;

    assert_eq!(owner(soon(waiting).await.unwrap()).attempt(), 1);
}

/// If the first gave up its place, both requests of a double click could be told that the key is in progress.
#[tokio::test(start_paused = true)]
async fn a_resend_lets_nobody_go_first_if_the_earlier_attempt_has_ended() {
    let scene = Scene::start().await;
    executing(&scene.holder, request(1)).await.abandon(Cause::TimedOut).await.unwrap();
    let list = scene.rig.servers.trap(WAITER, Mishap::HoldRequest, last_of(1, &[JOIN, LIST]));
    let resend = scene.send(takeover(1, 2));
    soon(list.sprung()).await;

    scene.stranger_joins(1, b"a payment").await;
    drop(list);

    assert_eq!(owner(soon(resend).await.unwrap()).attempt(), 2);
}

#[tokio::test(start_paused = true)]
async fn a_holder_that_queues_again_stores_its_response_although_it_can_watch_no_node() {
    let scene = Scene::start().await;
    let hold = owner(scene.send(request(1)).await.unwrap());
    hold.gate().open().unwrap();
    let ahead = scene.stranger_joins(1, b"a payment").await;
    let sessions = &scene.waiter.core.sessions;
    let fill = |session| Session::count_watch(session, &"x".repeat(MAX_WATCHED_BYTES)).unwrap();
    let all = sessions.all();
    let _watches: Vec<_> = all.iter().map(fill).collect();
    drop(sessions.usable(&request(1).key).unwrap().client.close());
    let (mut is_list, lists) = (last_of(1, &[LIST]), Arc::new(AtomicUsize::new(0)));
    let counted = Arc::clone(&lists);
    let _counter = scene.rig.servers.trap_each(WAITER, THROTTLED, move |request| {
        counted.fetch_add(usize::from(is_list(request)), Ordering::Relaxed);
        false
    });

    let (ended, ()) = tokio::join!(hold.commit(answer("paid")), async {
        sleep(MOMENT).await;
        scene.stranger.delete(&ahead).await.unwrap();
    });

    ended.unwrap();
    assert!(lists.load(Ordering::Relaxed) < 50, "reads without pauses would flood the servers");
    assert_eq!(completed(scene.send(request(1)).await.unwrap()).response, answer("paid"));
}

#[tokio::test(start_paused = true)]
async fn all_waiters_soon_learn_that_the_outcome_of_a_dead_holder_is_unknown() {
    let scene = Scene::start().await;
    let _hold = executing(&scene.holder, request(1)).await;
    let waiters = [(); 3].map(|()| scene.send(patient(1)));
    scene.queue_reaches(1, 4).await;

    scene.rig.servers.cause(Fault::CutOff { host: HOLDER });
    scene.rig.servers.expire(HOLDER);

    for waiting in waiters {
        unknown(soon(waiting).await.unwrap());
    }
    scene.queue_reaches(1, 0).await;
}

#[tokio::test(start_paused = true)]
async fn a_request_that_waits_for_nobody_still_waits_a_while_for_the_sweeper() {
    let scene = Scene::start().await;
    let timeout = scene.rig.settings(WAITER).timeout;
    let nodes_ahead =
        [(SWEEPER, MOMENT, true), (SWEEPER, timeout, false), (&b"a payment"[..], MOMENT, false)];
    for (key, (content, stay, runs)) in (1..).zip(nodes_ahead) {
        executing(&scene.holder, request(key)).await.abandon(Cause::TimedOut).await.unwrap();
        let ahead = scene.stranger_joins(key, content).await;

        let beginning = scene.send(takeover(key, 2));
        sleep(stay).await;
        scene.stranger.delete(&ahead).await.unwrap();

        let begun = soon(beginning).await.unwrap();
        if runs {
            assert_eq!(owner(begun).attempt(), 2);
        } else {
            assert!(matches!(begun, Begun::InProgress), "{begun:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_waiter_whose_node_was_deleted_decides_nothing() {
    let scene = Scene::start().await;
    let hold = executing(&scene.holder, request(1)).await;
    let waiting = scene.send(patient(1));
    scene.queue_reaches(1, 2).await;

    scene.delete_last_node(1).await;
    hold.abandon(Cause::TimedOut).await.unwrap();

    let begun = soon(waiting).await;
    assert!(matches!(begun, Err(LedgerError::Unavailable { .. })), "{begun:?}");
}

#[tokio::test(start_paused = true)]
async fn a_waiter_that_loses_its_lock_while_it_writes_its_intent_queues_again() {
    let scene = Scene::start().await;
    let hold = executing(&scene.holder, request(1)).await;
    let write = scene.rig.servers.trap(WAITER, Mishap::HoldRequest, last_of(1, &[CREATE_INTENT]));
    let mut waiting = Box::pin(scene.send(patient(1)));
    scene.queue_reaches(1, 2).await;
    hold.release().await.unwrap();
    soon(write.sprung()).await;

    scene.delete_last_node(1).await;
    let ahead = scene.stranger_joins(1, b"a payment").await;
    drop(write);

    timeout(MOMENT, &mut waiting).await.expect_err("somebody else has the lock");
    scene.stranger.delete(&ahead).await.unwrap();
    assert_eq!(owner(soon(waiting).await.unwrap()).attempt(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_former_waiter_notices_that_its_lock_was_deleted_and_sends_nothing() {
    let scene = Scene::start().await;
    let first = executing(&scene.holder, request(1)).await;
    let waiting = scene.send(patient(1));
    scene.queue_reaches(1, 2).await;
    first.release().await.unwrap();
    let hold = owner(soon(waiting).await.unwrap());

    scene.delete_last_node(1).await;

    timeout(Duration::from_secs(31), hold.lost()).await.expect("the hold is lost");
    assert!(hold.gate().open().is_err());
}
