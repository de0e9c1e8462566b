//! Leases end before their sessions, and sessions separate keys in progress from unknown ones.

use std::{assert_matches, time::Duration};

use oncegate_core::domain::{Cause, Clock, ClockControl, KeyId};
use oncegate_ledger::{
    Amendment, Begin, Begun, DecideError, EndError, Ended, EraseError, KeyState, Operator,
    suite::{
        operator::CALL,
        requests::{
            answer, begin, completed, executing, owner, patient, request, takeover, unknown,
        },
    },
};
use tokio::time::{Instant, sleep, timeout};

use super::{
    harness::{Gateway, SECOND, SESSION_TIMEOUT, World},
    memory::Fault,
};
use crate::store::rows::{SESSION_KEPT, SESSIONS};

const KEY: KeyId = KeyId::from_bytes([1; 32]);

/// A gateway whose clocks move only when the test says so, while its timers go on.
async fn with_manual_clock(world: &World) -> (Gateway, ClockControl) {
    // Its own clock would never end the first roll call.
    world.gateway().await.ledger.close().await;
    let (clock, control) = Clock::manual(world.clock.wall());
    (world.gateway_with(|settings, _| settings.clock = clock).await, control)
}

#[tokio::test(start_paused = true)]
async fn a_call_is_aborted_a_second_before_another_gateway_can_have_its_key() {
    let world = World::new().await;
    let (one, other) = tokio::join!(world.gateway(), world.gateway());
    let hold = executing(&one.ledger, request(1)).await;
    one.cut();

    let taking = Begin { wait_until: patient(1).wait_until, ..takeover(1, 2) };
    let (lost_at, (taken, taken_at)) = tokio::join!(
        async {
            hold.lost().await;
            Instant::now()
        },
        async { (owner(begin(&other.ledger, taking).await), Instant::now()) }
    );

    assert!((SECOND..4 * SECOND).contains(&(taken_at - lost_at)), "{:?}", taken_at - lost_at);
    assert!(taken.token() > hold.token());
    one.heal();
    assert_eq!(hold.commit(answer("late")).await.unwrap_err(), EndError::LockLost);
}

#[tokio::test(start_paused = true)]
async fn a_slow_reply_does_not_make_a_lease_outlast_its_session() {
    let world = World::new().await;
    let (one, other) = tokio::join!(world.gateway(), world.gateway());
    // The other gateway sees the batch, and begins to count its timeout, long before the reply arrives.
    one.link.plan().faults = vec![Some(Fault::SlowReply(Duration::from_millis(3900)))];
    let hold = owner(begin(&one.ledger, request(1)).await);
    one.cut();
    assert!(hold.gate().is_leased());

    let taking = Begin { wait_until: patient(1).wait_until, ..takeover(1, 2) };
    let _taken = executing(&other.ledger, taking).await;

    assert!(hold.gate().open().is_err(), "both gateways can call the API");
}

#[tokio::test(start_paused = true)]
async fn a_gate_stays_closed_although_its_session_has_survived() {
    let world = World::new().await;
    let gateway = world.gateway().await;
    let hold = owner(begin(&gateway.ledger, request(1)).await);
    gateway.cut();
    hold.lost().await;
    gateway.heal();

    executing(&gateway.ledger, request(3)).await;

    assert!(hold.gate().open().is_err());
    assert_matches!(hold.release().await, Ok(Ended::Released));
}

#[tokio::test(start_paused = true)]
async fn an_outage_of_the_store_ends_no_session() {
    let world = World::new().await;
    let (one, other) = tokio::join!(world.gateway(), world.gateway());
    let _hold = executing(&one.ledger, request(1)).await;
    // The other gateway must see the last write, or its timeout would only begin after the outage anyway.
    one.cut();
    sleep(2 * SECOND).await;
    world.cluster.servers()[0].is_down = true;
    sleep(10 * SESSION_TIMEOUT).await;
    world.cluster.servers()[0].is_down = false;

    sleep(SESSION_TIMEOUT / 2).await;

    assert_matches!(begin(&other.ledger, request(1)).await, Begun::InProgress);
}

#[tokio::test(start_paused = true)]
async fn a_late_answer_is_stored_unless_an_operator_has_decided() {
    let world = World::new().await;
    let (one, other) = tokio::join!(world.gateway(), world.gateway());
    let (decided, late) =
        (executing(&one.ledger, request(1)).await, executing(&one.ledger, request(2)).await);
    one.cut();
    let intent = unknown(begin(&other.ledger, patient(1)).await);
    assert_eq!((intent.cause, intent.token), (Some(Cause::HolderGone), decided.token()));
    other.shared.resolve(KEY, intent.token, answer("by hand")).await.unwrap();
    // The sweeper looks at the other key meanwhile.
    sleep(Duration::from_mins(2)).await;
    one.heal();

    let Ok(Ended::Decided(record)) = decided.commit(answer("receipt")).await else { panic!() };
    assert_eq!(record.response, answer("by hand"));
    assert_matches!(late.commit(answer("receipt")).await, Ok(Ended::Completed(_)));
    assert_eq!(completed(begin(&other.ledger, request(2)).await).response, answer("receipt"));
}

