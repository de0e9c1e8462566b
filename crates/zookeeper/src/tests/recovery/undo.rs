//! A key whose request was never sent becomes free, although its attempt has lost the lock.

use std::{sync::Arc, time::Duration};

use oncegate_core::domain::{AttemptId, Cause};
use oncegate_ledger::{
    KeyState, LedgerError, Operator,
    suite::requests::{begin, executing, owner, patient, request, takeover, unknown},
};
use tokio::time::{Instant, sleep, timeout};
use zookeeper_client::Error;

use super::{ACCIDENTS, Accident, BUSY, Gateways, MOMENT, SOON, soon, until};
use crate::{
    attempt::undo,
    memory::{
        Fault,
        traps::{Mishap, Verb},
    },
    tests::rig::{Rig, open, paths},
};

#[tokio::test(start_paused = true)]
async fn an_unsent_key_becomes_free_whichever_request_of_its_undo_fails() {
    let gateways = Gateways::start().await;
    let mut key = 0;
    for accident in ACCIDENTS {
        for spared in 0.. {
            key += 1;
            let hold = owner(begin(&gateways.first, request(key)).await);
            let nodes = vec![paths(key).node, gateways.session().heartbeat_path.clone()];
            gateways.expire(&hold).await;
            let trap = gateways.trap_after(spared, &accident, nodes);

            hold.release().await.unwrap_err();
            let freed = timeout(SOON, until(async || gateways.show(key).await.is_none()));
            let freed = gateways.suffer(&accident, &trap, freed).await;

            assert!(freed.is_ok(), "{accident:?} after {spared} requests");
            assert_eq!(owner(begin(&gateways.second, request(key)).await).attempt(), 1);
            if trap.caught() == 0 {
                assert!(spared > 0, "the trap catches nothing");
                break;
            }
            // The gateway may not have noticed the end of its session yet.
            sleep(MOMENT / 2).await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn an_unsent_key_becomes_free_although_its_lock_was_deleted() {
    let gateways = Gateways::start().await;
    let hold = owner(begin(&gateways.first, request(1)).await);
    gateways.delete_lock(&hold).await;

    drop(hold.release().await);
    sleep(MOMENT).await;

    assert_eq!(owner(begin(&gateways.second, request(1)).await).attempt(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_retry_that_waits_for_an_unsent_key_runs_as_soon_as_the_lost_session_has_ended() {
    let gateways = Gateways::start().await;
    for (key, in_doubt_for) in [(1, Duration::ZERO), (2, MOMENT)] {
        let hold = owner(begin(&gateways.first, request(key)).await);
        let heartbeat = gateways.session().heartbeat_path.clone();
        let doubt =
            gateways.servers.trap_each(0, BUSY, move |request| request.has(Verb::Get, &heartbeat));
        let started = Instant::now();

        let (retry, ()) = tokio::join!(biased; begin(&gateways.second, patient(key)), async {
            sleep(MOMENT).await;
            gateways.give_up();
            hold.release().await.unwrap_err();
            sleep(in_doubt_for).await;
            drop(doubt);
        });

        assert_eq!(owner(retry).attempt(), 1);
        assert!(started.elapsed() < 2 * MOMENT + in_doubt_for, "{:?}", started.elapsed());
    }
}

#[tokio::test(start_paused = true)]
async fn an_intent_that_arrives_after_its_request_was_refused_is_undone() {
    let gateways = Gateways::start().await;
    let session = gateways.session();
    let delay = gateways
        .servers
        .trap(0, Mishap::HoldRequest, |request| request.has(Verb::Create, "/record"));
    let (begun, ()) = tokio::join!(biased; gateways.first.begin(request(1)), async {
        soon(delay.sprung()).await;
        gateways.give_up();
        drop(session.client.close());
    });
    assert!(matches!(begun, Err(LedgerError::SessionLostBeginning)), "{begun:?}");
    sleep(MOMENT).await;

    drop(delay);
    sleep(2 * MOMENT).await;

    assert!(gateways.servers.history(|writes, _| !writes.is_empty()), "the intent has arrived");
    assert_eq!(owner(begin(&gateways.second, request(1)).await).attempt(), 1);
}

#[tokio::test(start_paused = true)]
async fn an_intent_that_never_arrives_does_not_hold_up_a_stop() {
    let gateways = Gateways::start().await;
    let accident = Accident { mishap: Mishap::LoseRequest, ends_session: true };
    let trap = gateways
        .servers
        .trap(0, accident.mishap.clone(), |request| request.has(Verb::Create, "/record"));
    let begun = gateways.suffer(&accident, &trap, gateways.first.begin(request(1))).await;
    assert!(matches!(begun, Err(LedgerError::SessionLostBeginning)), "{begun:?}");

    let has_stored_all = gateways.first.close_by(SOON, Instant::now() + SOON).await;

    assert!(has_stored_all);
}

#[tokio::test(start_paused = true)]
async fn an_unsent_resend_does_not_free_a_key_whose_first_attempt_may_have_run() {
    let gateways = Gateways::start().await;
    executing(&gateways.second, request(1)).await.abandon(Cause::TimedOut).await.unwrap();
    let accident = Accident { mishap: Mishap::LoseReply, ends_session: true };
    let trap = gateways
        .servers
        .trap(0, accident.mishap.clone(), |request| request.has(Verb::Set, "/record"));

    let begun = gateways.suffer(&accident, &trap, gateways.first.begin(takeover(1, 2))).await;
    sleep(2 * MOMENT).await;

    assert!(matches!(begun, Err(LedgerError::SessionLostBeginning)), "{begun:?}");
    assert_eq!(gateways.show(1).await.map(|entry| entry.state), Some(KeyState::Unknown));
}

/// A session picks its server at random. So two gateways with one server each stand for two sessions of one.
#[tokio::test(start_paused = true)]
async fn an_unsent_key_is_freed_through_a_server_that_has_not_seen_its_session_yet() {
    for is_next_session_lost in [false, true] {
        let rig = Rig::start();
        let open_at = async |server: usize| {
            let mut settings = rig.settings(server);
            settings.ensemble.servers = vec![settings.ensemble.servers[server].clone()];
            open(settings).await
        };
        let behind = open_at(1).await;
        let next = behind.core.sessions.any().unwrap();
        // A lost session stays open for a while if it has an attempt.
        let _attempt = next.register(AttemptId::random());
        // Reads would wait behind the writes of the gateway's start, and behind heartbeats.
        sleep(MOMENT / 2).await;
        let heartbeats =
            rig.servers.trap_each(1, BUSY, |request| request.has(Verb::Set, "/gateways/"));
        let lag = Fault::Lagging { server: 1, by: 2 * MOMENT };
        rig.servers.cause(lag);
        let ahead = open_at(0).await;
        let _hold = owner(begin(&(Arc::clone(&ahead) as _), request(1)).await);
        let former = ahead.core.sessions.any().unwrap();
        let guard = former.register(former.attempts()[0]);
        former.lost.cancel();
        let seen = next.client.exists(&former.heartbeat_path).await.unwrap();
        assert_eq!(seen, None, "the server lags");

        undo::start(&behind.core, request(1).key, guard);
        sleep(MOMENT / 10).await;
        if is_next_session_lost {
            next.lost.cancel();
        }
        sleep(MOMENT / 10).await;
        drop(heartbeats);
        rig.servers.heal(lag);
        sleep(SOON).await;

        assert_eq!(behind.show(request(1).key).await.unwrap(), None);
    }
}

#[tokio::test(start_paused = true)]
async fn an_undo_whose_deletion_is_refused_for_good_keeps_no_retry_waiting() {
    let gateways = Gateways::start().await;
    let hold = owner(begin(&gateways.first, request(1)).await);
    gateways.expire(&hold).await;
    let refusal = gateways.servers.trap_each(0, Mishap::Refuse(Error::NoAuth), |request| {
        request.has(Verb::Delete, "/record")
    });
    hold.release().await.unwrap_err();
    soon(refusal.sprung()).await;

    unknown(soon(begin(&gateways.second, patient(1))).await);

    drop(refusal);
    soon(until(async || gateways.show(1).await.is_none())).await;
}
