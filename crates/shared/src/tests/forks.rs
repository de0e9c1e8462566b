//! Two servers have each passed a roll call that the other lacks.

use tokio::{join, time::sleep};

use super::{
    harness::{Gateway, SECOND, SESSION_TIMEOUT, World},
    memory::Server,
    primaries::{add, is_stopped, stray_after_restarts},
};
use crate::{AfterRestart, accept_loss};

/// A gateway that can't reach the servers in `cut`.
async fn trusting(world: &World, cut: &[usize]) -> Gateway {
    world
        .gateway_with(|settings, link| {
            (settings.options.after_restart, link.plan().cut) = (AfterRestart::Trust, cut.to_vec());
        })
        .await
}

#[tokio::test(start_paused = true)]
async fn two_primaries_that_have_both_served_run_no_key_of_the_other() {
    for stray_runs in [true, false] {
        let world = World::new().await;
        let (_, stray) = stray_after_restarts(&world, AfterRestart::Trust).await;
        stray.pay(2).await;
        stray.link.plan().cut = vec![1];
        if !stray_runs {
            stray.ledger.close().await;
        }

        world.cluster.servers()[1].is_down = false;
        let newcomer = trusting(&world, &[]).await;

        join!(newcomer.never_runs(1), newcomer.never_runs(2));
        // Nor does a gateway that reaches only one of them.
        let (on_old, on_new) = join!(trusting(&world, &[1]), trusting(&world, &[0]));
        join!(on_old.never_runs(1), on_new.never_runs(2));
        assert!(on_new.trouble().contains("have both served"), "{}", on_new.trouble());
    }
}

#[tokio::test(start_paused = true)]
async fn accept_loss_opens_either_of_two_primaries_with_the_keys_of_all_running_gateways() {
    for kept in [0, 1] {
        let world = World::new().await;
        let on_new = world.gateway().await;
        add(&world, Server::promote);
        on_new.link.plan().cut = vec![0];
        world.cluster.servers()[0].restart();
        let on_old = trusting(&world, &[1]).await;
        sleep(2 * SESSION_TIMEOUT).await;
        let paid = [on_new.pay(1).await, on_old.pay(2).await];
        on_old.heal();
        on_new.heal();
        sleep(5 * SECOND).await;
        assert!(is_stopped(&world, 0) && is_stopped(&world, 1));

        world.cluster.servers()[1 - kept].is_down = true;
        join!(on_old.never_runs(3), on_new.never_runs(3));
        accept_loss(&world.settings(), "test").await.unwrap();

        assert_eq!([on_old.replay(1).await, on_new.replay(2).await], paid);
        // The operator has decided, so the other server stops nothing when it returns.
        world.cluster.servers()[1 - kept].is_down = false;
        sleep(SESSION_TIMEOUT).await;
        assert_eq!(on_old.pay(3).await, on_new.replay(3).await);
    }
}

#[tokio::test(start_paused = true)]
async fn an_old_primary_whose_keys_were_written_back_stops_nothing() {
    let world = World::new().await;
    let gateway = world.gateway().await;
    // This replica misses the roll call after the restart, and passes one of its own.
    let mut replica = world.cluster.backup();
    world.cluster.servers()[0].restart();
    let first = gateway.pay(1).await;
    replica.promote();
    world.cluster.servers().push(replica);
    world.cluster.servers()[0].is_down = true;
    let second = gateway.pay(2).await;

    world.cluster.servers()[0].restart();
    world.cluster.servers()[0].is_down = false;
    let newcomer = world.gateway().await;
    sleep(SESSION_TIMEOUT).await;

    assert_eq!([newcomer.replay(1).await, newcomer.replay(2).await], [first, second]);
}

#[tokio::test(start_paused = true)]
async fn a_replica_that_was_promoted_by_mistake_stops_nothing() {
    let world = World::new().await;
    let gateway = world.gateway().await;
    add(&world, Server::promote);
    gateway.link.plan().cut = vec![1];
    world.cluster.servers()[0].restart();
    let paid = gateway.pay(1).await;

    gateway.heal();
    sleep(SESSION_TIMEOUT).await;

    assert!(!is_stopped(&world, 0) && !is_stopped(&world, 1));
    assert_eq!(gateway.replay(1).await, paid);
}
