//! Two servers have each passed a roll call that the other lacks.

use std::sync::Arc;

use oncegate_ledger::suite::requests::{executing, request};
use tokio::{join, time::sleep};

use super::{
    harness::{Gateway, SECOND, SESSION_TIMEOUT, World, settings},
    memory::Server,
    primaries::{add, is_stopped, stray_after_restarts, trusting},
};
use crate::{
    AfterRestart, accept_loss,
    store::rows::{self, HEAD, Head, SESSION_KEPT, SESSIONS, SessionRow},
};

/// A gateway on each server: the second is promoted, and the first has restarted as a primary.
pub(super) async fn on_both_sides(world: &World) -> (Gateway, Gateway) {
    let on_new = world.gateway().await;
    add(world, Server::promote);
    on_new.link.plan().cut = vec![0];
    world.cluster.servers()[0].restart();
    let on_old = trusting(world, &[1]).await;
    sleep(2 * SESSION_TIMEOUT).await;
    join!(on_old.ready(), on_new.ready());
    (on_old, on_new)
}

fn head(world: &World, server: usize) -> Head {
    Head::decode(&world.cluster.servers()[server].rows[&HEAD].value).unwrap()
}

#[tokio::test(start_paused = true)]
#[ignore = "is slow: run tests/run.sh"]
async fn a_gateway_that_was_only_ready_on_an_old_primary_stops_no_payment() {
    for (stray_runs, shows_promotion) in
        [(true, true), (false, true), (true, false), (false, false)]
    {
        let world = World::new().await;
        let (on_old, on_new) = on_both_sides(&world).await;
        if !shows_promotion {
            world.cluster.servers()[1].restart();
        }
        let paid = on_new.pay(1).await;
        sleep(10 * SESSION_TIMEOUT).await;
        if !stray_runs {
            on_old.shared.stop();
        }

        on_new.heal();
        sleep(5 * SECOND).await;
        assert!(is_stopped(&world, 0) && !is_stopped(&world, 1));

        if stray_runs {
            on_old.heal();
            assert_eq!(on_old.replay(1).await, paid);
        }
        assert_eq!(on_new.pay(2).await, world.gateway().await.replay(2).await);
    }
}

#[tokio::test(start_paused = true)]
async fn an_old_primary_that_has_only_replayed_stops_no_payment() {
    let world = World::new().await;
    let first = world.gateway().await;
    let paid = first.pay(1).await;
    first.ledger.close().await;
    let (on_old, on_new) = on_both_sides(&world).await;
    assert_eq!(on_old.replay(1).await, paid);
    sleep(2 * SECOND).await;

    on_old.heal();
    on_new.heal();
    sleep(SESSION_TIMEOUT).await;

    assert_eq!(on_new.pay(2).await, on_old.replay(2).await);
}

#[tokio::test(start_paused = true)]
async fn an_idle_new_primary_runs_no_key_of_the_old_one() {
    for is_last_batch in [false, true] {
        let world = World::new().await;
        let (on_old, on_new) = on_both_sides(&world).await;
        if is_last_batch {
            let _running = executing(&on_old.ledger, request(1)).await;
            on_old.shared.stop();
        } else {
            on_old.pay(1).await;
            on_old.ledger.close().await;
        }

        on_new.heal();
        sleep(5 * SECOND).await;

        on_new.never_runs(1).await;
        assert!(is_stopped(&world, 0) && is_stopped(&world, 1));
    }
}

#[tokio::test(start_paused = true)]
async fn an_old_primary_with_keys_from_before_the_failover_is_not_given_up() {
    let world = World::new().await;
    let dying = trusting(&world, &[1]).await;
    dying.ready().await;
    add(&world, Server::promote);
    dying.pay(1).await;
    dying.shared.stop();
    world.cluster.servers()[0].restart();
    let (on_old, on_new) = join!(trusting(&world, &[1]), trusting(&world, &[0]));
    join!(on_old.ready(), on_new.pay(2));

    on_new.heal();
    sleep(5 * SECOND).await;

    on_new.never_runs(1).await;
}

