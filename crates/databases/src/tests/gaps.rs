//! Losses that a write-back can't repair in time stop the ledger, or are reported.

use std::time::Duration;

use oncegate_core::domain::Clock;
use oncegate_ledger::suite::requests::{begin, executing, owner, request, unknown};
use tokio::{join, time::sleep};
use uuid::Uuid;

use super::harness::{Gateway, SECOND, SESSION_TIMEOUT, START, World};
use crate::{
    AfterRestart, accept_loss, amend_rules, assess,
    operator::admin::Admin,
    rules,
    store::{
        connection::Connection,
        rows::{Head, KEYS},
    },
};

async fn trusting(world: &World) -> Gateway {
    world.gateway_with(|it, _| it.options.after_restart = AfterRestart::Trust).await
}

#[tokio::test(start_paused = true)]
async fn a_gap_that_is_too_large_stops_the_ledger_and_accept_loss_keeps_all_that_is_known() {
    let world = World { write_back: 8 << 10, ..World::new().await };
    let gateway = world.gateway().await;
    let standby = world.cluster.backup();
    for key in 1..40 {
        gateway.pay(key).await;
    }
    let last = gateway.pay(40).await;
    world.cluster.fail_over_to(standby);

    gateway.never_runs(1).await;
    assert!(gateway.trouble().contains("ledger.write_back had no room"), "{}", gateway.trouble());
    let (said, kept) = (assess(&world.settings()).await.unwrap().unwrap(), world.count(KEYS));
    let gone: usize =
        said.rsplit("up to ").next().unwrap().lines().next().unwrap().parse().unwrap();
    assert!(kept > 0 && (40..=42).contains(&(kept + gone)), "{kept}: {said}");
    assert!(said.contains(&format!("keys written back: {kept},")), "{said}");

    accept_loss(&world.settings(), "test").await.unwrap();
    assert_eq!(gateway.replay(40).await, last);
    owner(begin(&gateway.ledger, request(1)).await);
    assert_eq!(assess(&world.settings()).await.unwrap(), None);
}

