//! A failover meets a request, a write-back or an accepted loss that is under way, or only just done.

use std::time::Duration;

use oncegate_ledger::suite::requests::{answer, begin, completed, executing, owner, request};
use tokio::{join, time::sleep};

use super::{
    harness::{SECOND, SESSION_TIMEOUT, World},
    memory::{Fault, Server},
    primaries::{add, trusting},
};
use crate::{AfterRestart, accept_loss, store::rows::KEYS};

#[tokio::test(start_paused = true)]
async fn a_reply_from_a_primary_that_the_gateway_has_left_runs_no_key() {
    let world = World::new().await;
    let on_old = trusting(&world, &[1]).await;
    on_old.ready().await;
    add(&world, Server::promote);
    let on_new = trusting(&world, &[0]).await;
    let paid = on_new.pay(1).await;
    // The next survey comes before this reply, and the lane's time limit after it.
    on_old.link.plan().faults.push(Some(Fault::SlowReply(Duration::from_millis(3500))));

    let (begun, ()) = join!(begin(&on_old.ledger, request(1)), async {
        sleep(Duration::from_millis(10)).await;
        assert_eq!(world.count(KEYS), 1, "the old primary has taken the intent");
        on_old.heal();
    });

    assert_eq!(completed(begun), paid);
}

#[tokio::test(start_paused = true)]
async fn a_failover_that_undoes_an_accepted_loss_stops_the_ledger() {
    let world = World::new().await;
    world.gateway().await.ledger.close().await;
    let standby = world.cluster.backup();
    accept_loss(&world.settings(), "test").await.unwrap();
    let (idle, dead) = join!(world.gateway(), world.gateway());
    dead.pay(1).await;
    dead.shared.stop();

    world.cluster.fail_over_to(standby);

    idle.never_runs(1).await;
}

#[tokio::test(start_paused = true)]
async fn an_attempt_keeps_its_lease_while_its_intent_is_written_back() {
    let world = World::new().await;
    let gateway = world.gateway().await;
    let standby = world.cluster.backup();
    let hold = owner(begin(&gateway.ledger, request(1)).await);

    world.cluster.fail_over_to(standby);
    sleep(5 * SECOND).await;

    hold.gate().open().unwrap();
    hold.commit(answer("receipt")).await.unwrap();
    assert_eq!(gateway.replay(1).await.response, answer("receipt"));
}

#[tokio::test(start_paused = true)]
async fn an_earlier_session_whose_row_is_busy_during_a_write_back_blocks_no_roll_call() {
    let world = World::new().await;
    let (gateway, _other) = join!(world.gateway(), world.gateway());
    let mut standby = world.cluster.backup();
    let earlier = gateway.shared.core.usable().unwrap().session;
    gateway.cut();
    sleep(2 * SESSION_TIMEOUT).await;
    gateway.heal();
    let paid = gateway.pay(1).await;

    standby.locked.insert(earlier.name());
    world.cluster.fail_over_to(standby);
    sleep(2 * SECOND).await;
    world.cluster.servers()[0].locked.clear();

    assert_eq!(gateway.replay(1).await, paid);
}

#[tokio::test(start_paused = true)]
async fn a_gateway_that_was_passed_over_after_its_write_back_stops_nothing() {
    let world = World::new().await;
    let away = world
        .gateway_with(|settings, _| {
            (settings.options.after_restart, settings.options.sessions) = (AfterRestart::Trust, 1);
        })
        .await;
    // The standby misses the roll call after the restart, so its head will never name the gateway's server.
    let standby = world.cluster.backup();
    world.cluster.servers()[0].restart();
    away.ready().await;
    // Without a replay, the batch with the key is the last of the write-back.
    executing(&away.ledger, request(1)).await.commit(answer("receipt")).await.unwrap();
    world.cluster.fail_over_to(standby);
    while world.count(KEYS) == 0 {
        sleep(Duration::from_millis(1)).await;
    }
    away.cut();
    trusting(&world, &[]).await.ready().await;

    away.heal();

    assert_eq!(away.replay(1).await.response, answer("receipt"));
}
