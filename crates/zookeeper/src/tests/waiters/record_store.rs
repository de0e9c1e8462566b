//! Waiters in a ledger with a record store.

use std::{sync::Arc, time::Duration};

use oncegate_ledger::{
    Begun, Candidates, Ledger as _, LedgerError,
    suite::requests::{COMPLETED, answer, begin, completed, executing, owner, patient, request},
};
use tokio::{
    sync::oneshot,
    time::{sleep, timeout},
};

use super::{
    MOMENT, Scene, THROTTLED, WAITER, last_of,
    old_ids::{self, Switched},
    soon,
};
use crate::{
    memory::{
        Fault,
        traps::{Mishap, Trap, Verb},
    },
    record_store::{Pace, memory::Memory},
    tests::{
        records::{self, BY_HAND, with_store},
        rig::paths,
    },
};

/// The host of a gateway that moves records to the store when the test says so.
const MOVER: usize = 3;

async fn start() -> (Scene, Arc<Memory>) {
    let store = Arc::new(Memory::new());
    (Scene::start_with(|settings| with_store(settings, &store, BY_HAND)).await, store)
}

/// Lets a waiter get the lock of a free key. It asks the store, and writes its intent only after the sender
/// is dropped.
async fn about_to_write(
    scene: &Scene,
    store: &Memory,
) -> (impl Future<Output = Result<Begun, LedgerError>> + use<>, oneshot::Sender<()>) {
    let hold = executing(&scene.holder, request(1)).await;
    let waiting = scene.send(patient(1));
    scene.queue_reaches(1, 2).await;
    let (looks, paused) = (store.looks(), store.pause_next_look());
    hold.release().await.unwrap();
    soon(store.answered(looks + 1)).await;
    (waiting, paused)
}

/// The waiter's gateway learns that records have left only if a request asks for that.
fn miss_departures(scene: &Scene) -> Trap {
    scene.rig.servers.trap_each(WAITER, THROTTLED, |request| request.has(Verb::Watch, "/moved"))
}

/// The response leaves while a request waits in the queue, so the request finds nothing in ZooKeeper. It has
/// waited for longer than the ledger's timeout, and the servers of the store that it asks first lag behind.
#[tokio::test(start_paused = true)]
async fn a_waiter_whose_answer_left_gets_the_answer() {
    let (scene, store) = start().await;
    let mut mover = records::start(with_store(scene.rig.settings(MOVER), &store, BY_HAND)).await;
    let hold = executing(&scene.holder, request(1)).await;
    let ahead = scene.stranger_joins(1, b"").await;
    let waiting = scene.send(patient(1));
    sleep(scene.rig.settings(WAITER).timeout + MOMENT).await;
    let _unaware = miss_departures(&scene);

    hold.commit(answer("paid")).await.unwrap();
    mover.round().await;
    assert!(scene.rig.servers.node(&paths(1).record).is_none());
    store.show(0);
    scene.stranger.delete(&ahead).await.unwrap();
    sleep(MOMENT / 10).await;
    store.show(usize::MAX);

    assert_eq!(completed(soon(waiting).await.unwrap()).response, answer("paid"));
}

#[tokio::test(start_paused = true)]
async fn a_response_that_has_just_left_is_found_under_its_old_id_although_the_store_lags() {
    let (scene, store) = start().await;
    let mut mover = records::start(with_store(scene.rig.settings(MOVER), &store, BY_HAND)).await;
    mover.complete(1).await;
    scene.waiter.change_rules(Arc::new(Switched)).await.unwrap();
    sleep(2 * MOMENT).await;
    let _unaware = miss_departures(&scene);
    mover.round().await;
    assert!(scene.rig.servers.node(&paths(1).record).is_none());
    store.show(0);

    let (begun, ()) = tokio::join!(scene.waiter.begin_either(old_ids::ids()), async {
        sleep(MOMENT / 10).await;
        store.show(usize::MAX);
    });

    assert_eq!(completed(begun.unwrap().1).response, answer("receipt"));
}

