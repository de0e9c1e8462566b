//! Waiters whose gateway loses its lease or its session.

use std::{sync::Arc, time::Duration};

use oncegate_core::domain::{AttemptId, Cause};
use oncegate_ledger::{
    Begun, LedgerError,
    suite::requests::{begin, executing, other, owner, patient, request, takeover, unknown},
};
use tokio::time::{sleep, timeout};
use zookeeper_client::{Acls, CreateMode};

use super::{
    Action, CREATE_INTENT, HOLDER, JOIN, MOMENT, READ_RECORD, Scene, WAITER, WATCH, last_of,
    pausing, soon,
};
use crate::{
    Settings,
    attempt::lock::{self, Search},
    memory::{Fault, traps::Mishap},
    tests::rig::paths,
};

/// A gateway without a connection gives its session up within this time, and has not closed it yet.
const GIVEN_UP: Duration = Duration::from_secs(12);

/// A session whose heartbeats succeed again has a new lease within this time.
const RECOVERED: Duration = Duration::from_secs(3);

// kazoo#732: a waiter that failed left its node in the queue.
#[tokio::test(start_paused = true)]
async fn whenever_a_waiter_loses_its_session_its_client_is_told_and_the_key_becomes_free() {
    let (waiting, beginning) = (LedgerError::SessionLost, LedgerError::SessionLostBeginning);
    let moments: [(&[Action], Mishap, &LedgerError); 5] = [
        (&[JOIN], Mishap::LoseReply, &waiting),
        (&[WATCH], Mishap::LoseReply, &waiting),
        (&[CREATE_INTENT], Mishap::LoseRequest, &beginning),
        (&[CREATE_INTENT], Mishap::LoseReply, &beginning),
        (&[CREATE_INTENT, READ_RECORD], Mishap::LoseReply, &beginning),
    ];
    for (actions, mishap, expected) in moments {
        let scene = Scene::start().await;
        let hold = executing(&scene.holder, request(1)).await;
        let trap = scene.rig.servers.trap(WAITER, mishap, last_of(1, actions));
        let sent = scene.send(pausing(1));

        let release = async {
            sleep(MOMENT / 10).await;
            hold.release().await.unwrap();
        };
        let outage = async {
            soon(trap.sprung()).await;
            scene.rig.servers.cause(Fault::CutOff { host: WAITER });
        };
        tokio::join!(release, outage);

        let error = timeout(GIVEN_UP, sent).await.expect("the client is told").unwrap_err();
        assert_eq!(error.to_string(), expected.to_string(), "{actions:?}");
        scene.rig.servers.heal(Fault::CutOff { host: WAITER });
        assert_eq!(owner(scene.send(patient(1)).await.unwrap()).attempt(), 1, "{actions:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_waiter_whose_call_would_end_with_the_lease_leaves_the_queue_when_that_lapses() {
    let scene = Scene::start().await;
    let _hold = executing(&scene.holder, request(1)).await;
    let waiting = scene.send(patient(1));
    scene.queue_reaches(1, 2).await;

    let _outage = scene.lapse().await;

    let begun = soon(waiting).await;
    assert!(matches!(begun, Err(LedgerError::SessionLost)), "{begun:?}");
    scene.queue_reaches(1, 1).await;
}

#[tokio::test(start_paused = true)]
async fn a_waiter_whose_call_may_pause_outlasts_a_lapse_and_runs_with_the_next_lease() {
    let scene = Scene::start().await;
    let hold = executing(&scene.holder, request(1)).await;
    let mut waiting = Box::pin(scene.send(pausing(1)));
    scene.queue_reaches(1, 2).await;
    let outage = scene.lapse().await;

    hold.release().await.unwrap();

    timeout(MOMENT, &mut waiting).await.expect_err("nothing begins without a lease");
    drop(outage);
    let hold = owner(timeout(RECOVERED, waiting).await.expect("it gets the key").unwrap());
    hold.gate().open().expect("the new lease runs");
}

#[tokio::test(start_paused = true)]
async fn after_an_outage_a_waiter_gives_the_holder_time_to_free_its_unsent_key() {
    // This is shorter than the wait for a new lease.
    let scene = Scene::start_with(|settings| Settings { timeout: MOMENT, ..settings }).await;
    let servers = &scene.rig.servers;
    let unsent = owner(begin(&scene.holder, request(1)).await);
    let waiting = scene.send(pausing(1));
    scene.queue_reaches(1, 2).await;
    let outage = scene.lapse().await;
    servers.cause(Fault::CutOff { host: HOLDER });
    servers.expire(HOLDER);
    sleep(MOMENT).await;

    drop(outage);
    sleep(RECOVERED).await;
    servers.heal(Fault::CutOff { host: HOLDER });
    unsent.release().await.unwrap_err();

    assert_eq!(owner(waiting.await.unwrap()).attempt(), 1);
}

#[tokio::test(start_paused = true)]
async fn after_an_outage_only_a_key_that_its_gateway_may_still_settle_counts_as_in_progress() {
    let scene = Scene::start().await;
    let _open = executing(&scene.holder, request(1)).await;
    executing(&scene.holder, request(2)).await.abandon(Cause::TimedOut).await.unwrap();

    scene.rig.servers.cause(Fault::CutOff { host: HOLDER });
    scene.rig.servers.expire(HOLDER);
    scene.rig.servers.expire(WAITER);
    sleep(2 * MOMENT).await;

    let retry = scene.send(request(1)).await.unwrap();
    assert!(matches!(retry, Begun::InProgress), "{retry:?}");
    let different = scene.send(other(1)).await.unwrap();
    assert!(matches!(different, Begun::FingerprintMismatch(..)), "{different:?}");
    assert_eq!(owner(scene.send(takeover(1, 2)).await.unwrap()).attempt(), 2);
    unknown(scene.send(request(2)).await.unwrap());
}

// CURATOR-498: a client found its own node of a session that was about to end.
#[tokio::test(start_paused = true)]
async fn a_lock_node_of_another_session_is_not_found_as_our_own() {
    let scene = Scene::start().await;
    let _hold = executing(&scene.holder, request(1)).await;
    let (session, paths) = (scene.waiter.core.sessions.any().unwrap(), paths(1));
    let guard = session.register(AttemptId::random());
    let (prefix, mode) = (paths.lock_prefix(guard.attempt()), CreateMode::EphemeralSequential);
    let rights = Arc::from(&*Acls::anyone_all());

    let (foreign, _) = scene.stranger.create(&prefix, b"", mode, &rights).await.unwrap();
    assert_eq!(soon(lock::find(&guard, &paths)).await, Search::Absent);

    scene.stranger.delete(&foreign).await.unwrap();
    let (own, _) = session.client.create(&prefix, b"", mode).await.unwrap();
    assert_eq!(soon(lock::find(&guard, &paths)).await, Search::Found(own));
}
