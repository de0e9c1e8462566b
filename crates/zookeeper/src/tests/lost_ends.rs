//! What a caller is told, and when, if the lease or the session is lost while its attempt ends.

use std::{sync::Arc, time::Duration};

use oncegate_ledger::{
    Begin, EndError, Ended, Hold, Ledger, Operator,
    suite::requests::{answer, begin, completed, executing, owner, patient, request},
};
use tokio::{
    join,
    task::JoinSet,
    time::{Instant, sleep},
};
use zookeeper_client::Error;

use super::{
    ends::{is_end, soon},
    harness::TICK,
    rig::{ROOT, Rig, open},
};
use crate::memory::{
    Fault,
    traps::{Mishap, Verb},
};

const CUT_OFF: Fault = Fault::CutOff { host: 0 };

/// An attempt that has sent nothing yet, and whose call may go on for `call` without its lock.
async fn settling(ledger: &Arc<dyn Ledger>, key: u8, call: Duration) -> Hold {
    owner(begin(ledger, Begin { settles_within: Some(call), ..request(key) }).await)
}

#[tokio::test(start_paused = true)]
async fn a_release_whose_reply_is_lost_with_the_session_may_have_been_stored() {
    let rig = Rig::start();
    let zookeeper = open(rig.settings(0)).await;
    let ledger: Arc<dyn Ledger> = Arc::clone(&zookeeper) as _;
    let hold = owner(begin(&ledger, request(1)).await);
    let loss = rig.servers.trap(0, Mishap::LoseReply, is_end);
    let expiry = async {
        soon(loss.sprung()).await;
        rig.servers.expire(0);
    };

    let (ended, ()) = join!(biased; soon(hold.release()), expiry);

    assert!(matches!(ended, Err(EndError::NotStored { .. })), "{ended:?}");
    sleep(4 * TICK).await;
    assert_eq!(zookeeper.unsettled().await.unwrap(), []);
    assert_eq!(owner(begin(&ledger, patient(1)).await).attempt(), 1);
}

#[tokio::test(start_paused = true)]
async fn releases_that_still_wait_for_their_turn_when_the_session_is_lost_report_a_lost_lock() {
    let rig = Rig::start();
    let zookeeper = open(rig.settings(0)).await;
    let ledger: Arc<dyn Ledger> = Arc::clone(&zookeeper) as _;
    let session = zookeeper.core.sessions.usable(&request(1).key).unwrap();
    let first = owner(begin(&ledger, request(1)).await);
    let mut holds = Vec::new();
    for key in 2..10 {
        holds.push(owner(begin(&ledger, request(key)).await));
    }
    let delay = rig.servers.trap(0, Mishap::HoldRequest, is_end);
    drop(first);
    soon(delay.sprung()).await;
    let releases: JoinSet<_> = holds.into_iter().map(Hold::release).collect();
    sleep(TICK).await;

    session.lost.cancel();

    for ended in soon(releases.join_all()).await {
        assert_eq!(ended.unwrap_err(), EndError::LockLost);
    }
}

#[tokio::test(start_paused = true)]
async fn a_release_without_a_reply_reports_a_lost_lock_only_if_it_began_without_a_lease() {
    let cases = [
        // Whether the attempt pauses, whether it still has its lease, and whether its lock counts as lost.
        (false, true, false),
        (false, false, true),
        (true, true, false),
        (true, false, true),
    ];
    for (pauses, has_lease, is_lost) in cases {
        let rig = Rig::start();
        let ledger = rig.gateway(0).await;
        let mut hold = settling(&ledger, 1, Duration::from_mins(1)).await;
        let lapse = hold.lost();
        hold.set_pausing(pauses);
        rig.servers.cause(CUT_OFF);
        if !has_lease {
            soon(lapse).await;
        }

        let ended = soon(hold.release()).await;

        let has_lost = matches!(ended.unwrap_err(), EndError::LockLost);
        assert_eq!(has_lost, is_lost, "pauses: {pauses}, lease: {has_lease}");
    }
}