#[tokio::test(start_paused = true)]
async fn a_waiter_begins_no_freed_key_while_too_many_responses_wait_for_the_store() {
    let (scene, store) = start().await;
    let pace = Pace { max_waiting: 1, overlap: Duration::from_hours(1), ..BY_HAND };
    let mut mover = records::start(with_store(scene.rig.settings(MOVER), &store, pace)).await;
    let hold = executing(&scene.holder, request(1)).await;
    let waiting = scene.send(patient(1));
    scene.queue_reaches(1, 2).await;
    for key in 2..=4 {
        mover.complete(key).await;
    }
    mover.round().await;

    hold.release().await.unwrap();

    let begun = soon(waiting).await;
    assert!(matches!(begun, Err(LedgerError::Overloaded { .. })), "{begun:?}");
    assert!(scene.rig.servers.node(&paths(1).record).is_none());
    scene.queue_reaches(1, 0).await;
}

#[tokio::test(start_paused = true)]
async fn a_waiter_gets_a_response_from_zookeeper_while_the_store_hangs() {
    let (scene, store) = start().await;
    let hold = executing(&scene.holder, request(1)).await;
    let waiting = scene.send(patient(1));
    scene.queue_reaches(1, 2).await;
    let _hung = store.pause_next_look();

    hold.commit(answer("paid")).await.unwrap();

    assert_eq!(completed(soon(waiting).await.unwrap()).response, answer("paid"));
}

#[tokio::test(start_paused = true)]
async fn a_waiter_whose_session_ends_before_it_writes_its_intent_runs_with_the_next_session() {
    let (scene, store) = start().await;
    let (waiting, paused) = about_to_write(&scene, &store).await;

    scene.rig.servers.expire(WAITER);
    sleep(6 * MOMENT).await;
    drop(paused);

    let hold = owner(soon(waiting).await.unwrap());
    assert_eq!(hold.attempt(), 1);
    hold.gate().open().expect("the lease of the new session runs");
}

/// A read that is sent later must not overtake the write, or the waiter would not know its own intent.
#[tokio::test(start_paused = true)]
async fn an_intent_that_waits_long_for_a_connection_does_not_leave_its_key_unknown() {
    let (scene, store) = start().await;
    let (waiting, paused) = about_to_write(&scene, &store).await;
    let (servers, outage) = (&scene.rig.servers, Fault::CutOff { host: WAITER });

    servers.cause(outage);
    servers.disconnect(WAITER);
    // By then a heartbeat waits for the connection, and the write must wait behind that.
    sleep(Duration::from_millis(1_600)).await;
    drop(paused);
    // By then the write is in doubt, but the session has survived.
    sleep(Duration::from_millis(3_100)).await;
    servers.heal(outage);

    drop(timeout(3 * MOMENT, waiting).await.expect("the client gets a result"));
    assert_eq!(owner(begin(&scene.holder, patient(1)).await).attempt(), 1);
}

/// The second response gets the same path and version as the first, which a gateway is about to delete.
#[tokio::test(start_paused = true)]
async fn a_new_response_does_not_leave_zookeeper_in_place_of_an_expired_one() {
    // The expired response is replaced by an intent, or deleted because it has the request's old id.
    for ids in [Candidates::only(request(1)), old_ids::ids()] {
        let (scene, store) = start().await;
        let mut mover =
            records::start(with_store(scene.rig.settings(MOVER), &store, BY_HAND)).await;
        mover.complete(1).await;
        scene.waiter.change_rules(Arc::new(Switched)).await.unwrap();
        sleep(MOMENT).await;
        scene.waiter.core.time().pass(COMPLETED + Duration::from_mins(1));
        let deletes = last_of(1, &[(Verb::Delete, "/record")]);
        let deletion = scene.rig.servers.trap(MOVER, Mishap::HoldRequest, deletes);

        let second_life = async {
            soon(deletion.sprung()).await;
            owner(scene.waiter.begin_either(ids).await.unwrap().1).release().await.unwrap();
            let hold = owner(scene.send(request(1)).await.unwrap());
            hold.gate().open().unwrap();
            hold.commit(answer("second life")).await.unwrap();
            drop(deletion);
        };
        tokio::join!(mover.round(), second_life);

        let replay = completed(scene.send(request(1)).await.unwrap());
        assert_eq!(replay.response, answer("second life"));
    }
}