#[tokio::test(start_paused = true)]
async fn a_key_that_came_just_before_the_fence_of_an_idle_server_never_runs_again() {
    let world = World::new().await;
    let (on_old, on_new) = on_both_sides(&world).await;
    on_old.pay(1).await;
    on_old.shared.stop();
    let (stopped, replaced_by) = (Some("replaced".to_owned()), Some("memory:2".to_owned()));
    let fenced = Head { stopped, replaced_by, was_idle: true, ..head(&world, 0) };
    world.cluster.servers()[0].rows.get_mut(&HEAD).unwrap().value = fenced.encode();

    on_new.heal();
    sleep(5 * SECOND).await;

    on_new.never_runs(1).await;
}

#[tokio::test(start_paused = true)]
async fn the_sessions_of_an_earlier_release_count_as_having_stored_keys() {
    let world = World::new().await;
    let (on_old, on_new) = on_both_sides(&world).await;
    on_old.pay(1).await;
    on_old.shared.stop();
    for (name, row) in &mut world.cluster.servers()[0].rows {
        if name[0] == SESSIONS {
            let session = SessionRow::decode(&row.value).unwrap();
            row.value = rows::json(&SessionRow { changed: None, ..session });
        }
    }

    on_new.heal();
    sleep(5 * SECOND).await;

    on_new.never_runs(1).await;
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
        let (on_old, on_new) = on_both_sides(&world).await;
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
async fn an_accepted_loss_covers_only_the_keys_that_an_old_primary_had_by_then() {
    for (is_paid_later, idle) in [(false, SECOND), (true, SECOND), (true, 300 * SECOND)] {
        let world = World::without_write_back().await;
        let on_old = trusting(&world, &[1]).await;
        on_old.ready().await;
        add(&world, Server::promote);
        on_old.pay(1).await;
        let command = world.cluster.link();
        command.plan().cut = vec![0];
        let settings = settings(Arc::new(command), world.clock.clone());
        accept_loss(&settings, "test").await.unwrap();
        sleep(5 * SECOND).await;
        if is_paid_later {
            on_old.pay(2).await;
        }
        sleep(idle).await;

        world.cluster.servers()[0].is_down = true;
        on_old.heal();
        sleep(SESSION_TIMEOUT).await;

        assert_eq!(is_stopped(&world, 1), is_paid_later);
        if is_paid_later {
            world.gateway().await.never_runs(2).await;
            accept_loss(&settings, "test").await.unwrap();
        }
        on_old.pay(3).await;
    }
}

#[tokio::test(start_paused = true)]
async fn an_old_primary_whose_keys_were_written_back_stops_nothing() {
    for is_swept in [false, true] {
        let world = World::new().await;
        let gateway = world.gateway().await;
        // This replica misses the roll call after the restart, and passes one of its own.
        let mut replica = world.cluster.backup();
        world.cluster.servers()[0].restart();
        gateway.pay(1).await;
        replica.promote();
        world.cluster.servers().push(replica);
        world.cluster.servers()[0].is_down = true;
        let (mut first, mut successor) = (Some(gateway.replay(1).await), None);
        if is_swept {
            gateway.ledger.close().await;
            sleep(SESSION_KEPT + 600 * SECOND).await;
            (first, successor) = (None, Some(world.gateway().await));
            sleep(SESSION_TIMEOUT).await;
        }
        let second = successor.as_ref().unwrap_or(&gateway).pay(2).await;

        world.cluster.servers()[0].restart();
        world.cluster.servers()[0].is_down = false;
        world.cluster.servers()[1].status.clock = Some(world.clock.wall());
        let newcomer = world.gateway().await;
        sleep(SESSION_TIMEOUT).await;

        assert_eq!(newcomer.replay(2).await, second);
        if let Some(first) = first {
            assert_eq!(newcomer.replay(1).await, first);
        }
    }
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