#[tokio::test(start_paused = true)]
async fn the_lost_keys_of_a_stopped_gateway_are_not_counted_as_none() {
    for is_wiped in [true, false] {
        let world = World::new().await;
        world.gateway().await.ledger.close().await;
        let mut backup = world.cluster.backup();
        let backed_up_at = world.clock.wall();
        sleep(SECOND).await;
        let earlier = world.gateway().await;
        earlier.pay(1).await;
        earlier.ledger.close().await;
        let later = world.gateway().await;
        later.pay(2).await;

        if is_wiped {
            backup.rows.clear();
        }
        world.cluster.servers()[0].rows = backup.rows;

        later.never_runs(1).await;
        let said = assess(&world.settings()).await.unwrap().unwrap();
        assert!(said.contains("keys written back: 1\n"), "{said}");
        assert!(said.contains("are gone; their number is unknown"), "{said}");
        assert_eq!(said.contains("all keys from before"), is_wiped, "{said}");
        let since = said.split("served after ").nth(1).and_then(|rest| rest.split(',').next());
        assert!(since.is_none_or(|it| it <= &*backed_up_at.to_rfc3339()), "{said}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_lost_change_of_the_key_rules_stops_the_ledger() {
    let world = World::new().await;
    let (gateway, settings) = (world.gateway().await, world.settings());
    let mut connection = Connection::new(&*settings.driver, SECOND);
    let contact = connection.contact().await.unwrap();
    assert!(rules::write(&mut connection, &contact, b"old".to_vec()).await.unwrap());
    let standby = world.cluster.backup();
    amend_rules(&settings, &|_| Some(b"new".to_vec())).await.unwrap();
    gateway.pay(1).await;

    world.cluster.fail_over_to(standby);

    gateway.never_runs(1).await;
    assert!(gateway.trouble().contains("key rules"), "{}", gateway.trouble());
}

#[tokio::test(start_paused = true)]
async fn a_lost_seal_stops_the_ledger() {
    let world = World::new().await;
    let gateway = world.gateway().await;
    let standby = world.cluster.backup();
    gateway.pay(1).await;
    let seal = |head: &Head| {
        Ok(Head { phase: head.standing().sealed_for(Uuid::new_v4())?, ..head.clone() })
    };
    Admin::new(&world.settings()).change_head(seal).await.unwrap();
    sleep(2 * SECOND).await;

    world.cluster.fail_over_to(standby);

    gateway.never_runs(2).await;
}

#[tokio::test(start_paused = true)]
async fn trust_does_not_pass_over_the_gateways_since_a_backup() {
    let world = World::new().await;
    let earlier = trusting(&world).await;
    let backup = world.cluster.backup();
    earlier.pay(1).await;
    sleep(Duration::from_mins(2)).await;
    earlier.ledger.close().await;
    let later = trusting(&world).await;

    world.cluster.fail_over_to(backup);

    later.never_runs(1).await;
}

#[tokio::test(start_paused = true)]
#[ignore = "is slow: run tests/run.sh"]
async fn a_late_gateway_whose_link_breaks_after_its_write_back_stops_nothing() {
    for millis in 0..40 {
        let world = World::new().await;
        let (late, other) = join!(trusting(&world), trusting(&world));
        let standby = world.cluster.backup();
        let paid = late.pay(1).await;
        late.cut();
        world.cluster.fail_over_to(standby);
        other.ready().await;
        late.heal();
        while world.count(KEYS) == 0 {
            sleep(Duration::from_millis(1)).await;
        }
        sleep(Duration::from_millis(millis)).await;
        late.cut();
        sleep(SECOND).await;
        late.heal();

        assert_eq!(late.replay(1).await, paid, "{millis}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_gateway_that_returns_after_accept_loss_still_writes_back() {
    let world = World::new().await;
    let (away, other) = join!(world.gateway(), world.gateway());
    let standby = world.cluster.backup();
    let paid = away.pay(1).await;
    away.cut();
    world.cluster.fail_over_to(standby);
    sleep(SESSION_TIMEOUT).await;
    accept_loss(&world.settings(), "test").await.unwrap();

    away.heal();
    sleep(2 * SECOND).await;

    assert_eq!(other.replay(1).await, paid);
}

#[tokio::test(start_paused = true)]
async fn a_gateway_that_returns_after_accept_loss_and_another_failover_blocks_no_roll_call() {
    let world = World::new().await;
    let standby = world.cluster.backup();
    let away = world.gateway().await;
    let paid = away.pay(1).await;
    away.cut();
    world.cluster.fail_over_to(standby);
    accept_loss(&world.settings(), "test").await.unwrap();
    world.cluster.fail_over_to(world.cluster.backup());

    away.heal();

    assert_eq!(away.replay(1).await, paid);
}

#[tokio::test(start_paused = true)]
async fn a_gateway_that_trust_has_passed_over_frees_no_key_and_marks_a_second_run() {
    let world = World::new().await;
    let (late, other) = join!(trusting(&world), trusting(&world));
    let standby = world.cluster.backup();
    // Its tokens are then higher than the next ones of the new server.
    for _ in 0..200 {
        late.ready().await;
    }
    let paid = [late.pay(1).await, late.pay(2).await];
    owner(begin(&late.ledger, request(3)).await).release().await.unwrap();
    late.give_up(4).await;
    late.cut();
    world.cluster.fail_over_to(standby);
    other.pay(2).await;
    let unharmed = other.pay(3).await;
    let unsent = owner(begin(&other.ledger, request(4)).await);

    late.heal();
    sleep(2 * SECOND).await;
    drop(unsent.release().await);

    assert_eq!([other.replay(1).await, late.replay(3).await], [paid[0].clone(), unharmed]);
    let twice = other.replay(2).await;
    assert_eq!((twice.attempt, &twice.response), (2, &paid[1].response));
    assert!(unknown(begin(&other.ledger, request(4)).await).may_have_run);
}

#[tokio::test(start_paused = true)]
async fn a_holder_does_not_free_a_key_that_a_late_gateway_may_have_run() {
    let world = World::new().await;
    let (late, other) = join!(trusting(&world), trusting(&world));
    let standby = world.cluster.backup();
    late.give_up(1).await;
    late.cut();
    world.cluster.fail_over_to(standby);
    other.ready().await;
    let unsent = owner(begin(&other.ledger, request(1)).await);

    late.heal();
    sleep(2 * SECOND).await;
    unsent.release().await.unwrap();

    assert!(unknown(begin(&other.ledger, request(1)).await).may_have_run);
}

#[tokio::test(start_paused = true)]
async fn a_step_of_the_wall_clock_does_not_make_a_gap_too_long_for_trust() {
    let (world, (clock, control)) = (World::new().await, Clock::with_steps(START));
    let gateway = world
        .gateway_with(|settings, _| {
            (settings.clock, settings.options.after_restart) = (clock, AfterRestart::Trust);
        })
        .await;
    let standby = world.cluster.backup();
    control.step_wall(START.after(3600 * SECOND));
    let paid = gateway.pay(1).await;

    world.cluster.fail_over_to(standby);

    assert_eq!(gateway.replay(1).await, paid);
}

#[tokio::test(start_paused = true)]
async fn a_holder_that_takes_its_key_back_does_not_free_what_a_late_gateway_may_have_run() {
    let world = World::new().await;
    let (late, other) = join!(trusting(&world), trusting(&world));
    let standby = world.cluster.backup();
    late.give_up(1).await;
    late.cut();
    world.cluster.fail_over_to(standby);
    other.ready().await;
    let hold = executing(&other.ledger, request(1)).await;
    late.heal();
    sleep(2 * SECOND).await;

    hold.reacquire().await.unwrap().release().await.unwrap();

    assert!(unknown(begin(&other.ledger, request(1)).await).may_have_run);
}

#[tokio::test(start_paused = true)]
async fn a_stopping_gateway_that_finds_too_large_a_gap_still_writes_back_what_it_has() {
    let world = World { write_back: 4 << 10, ..World::new().await };
    let stopping = world.gateway_with(|settings, _| settings.options.sessions = 1).await;
    let standby = world.cluster.backup();
    for key in 1..20 {
        stopping.pay(key).await;
    }
    let last = stopping.pay(20).await;
    world.cluster.fail_over_to(standby);

    stopping.ledger.close().await;

    let successor = world.gateway().await;
    assert!(successor.trouble().contains("had no room"), "{}", successor.trouble());
    accept_loss(&world.settings(), "test").await.unwrap();
    assert_eq!(successor.replay(20).await, last);
}
