//! A failover meets a response whose write got no reply.

use std::time::Duration;

use oncegate_core::domain::Retention;
use oncegate_ledger::{
    Begun, Operator,
    suite::{
        requests::{answer, begin, executing, owner, request, unknown},
        stalls::{WINDOW, form_blocking},
    },
};
use tokio::{join, time::sleep};

use super::{
    harness::{SECOND, SESSION_TIMEOUT, World},
    memory::Fault,
};
use crate::store::rows;

/// Long enough to send a batch, and too short to repeat it.
const ONE_TRY: Duration = Duration::from_millis(6);

#[tokio::test(start_paused = true)]
async fn a_replayed_response_survives_if_its_gateway_dies_during_the_roll_call() {
    for failovers in [1, 2] {
        let world = World::new().await;
        let (one, other) = join!(world.gateway(), world.gateway());
        let running = executing(&one.ledger, request(1)).await;
        let standby = world.cluster.backup();
        one.link.plan().faults.push(Some(Fault::LostReply));
        tokio::spawn(running.commit(answer("paid")));
        sleep(ONE_TRY).await;
        one.cut();
        let replayed = other.replay(1).await;

        for _ in 0..failovers {
            world.cluster.fail_over_to(standby.clone());
            one.heal();
            sleep(2 * SECOND).await;
        }
        one.shared.stop();
        sleep(2 * SESSION_TIMEOUT).await;

        assert_eq!(world.gateway().await.replay(1).await, replayed);
    }
}

#[tokio::test(start_paused = true)]
async fn a_response_that_nobody_has_seen_leaves_its_key_unknown_if_its_gateway_dies() {
    let hours = Duration::from_hours;
    let cases = [
        (request(1), hours(25)),
        (form_blocking(hours(24)), hours(2)),
        (form_blocking(hours(1)), Duration::from_mins(55)),
    ];
    for (request, later) in cases {
        let world = World::new().await;
        let (one, other) = join!(world.gateway(), world.gateway());
        let running = executing(&one.ledger, request.clone()).await;
        one.link.plan().faults.push(Some(Fault::LostRequest));
        tokio::spawn(running.commit(answer("paid")));
        sleep(ONE_TRY).await;
        world.cluster.fail_over_to(world.cluster.backup());
        sleep(2 * SECOND).await;
        one.shared.stop();
        sleep(2 * SESSION_TIMEOUT).await;

        other.shared.core.time.skip(later);
        unknown(begin(&other.ledger, request).await);
    }
}

#[tokio::test(start_paused = true)]
async fn a_response_in_doubt_replaces_no_decision_in_either_order_of_the_gateways() {
    for (is_one_late, is_release) in [(false, false), (false, true), (true, false), (true, true)] {
        let world = World::new().await;
        let (one, other) = join!(world.gateway(), world.gateway());
        let running = executing(&one.ledger, request(1)).await;
        let (key, token, standby) = (request(1).key, running.token(), world.cluster.backup());
        one.link.plan().faults.push(Some(Fault::LostRequest));
        tokio::spawn(running.commit(answer("paid")));
        sleep(ONE_TRY).await;
        one.cut();
        sleep(2 * SESSION_TIMEOUT).await;
        let decided = if is_release {
            other.shared.release(key, token).await.unwrap();
            None
        } else {
            Some(other.shared.resolve(key, token, answer("by hand")).await.unwrap())
        };

        other.cut();
        world.cluster.fail_over_to(standby);
        for gateway in if is_one_late { [&other, &one] } else { [&one, &other] } {
            gateway.heal();
            sleep(2 * SECOND).await;
        }

        let judge = world.gateway().await;
        judge.ready().await;
        match decided {
            Some(decided) => assert_eq!(judge.replay(1).await, decided),
            None => assert!(owner(begin(&judge.ledger, request(1)).await).token() > token),
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_response_in_doubt_replaces_no_decision_that_expires_before_it() {
    for (is_one_late, failovers) in [(false, 1), (false, 2), (true, 1), (true, 2)] {
        let world = World::new().await;
        let (one, other) = join!(world.gateway(), world.gateway());
        let running = executing(&one.ledger, request(1)).await;
        sleep(4 * SESSION_TIMEOUT).await;
        let (key, token, standby) = (request(1).key, running.token(), world.cluster.backup());
        other.shared.force(key, Some(token), SECOND).await.unwrap();
        let decided = other.shared.resolve(key, token, answer("by hand")).await.unwrap();
        sleep(SECOND).await;
        one.link.plan().faults.push(Some(Fault::LostReply));
        tokio::spawn(running.commit(answer("paid")));
        sleep(ONE_TRY).await;
        one.cut();
        other.cut();

        world.cluster.fail_over_to(standby);
        let [first, second] = if is_one_late { [&other, &one] } else { [&one, &other] };
        first.heal();
        sleep(2 * SECOND).await;
        if failovers == 2 {
            world.cluster.fail_over_to(world.cluster.backup());
            sleep(2 * SECOND).await;
        }
        second.heal();

        for gateway in [&one, &other, &world.gateway().await] {
            gateway.ready().await;
            assert_eq!(gateway.replay(1).await, decided);
        }
    }
}

/// 0.7.0 marked such a response by a rank that is one too high.
#[tokio::test(start_paused = true)]
async fn a_provisional_row_of_an_earlier_release_is_a_response() {
    let world = World::new().await;
    let paid = world.gateway().await.pay(1).await;
    let name = rows::key_name(&request(1).key);
    world.cluster.servers()[0].rows.get_mut(&name).unwrap().rank += 1;

    assert_eq!(world.gateway().await.replay(1).await, paid);
}

#[tokio::test(start_paused = true)]
async fn a_response_in_doubt_does_not_expire_during_a_long_roll_call() {
    for unknown in [Some(Duration::from_hours(3)), None] {
        let world = World::new().await;
        let (one, other) = join!(world.gateway(), world.gateway());
        let mut brief = request(1);
        brief.retention = Retention { completed: WINDOW, unknown };
        let running = executing(&one.ledger, brief).await;
        one.link.plan().faults.push(Some(Fault::LostRequest));
        tokio::spawn(running.commit(answer("paid")));
        sleep(ONE_TRY).await;
        other.cut();
        world.cluster.fail_over_to(world.cluster.backup());
        sleep(2 * SECOND).await;
        one.shared.stop();
        sleep(60 * SECOND).await;
        other.shared.core.time.skip(Duration::from_hours(2));

        other.heal();
        // Longer than the retention, which can count from the gateway's return.
        sleep(60 * SECOND).await;
        other.ready().await;
        assert!(!matches!(begin(&other.ledger, request(1)).await, Begun::Owner(_)));
    }
}

#[tokio::test(start_paused = true)]
async fn a_response_that_the_store_never_takes_holds_up_no_roll_call() {
    let world = World::new().await;
    let (one, other) = join!(world.gateway(), world.gateway());
    let running = executing(&one.ledger, request(1)).await;
    one.link.plan().faults.push(Some(Fault::LostRequest));
    one.link.plan().repeats = true;
    tokio::spawn(running.commit(answer("paid")));
    sleep(ONE_TRY).await;
    world.cluster.fail_over_to(world.cluster.backup());
    sleep(2 * SESSION_TIMEOUT).await;

    other.pay(2).await;
    assert!(!matches!(begin(&other.ledger, request(1)).await, Begun::Owner(_)));
}
