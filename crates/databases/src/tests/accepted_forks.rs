//! A gateway goes on serving from an old primary, after a loss was accepted on the new one.

use std::sync::Arc;

use oncegate_core::domain::Record;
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

/// Retries a key at `gateway`, while `cut_off` needs five more seconds to reach both servers.
async fn replay_while_healing(gateway: &Gateway, key: u8, cut_off: &Gateway) -> Arc<Record> {
    let heal = async {
        sleep(5 * SECOND).await;
        cut_off.heal();
    };
    join!(gateway.replay(key), heal).0
}

async fn accept_on_new(world: &World) {
    accept_without(world, 0).await;
}

async fn accept_without(world: &World, server: usize) {
    let command = world.cluster.link();
    command.plan().cut = vec![server];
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
    for restarts in [false, true] {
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

        assert_eq!(replay_while_healing(&newcomer, 1, &on_old).await, paid);
        newcomer.pay(2).await;
        on_old.pay(3).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_gateway_that_regains_the_chosen_server_runs_no_key_before_the_write_back() {
    for phase in 0..3 {
        let world = World::new().await;
        add(&world, Server::promote);
        accept_on_new(&world).await;
        let on_new = trusting(&world, &[0]).await;
        on_new.ready().await;
        world.cluster.servers()[1].is_down = true;
        on_new.heal();
        let on_old = trusting(&world, &[1]).await;
        let paid = on_old.pay(1).await;
        sleep(SESSION_TIMEOUT + phase * SECOND).await;

        world.cluster.servers()[1].is_down = false;

        assert_eq!(replay_while_healing(&on_new, 1, &on_old).await, paid);
    }
}

#[tokio::test(start_paused = true)]
async fn gateways_still_wait_for_the_write_back_when_the_old_primary_stops() {
    let world = World::new().await;
    let on_old = cut_off(&world).await;
    accept_on_new(&world).await;
    let paid = on_old.pay(2).await;
    let newcomer = world.gateway().await;
    sleep(SECOND).await;

    world.cluster.servers()[0].is_down = true;

    assert_eq!(replay_while_healing(&newcomer, 2, &on_old).await, paid);
}

#[tokio::test(start_paused = true)]
async fn gateways_still_wait_for_the_write_back_when_the_old_primary_stops_with_its_fence() {
    let world = World::new().await;
    let on_old = cut_off(&world).await;
    accept_on_new(&world).await;
    let paid = on_old.pay(2).await;
    let stop = async {
        while !is_stopped(&world, 0) {
            sleep(SECOND / 1000).await;
        }
        world.cluster.servers()[0].is_down = true;
    };

    let (newcomer, ()) = join!(world.gateway(), stop);

    assert_eq!(replay_while_healing(&newcomer, 2, &on_old).await, paid);
}

#[tokio::test(start_paused = true)]
async fn a_promoted_copy_that_never_passes_its_roll_call_stops_no_payment() {
    for is_killed in [false, true] {
        let world = World::new().await;
        let (on_copy, gone) = (world.gateway().await, world.gateway().await);
        join!(on_copy.ready(), gone.ready());
        let backup = world.cluster.backup();
        on_copy.pay(1).await;
        gone.shared.stop();
        on_copy.link.plan().cut = vec![0];
        add(&world, Server::promote);
        world.cluster.servers()[0] = backup;
        world.cluster.servers()[0].restart();
        sleep(2 * SESSION_TIMEOUT).await;
        accept_without(&world, 1).await;
        assert!(on_copy.ledger.health().is_err());
        let on_chosen = trusting(&world, &[1]).await;
        on_chosen.ready().await;
        if is_killed {
            on_copy.shared.stop();
        }

        on_chosen.heal();
        sleep(5 * SESSION_TIMEOUT).await;

        on_chosen.pay(2).await;
    }
}

#[tokio::test(start_paused = true)]
async fn later_keys_never_run_again_when_only_a_promoted_replica_of_the_old_primary_has_them() {
    let world = World::new().await;
    let on_old = trusting(&world, &[1]).await;
    on_old.ready().await;
    add(&world, Server::restart);
    accept_on_new(&world).await;
    let on_new = trusting(&world, &[0]).await;
    on_new.ready().await;
    on_old.pay(1).await;
    on_old.shared.stop();
    world.cluster.servers()[0].promote();

    on_new.heal();
    sleep(2 * SESSION_TIMEOUT).await;

    on_new.never_runs(1).await;
}

#[tokio::test(start_paused = true)]
async fn a_gateway_returns_to_a_server_that_it_has_left_if_the_loss_is_accepted_there() {
    let world = World::new().await;
    let moved = trusting(&world, &[]).await;
    moved.ready().await;
    moved.link.plan().cut = vec![0];
    add(&world, Server::promote);
    sleep(2 * SESSION_TIMEOUT).await;
    accept_without(&world, 1).await;
    let paid = moved.pay(1).await;

    moved.heal();
    sleep(2 * SESSION_TIMEOUT).await;

    assert_eq!(moved.replay(1).await, paid);
    assert!(is_stopped(&world, 1) && !is_stopped(&world, 0));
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

    assert_eq!(replay_while_healing(&newcomer, 2, &on_old).await, paid);
    assert_eq!(newcomer.replay(3).await, paid_on_old);
}