#[tokio::test(start_paused = true)]
async fn only_a_response_or_an_attempt_that_pauses_keeps_its_caller_waiting_without_a_lease() {
    let rig = Rig::start();
    let ledger = rig.gateway(0).await;
    let mut aborting = settling(&ledger, 1, Duration::from_mins(1)).await;
    aborting.set_pausing(false);
    let mut pausing = settling(&ledger, 2, Duration::from_mins(1)).await;
    pausing.set_pausing(true);
    let paid = executing(&ledger, request(3)).await;
    let lapse = aborting.lost();
    // The heartbeats are refused, too. So the lease lapses, but the session survives.
    let refusal = rig.servers.trap_each(0, Mishap::Refuse(Error::Throttled), |operations| {
        operations.has(Verb::Set, ROOT)
    });
    let recovery = async {
        lapse.await;
        sleep(TICK / 2).await;
        drop(refusal);
    };

    let (aborted, paused, committed, ()) = soon(async {
        join!(biased; aborting.release(), pausing.release(), paid.commit(answer("paid")), recovery)
    })
    .await;

    assert!(matches!(aborted, Err(EndError::NotStored { .. })), "{aborted:?}");
    assert!(matches!(paused, Ok(Ended::Released)), "{paused:?}");
    assert!(matches!(committed, Ok(Ended::Completed(_))), "{committed:?}");
}

#[tokio::test(start_paused = true)]
async fn a_response_without_a_session_is_refused_after_the_timeout_and_stored_later() {
    let rig = Rig::start();
    let ledger = rig.gateway(0).await;
    let patience = rig.settings(0).timeout;
    let hold = executing(&ledger, request(1)).await;
    rig.servers.cause(CUT_OFF);
    soon(hold.lost()).await;
    let lapsed_at = Instant::now();

    let ended = soon(hold.commit(answer("paid"))).await;

    assert!(matches!(ended, Err(EndError::NotStored { .. })), "{ended:?}");
    let waited = lapsed_at.elapsed();
    assert!((patience..patience + TICK).contains(&waited), "{waited:?}");

    rig.servers.heal(CUT_OFF);
    sleep(2 * patience).await;

    assert_eq!(completed(begin(&ledger, request(1)).await).response, answer("paid"));
}

/// The end must pause between its tries, because the task that reports the loss can share its thread.
#[tokio::test(start_paused = true)]
async fn a_response_is_stored_although_its_session_has_closed_just_before() {
    let rig = Rig::start();
    let zookeeper = open(rig.settings(0)).await;
    let ledger: Arc<dyn Ledger> = Arc::clone(&zookeeper) as _;
    let hold = executing(&ledger, request(1)).await;
    drop(zookeeper.core.sessions.usable(&request(1).key).unwrap().client.close());

    soon(hold.commit(answer("paid"))).await.unwrap();

    assert_eq!(completed(begin(&ledger, request(1)).await).response, answer("paid"));
}

#[tokio::test(start_paused = true)]
async fn an_attempt_stops_waiting_for_a_new_lock_when_its_gateway_stops() {
    let rig = Rig::start();
    let ledger = rig.gateway(0).await;
    let hold = executing(&ledger, request(1)).await;
    rig.servers.cause(CUT_OFF);
    soon(hold.lost()).await;

    let (reacquired, ()) = join!(biased; soon(hold.reacquire()), ledger.close());

    assert_eq!(reacquired.unwrap_err(), EndError::LockLost);
}

/// Other gateways take the call for ended after the time in its intent, and their clocks may be ahead.
#[tokio::test(start_paused = true)]
async fn a_call_without_a_lease_ends_half_a_session_timeout_before_its_intent_says() {
    let rig = Rig::start();
    let ledger = rig.gateway(0).await;
    let session_timeout = rig.settings(0).ensemble.session_timeout;
    let begun_at = Instant::now();
    // The intent adds a session timeout to the time of the call.
    let mut hold = settling(&ledger, 1, session_timeout / 2).await;
    let lapse = hold.lost();
    hold.set_pausing(true);

    rig.servers.cause(CUT_OFF);
    soon(lapse).await;

    assert!(hold.may_go_on());
    soon(hold.lost()).await;
    assert!(!hold.may_go_on());
    let lasted = begun_at.elapsed();
    assert!((session_timeout..session_timeout + TICK).contains(&lasted), "{lasted:?}");
}
