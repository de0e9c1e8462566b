//! A failover meets a response whose write got no reply.

use std::time::Duration;

use oncegate_core::domain::{NextHop, Retention};
use oncegate_ledger::{
    Begin, Begun, Operator,
    codec::Stored,
    suite::{
        requests::{answer, begin, completed, executing, owner, request},
        stalls::{WINDOW, form, form_blocking},
    },
};
use tokio::{join, time::sleep};

use super::{
    harness::{SECOND, SESSION_TIMEOUT, World},
    memory::Fault,
};
use crate::{rows, value::Value};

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
async fn each_kind_of_response_in_doubt_survives_its_gateway() {
    for kind in ["without a key", "short retention", "redirect", "after its lease"] {
        let world = World::new().await;
        let (one, other) = join!(world.gateway(), world.gateway());
        let request = || match kind {
            "without a key" => form_blocking(10 * WINDOW),
            "short retention" => Begin { key: request(1).key, ..form_blocking(10 * WINDOW) },
            _ => request(1),
        };
        let (running, mut response) = (executing(&one.ledger, request()).await, answer("paid"));
        if kind == "after its lease" {
            one.cut();
            sleep(2 * SESSION_TIMEOUT).await;
            one.heal();
            one.ready().await;
            sleep(2 * SECOND).await;
        } else if kind == "redirect" {
            response.status = 307.try_into().unwrap();
            NextHop { digest: [0; 32], retention: Duration::from_hours(48) }
                .write(&mut response.headers);
        }
        let standby = world.cluster.backup();
        one.link.plan().faults.push(Some(Fault::LostReply));
        tokio::spawn(running.commit(response.clone()));
        sleep(ONE_TRY).await;
        world.cluster.fail_over_to(standby);
        sleep(2 * SECOND).await;
        one.shared.stop();
        sleep(2 * WINDOW).await;

        let begun = begin(&other.ledger, request()).await;
        assert!(matches!(begun, Begun::Completed(it) if it.response == response), "{kind}");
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

/// Of two responses, a gateway of 0.6.0 keeps the one that expires later.
#[tokio::test(start_paused = true)]
async fn a_response_in_doubt_waits_until_the_gateways_of_older_releases_have_reported() {
    let world = World::new().await;
    let (one, old, absent) = join!(world.gateway(), world.gateway(), world.gateway());
    let running = executing(&one.ledger, request(1)).await;
    one.link.plan().faults.push(Some(Fault::LostRequest));
    tokio::spawn(running.commit(answer("paid")));
    sleep(ONE_TRY).await;
    old.shared.stop();
    absent.cut();
    let rewrite_old = |has_reported: bool| {
        let server = &mut world.cluster.servers()[0];
        for (_, row) in server.rows.iter_mut().filter(|(name, _)| name[0] == rows::SESSIONS) {
            let mut session: serde_json::Value = serde_json::from_slice(&row.value).unwrap();
            if session["gateway"] == *old.shared.core.settings.gateway {
                session.as_object_mut().unwrap().remove("knows_provisional");
                if has_reported {
                    session["server"] = server.status.server.clone().into();
                }
                row.value = rows::json(&session);
            }
        }
    };
    world.cluster.fail_over_to(world.cluster.backup());

    for has_reported in [false, true] {
        rewrite_old(has_reported);
        sleep(2 * SECOND).await;
        let (key, server) = (request(1).key, world.cluster.backup());
        let value = Value::decode(&world.settings(), &key, &server.rows[&rows::key_name(&key)]);
        assert_eq!(matches!(value.unwrap().stored, Stored::Completed(_)), has_reported);
    }
}

#[tokio::test(start_paused = true)]
async fn a_form_in_doubt_is_kept_longer_only_if_its_client_got_no_response() {
    let unknown = 10 * WINDOW;
    for (roll_call, dies) in
        [(SECOND, false), (SECOND, true), (2 * unknown, false), (2 * unknown, true)]
    {
        let world = World::new().await;
        let (one, other) = join!(world.gateway(), world.gateway());
        let running = executing(&one.ledger, form_blocking(unknown)).await;
        one.link.plan().faults.push(Some(Fault::LostRequest));
        let client = tokio::spawn(running.commit(answer("paid")));
        sleep(ONE_TRY).await;
        other.cut();
        world.cluster.fail_over_to(world.cluster.backup());
        sleep(SECOND + roll_call).await;
        if dies {
            one.shared.stop();
        }
        let generation = other.ledger.generation();
        other.heal();
        sleep(2 * WINDOW).await;

        // A cache may have the provisional row, with its later expiry.
        assert!(dies || other.ledger.generation() != generation);
        let has_response = client.await.unwrap().is_ok();
        assert_eq!(has_response, roll_call == SECOND && !dies);
        let judge = world.gateway().await;
        judge.ready().await;
        if !has_response {
            assert_eq!(completed(begin(&judge.ledger, form()).await).response, answer("paid"));
            sleep(unknown + SECOND).await;
        }
        owner(begin(&judge.ledger, form()).await);
    }
}

#[tokio::test(start_paused = true)]
async fn a_response_stays_in_doubt_until_its_attempt_has_replaced_the_provisional_row() {
    let world = World::new().await;
    let (one, other) = join!(world.gateway(), world.gateway());
    let running = executing(&one.ledger, form_blocking(10 * WINDOW)).await;
    let standby = world.cluster.backup();
    one.link.plan().faults.push(Some(Fault::LostRequest));
    tokio::spawn(running.commit(answer("paid")));
    sleep(ONE_TRY).await;
    world.cluster.fail_over_to(standby.clone());
    other.cut();
    sleep(4 * SECOND).await;

    other.heal();
    while world.cluster.backup().rows[&rows::HEAD].value == standby.rows[&rows::HEAD].value {
        sleep(SECOND / 1000).await;
    }
    // The roll call has ended. The next failover comes while the attempt reads that row.
    one.link.plan().faults.push(Some(Fault::SlowReply(SECOND)));
    other.ready().await;
    completed(begin(&other.ledger, form()).await);
    sleep(SECOND / 2).await;
    world.cluster.fail_over_to(standby);
    sleep(5 * SECOND / 2).await;
    one.shared.stop();
    sleep(2 * SESSION_TIMEOUT).await;

    completed(begin(&other.ledger, form()).await);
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
