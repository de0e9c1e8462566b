//! A gateway goes on serving from an old primary, after a loss was accepted on the new one.

use std::sync::Arc;

use oncegate_ledger::Ledger;
use tokio::{
    join,
    time::{Instant, sleep},
};

use super::{
    harness::{Gateway, SECOND, SESSION_TIMEOUT, World, settings},
    memory::Server,
    primaries::{add, is_stopped, trusting},
};
use crate::accept_loss;

/// A gateway that reaches only the first server, and has stored key 1 there after the second was promoted.
async fn cut_off(world: &World) -> Gateway {
    let on_old = trusting(world, &[1]).await;
    on_old.ready().await;
    add(world, Server::promote);
    on_old.pay(1).await;
    on_old
}

async fn accept_on_new(world: &World) {
    let command = world.cluster.link();
    command.plan().cut = vec![0];
    accept_loss(&settings(Arc::new(command), world.clock.clone()), "test").await.unwrap();
    sleep(5 * SECOND).await;
}

#[tokio::test(start_paused = true)]
async fn later_keys_of_a_gateway_that_is_gone_never_run_again() {
    for (restarts, is_killed) in [(false, true), (true, true), (false, false)] {
        let world = World::new().await;
        let on_old = cut_off(&world).await;
        accept_on_new(&world).await;
        if restarts {
            world.cluster.servers()[0].restart();
        }
        on_old.pay(2).await;
        if is_killed {
            on_old.shared.stop();
        } else {
            on_old.ledger.close().await;
        }
        sleep(2 * SESSION_TIMEOUT).await;

        let newcomer = world.gateway().await;

        newcomer.never_runs(2).await;
        assert!(is_stopped(&world, 1));
        // The second acceptance covers them, also when the old primary returns.
        world.cluster.servers()[0].is_down = true;
        accept_on_new(&world).await;
        world.cluster.servers()[0].is_down = false;
        sleep(2 * SESSION_TIMEOUT).await;
        newcomer.pay(3).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_gateway_that_dies_after_the_fence_stops_the_ledger() {
    let world = World::new().await;
    let on_old = cut_off(&world).await;
    accept_on_new(&world).await;
    on_old.pay(2).await;
    let newcomer = world.gateway().await;
    sleep(SECOND).await;
    assert!(is_stopped(&world, 0) && !is_stopped(&world, 1));

    on_old.shared.stop();

    newcomer.never_runs(2).await;
    assert!(is_stopped(&world, 1));
}

#[tokio::test(start_paused = true)]
async fn a_chosen_server_that_returns_runs_no_key_before_the_write_back() {
    for (restarts, delay) in [(false, 0), (false, 5), (true, 0), (true, 5)] {
        let world = World::new().await;
        add(&world, Server::promote);
        accept_on_new(&world).await;
        world.cluster.servers()[1].is_down = true;
        let on_old = trusting(&world, &[1]).await;
        if restarts {
            world.cluster.servers()[0].restart();
        }
        sleep(10 * SESSION_TIMEOUT).await;
        let paid = on_old.pay(1).await;
        world.cluster.servers()[1].is_down = false;

        let newcomer = world.gateway().await;
        let (replayed, ()) = join!(newcomer.replay(1), async {
            sleep(delay * SECOND).await;
            on_old.heal();
        });

        assert_eq!(replayed, paid);
        newcomer.pay(2).await;
        on_old.pay(3).await;
    }
}

#[tokio::test(start_paused = true)]
async fn later_keys_that_are_written_back_stop_no_payment() {
    let world = World::new().await;
    let on_old = cut_off(&world).await;
    accept_on_new(&world).await;
    let paid = on_old.pay(2).await;

    on_old.heal();
    let newcomer = world.gateway().await;
    sleep(5 * SESSION_TIMEOUT).await;

    assert_eq!(newcomer.replay(2).await, paid);
    newcomer.pay(3).await;
}

#[tokio::test(start_paused = true)]
async fn keys_from_before_the_acceptance_stop_no_payment() {
    let world = World::new().await;
    cut_off(&world).await.shared.stop();
    accept_on_new(&world).await;

    let newcomer = world.gateway().await;
    sleep(5 * SESSION_TIMEOUT).await;

    newcomer.pay(2).await;
}

#[tokio::test(start_paused = true)]
async fn a_gateway_that_stops_right_after_the_partition_writes_its_keys_back() {
    let world = World::new().await;
    let on_old = cut_off(&world).await;
    accept_on_new(&world).await;
    let paid = on_old.pay(2).await;

    on_old.heal();
    // The real drivers wait like this while another server takes writes.
    on_old.link.plan().lagging = Some(world.cluster.servers()[0].status.server.clone());
    let (_, newcomer) =
        join!(on_old.shared.close_by(SECOND, Instant::now() + 40 * SECOND), async {
            sleep(SECOND).await;
            world.gateway().await
        });
    sleep(2 * SESSION_TIMEOUT).await;

    assert_eq!(newcomer.replay(2).await, paid);
}

#[tokio::test(start_paused = true)]
async fn heartbeats_after_the_acceptance_stop_no_payment_without_write_back() {
    let world = World::without_write_back().await;
    let on_old = cut_off(&world).await;
    accept_on_new(&world).await;

    on_old.heal();
    sleep(5 * SESSION_TIMEOUT).await;

    on_old.pay(2).await;
}

#[tokio::test(start_paused = true)]
async fn a_busy_old_primary_that_has_restarted_runs_no_key_of_the_chosen_one() {
    let world = World::new().await;
    let on_old = cut_off(&world).await;
    accept_on_new(&world).await;
    let on_new = trusting(&world, &[0]).await;
    let paid = on_new.pay(2).await;
    on_new.ledger.close().await;
    world.cluster.servers()[0].restart();
    let paid_on_old = on_old.pay(3).await;

    let newcomer = world.gateway().await;
    let (replayed, ()) = join!(newcomer.replay(2), async {
        sleep(5 * SECOND).await;
        on_old.heal();
    });

    assert_eq!(replayed, paid);
    assert_eq!(newcomer.replay(3).await, paid_on_old);
}