#[tokio::test(start_paused = true)]
async fn a_call_that_settles_takes_its_key_back_and_is_not_released_meanwhile() {
    let world = World::new().await;
    let (one, other) = tokio::join!(world.gateway(), world.gateway());
    let hold = executing(&one.ledger, Begin { settles_within: Some(CALL), ..request(1) }).await;
    let token = hold.token();
    one.cut();
    unknown(begin(&other.ledger, patient(1)).await);
    assert_matches!(other.shared.release(KEY, token).await, Err(DecideError::CallOpen { .. }));
    let sighted = other.shared.amend(KEY, token, Amendment::Sighted).await;
    assert_matches!(sighted, Err(EraseError::Decide(DecideError::CallOpen { .. })));
    one.link.plan().faults = vec![Some(Fault::LostReply)];
    one.heal();

    let hold = hold.reacquire().await.unwrap();

    let entry = other.shared.show(KEY).await.unwrap().unwrap();
    assert_eq!((entry.state, entry.token, hold.token()), (KeyState::InProgress, token, token));
    assert!(hold.gate().is_leased() && hold.gate().is_passed());
    hold.commit(answer("receipt")).await.unwrap();
    assert_eq!(completed(begin(&other.ledger, request(1)).await).token, token);
}

#[tokio::test(start_paused = true)]
async fn a_key_is_forced_only_after_any_call_has_ended() {
    let world = World::new().await;
    let gateway = world.gateway().await;
    let hold = executing(&gateway.ledger, request(1)).await;
    let force = async || gateway.shared.force(KEY, Some(hold.token()), CALL).await;
    sleep(CALL + SESSION_TIMEOUT).await;
    assert_matches!(force().await, Err(DecideError::NotForced { .. }));
    sleep(6 * SECOND).await;

    force().await.unwrap();

    assert_eq!(unknown(begin(&gateway.ledger, request(1)).await).token, hold.token());
    assert_eq!(hold.reacquire().await.unwrap_err(), EndError::LockLost);
}

#[tokio::test(start_paused = true)]
async fn a_waiter_at_another_gateway_gets_the_answer_within_a_poll() {
    let world = World::new().await;
    let (one, other) = tokio::join!(world.gateway(), world.gateway());
    let hold = executing(&one.ledger, request(1)).await;

    let (woken_at, stored_at) = tokio::join!(
        async {
            completed(begin(&other.ledger, patient(1)).await);
            Instant::now()
        },
        async {
            sleep(5 * SECOND).await;
            hold.commit(answer("receipt")).await.unwrap();
            Instant::now()
        }
    );

    assert!(woken_at - stored_at <= Duration::from_millis(110), "{:?}", woken_at - stored_at);
}

#[tokio::test(start_paused = true)]
async fn a_gateway_that_closes_ends_its_sessions_at_once() {
    let world = World::new().await;
    let one = world.gateway().await;
    let _hold = executing(&one.ledger, request(1)).await;

    one.ledger.close().await;

    unknown(begin(&world.gateway().await.ledger, request(1)).await);
}

#[tokio::test(start_paused = true)]
async fn a_gateway_that_closes_releases_an_intent_whose_reply_it_never_got() {
    let world = World::new().await;
    let one = world.gateway().await;
    one.ready().await;
    // The second batch finds the intent after the request has given up. The third has its release.
    let faults = [Fault::SlowReply(60 * SECOND), Fault::SlowReply(2 * SECOND), Fault::LostRequest];
    one.link.plan().faults = faults.map(Some).into();
    one.ledger.begin(request(1)).await.unwrap_err();

    one.ledger.close().await;

    owner(begin(&world.gateway().await.ledger, request(1)).await);
}

#[tokio::test(start_paused = true)]
async fn a_slow_store_gives_a_lease_after_a_start_and_after_a_lapse() {
    let world = World::new().await;
    let gateway = world.gateway_with(|_, link| link.plan().disk = 2 * SECOND).await;
    for key in [1, 2] {
        sleep(2 * SESSION_TIMEOUT).await;
        let hold = executing(&gateway.ledger, request(key)).await;
        sleep(5 * SESSION_TIMEOUT).await;
        assert!(hold.gate().is_leased());
        hold.commit(answer("receipt")).await.unwrap();

        gateway.cut();
        sleep(SESSION_TIMEOUT).await;
        gateway.heal();
    }
}

#[tokio::test(start_paused = true)]
async fn a_retry_gets_the_response_of_a_holder_that_stops_between_its_reads() {
    let world = World::new().await;
    let (one, other) = tokio::join!(world.gateway(), world.gateway());
    let hold = executing(&one.ledger, request(1)).await;
    // The retry reads the intent at once, and asks about its holder only after that has gone.
    other.link.plan().faults = vec![Some(Fault::SlowReply(3 * SECOND))];

    let (retry, ()) = tokio::join!(begin(&other.ledger, request(1)), async {
        sleep(SECOND / 10).await;
        hold.commit(answer("receipt")).await.unwrap();
        one.ledger.close().await;
    });

    assert_eq!(completed(retry).response, answer("receipt"));
}

#[tokio::test(start_paused = true)]
async fn a_gateway_that_wakes_from_a_suspension_aborts_its_calls_and_serves_again() {
    let world = World::new().await;
    let (gateway, control) = with_manual_clock(&world).await;
    let hold = owner(begin(&gateway.ledger, request(1)).await);

    // Timers don't count this time, and no batch fails.
    control.advance(SESSION_TIMEOUT);

    assert!(hold.gate().open().is_err());
    timeout(SECOND / 2, hold.lost()).await.unwrap();
    sleep(2 * SECOND).await;
    assert!(hold.gate().open().is_err());
    executing(&gateway.ledger, request(3)).await;
}

#[tokio::test(start_paused = true)]
async fn a_gateway_that_returns_after_its_sessions_were_swept_stops_no_payment() {
    let world = World::new().await;
    let (gateway, control) = with_manual_clock(&world).await;
    gateway.pay(1).await;
    gateway.cut();
    control.advance(SESSION_KEPT);
    world.cluster.servers()[0].rows.retain(|name, _| name[0] != SESSIONS);

    gateway.heal();

    sleep(2 * SECOND).await;
    gateway.pay(2).await;
}
