//! While two servers take writes, all gateways use one of them, or none.

use std::sync::Arc;

use oncegate_core::domain::Record;
use tokio::{join, time::sleep};

use super::{
    harness::{Gateway, SECOND, SESSION_TIMEOUT, World},
    memory::Server,
};
use crate::{
    AfterRestart, accept_loss,
    primaries::survey::Survey,
    store::rows::{HEAD, Head, KEYS},
};

/// Adds a second server with the data of the first.
pub(super) fn add(world: &World, change: fn(&mut Server)) {
    let mut copy = world.cluster.backup();
    change(&mut copy);
    world.cluster.servers().push(copy);
}

/// A gateway that can't reach the servers in `cut`.
pub(super) async fn trusting(world: &World, cut: &[usize]) -> Gateway {
    world
        .gateway_with(|settings, link| {
            (settings.options.after_restart, link.plan().cut) = (AfterRestart::Trust, cut.to_vec());
        })
        .await
}

fn keys_at(world: &World, server: usize) -> usize {
    world.cluster.servers()[server].rows.keys().filter(|name| name[0] == KEYS).count()
}

/// What a gateway of an older build would obey.
pub(super) fn is_stopped(world: &World, server: usize) -> bool {
    Head::decode(&world.cluster.servers()[server].rows[&HEAD].value).unwrap().stopped.is_some()
}

#[tokio::test(start_paused = true)]
async fn a_new_gateway_passes_over_an_old_primary_that_has_started_again() {
    for others_run in [true, false] {
        let world = World::new().await;
        let running = world.gateway().await;
        add(&world, Server::promote);
        world.cluster.servers()[0].is_down = true;
        sleep(2 * SECOND).await;
        let paid = running.pay(1).await;
        if !others_run {
            running.ledger.close().await;
        }
        world.cluster.servers()[0].restart();
        world.cluster.servers()[0].is_down = false;

        assert_eq!(world.gateway().await.replay(1).await, paid);

        // Nor does a gateway serve from there that can't reach the new primary.
        let cut_off = world.gateway_with(|_, link| link.plan().cut = vec![1]).await;
        cut_off.never_runs(1).await;
        assert!(is_stopped(&world, 0) && !is_stopped(&world, 1));
        let refusal = accept_loss(&world.settings(), "test").await.unwrap_err().to_string();
        assert!(refusal.contains("memory:1 and memory:2"), "{refusal}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_gateway_that_started_on_an_old_primary_leaves_it_when_the_new_one_has_restarted() {
    let world = World::new().await;
    let (paid, stray) = stray_after_restarts(&world, AfterRestart::Verify).await;

    world.cluster.servers()[1].is_down = false;
    sleep(8 * SECOND).await;

    assert!(is_stopped(&world, 0));
    assert_eq!(stray.replay(1).await, paid);
}

/// Pays key 1 on a promoted server, and restarts both servers. Then starts a gateway while only the old one is up.
pub(super) async fn stray_after_restarts(
    world: &World,
    after_restart: AfterRestart,
) -> (Arc<Record>, Gateway) {
    let running = world.gateway().await;
    add(world, Server::promote);
    world.cluster.servers()[0].is_down = true;
    sleep(2 * SECOND).await;
    let paid = running.pay(1).await;
    running.ledger.close().await;
    for (at, server) in world.cluster.servers().iter_mut().enumerate() {
        let promoted_from = server.status.promoted_from.clone();
        server.restart();
        if after_restart == AfterRestart::Trust {
            // As in PostgreSQL, the promotion still shows.
            server.status.promoted_from = promoted_from;
        } else {
            // As in Redis, only the heads tell them apart.
            server.status.lineage = Some(server.status.server.clone());
        }
        server.is_down = at == 1;
    }
    let stray =
        world.gateway_with(|settings, _| settings.options.after_restart = after_restart).await;
    sleep(2 * SESSION_TIMEOUT).await;
    (paid, stray)
}

#[tokio::test(start_paused = true)]
async fn gateways_stay_with_a_primary_until_it_is_demoted_and_then_write_back() {
    let world = World::new().await;
    let one = world.gateway().await;
    add(&world, Server::promote);
    sleep(SESSION_TIMEOUT).await;
    let newcomer = world.gateway().await;
    let paid = [one.pay(1).await, newcomer.pay(2).await];
    assert_eq!((keys_at(&world, 0), keys_at(&world, 1), is_stopped(&world, 1)), (2, 0, false));

    world.cluster.servers()[0].is_down = true;

    assert_eq!([newcomer.replay(1).await, one.replay(2).await], paid);
}

#[tokio::test(start_paused = true)]
async fn gateways_follow_a_name_that_has_moved() {
    let world = World::new().await;
    let named = || world.gateway_with(|_, link| link.plan().name = Some(0));
    let (one, stale) = join!(named(), named());
    add(&world, Server::promote);
    let paid = stale.pay(1).await;

    one.link.plan().name = Some(1);
    sleep(5 * SECOND).await;

    assert!(is_stopped(&world, 0));
    stale.never_runs(2).await;
    stale.link.plan().name = Some(1);
    assert_eq!(one.replay(1).await, paid);
    assert_eq!((keys_at(&world, 0), keys_at(&world, 1)), (1, 1));
}

#[tokio::test(start_paused = true)]
async fn gateways_join_one_that_can_only_reach_the_promoted_server() {
    let world = World::new().await;
    let (one, other) = join!(world.gateway(), world.gateway());
    add(&world, Server::promote);
    let paid = one.pay(1).await;

    other.link.plan().cut = vec![0];

    assert_eq!(other.replay(1).await, paid);
    assert!(is_stopped(&world, 0));
}

#[tokio::test(start_paused = true)]
async fn trust_gives_a_gateway_on_the_old_primary_a_whole_timeout_after_the_fence() {
    let world = World::new().await;
    let on_old = trusting(&world, &[1]).await;
    on_old.ready().await;
    add(&world, Server::promote);
    let paid = on_old.pay(1).await;
    // Its start takes 8 of the 12 seconds for which the roll call waits.
    let on_new = trusting(&world, &[0]).await;

    on_new.heal();
    let (replayed, ()) = join!(on_new.replay(1), async {
        sleep(8 * SECOND).await;
        on_old.heal();
    });

    assert_eq!(replayed, paid);
}

#[tokio::test(start_paused = true)]
async fn two_servers_that_serve_and_are_not_told_apart_get_no_key() {
    let world = World::new().await;
    let only = |server: usize| {
        world.gateway_with(move |settings, link| {
            (settings.options.after_restart, link.plan().cut) =
                (AfterRestart::Trust, vec![1 - server]);
        })
    };
    add(&world, Server::restart);
    let (one, other) = join!(only(0), only(1));

    one.heal();
    other.heal();
    sleep(5 * SECOND).await;

    let newcomer = world.gateway().await;
    join!(one.never_runs(1), other.never_runs(1), newcomer.never_runs(1));
    assert!(one.trouble().contains("memory:1 and memory:2"), "{}", one.trouble());
    other.shared.stop();
    world.cluster.servers()[1].is_down = true;
    assert_eq!(one.pay(1).await, newcomer.replay(1).await);
}

#[tokio::test(start_paused = true)]
async fn an_empty_server_among_the_hosts_stops_nothing() {
    let world = World::new().await;
    add(&world, Server::promote);
    world.cluster.servers()[0].rows.clear();
    let gateway = world.gateway().await;
    let paid = gateway.pay(1).await;

    assert_eq!(world.gateway().await.replay(1).await, paid);
    assert!(world.cluster.servers()[0].rows.is_empty());
}

#[tokio::test(start_paused = true)]
async fn accept_loss_opens_an_old_primary_only_after_it_has_got_the_keys() {
    let world = World::new().await;
    let gateway = world.gateway_with(|_, link| link.plan().name = Some(0)).await;
    add(&world, Server::promote);
    gateway.link.plan().name = Some(1);
    sleep(SESSION_TIMEOUT).await;
    let paid = gateway.pay(1).await;
    world.cluster.servers()[1].is_down = true;
    gateway.link.plan().name = Some(0);
    gateway.never_runs(1).await;

    accept_loss(&world.settings(), "test").await.unwrap();

    assert_eq!(keys_at(&world, 0), 1);
    assert_eq!(gateway.replay(1).await, paid);
}

#[tokio::test(start_paused = true)]
async fn a_name_that_leads_to_a_copy_that_nobody_promoted_moves_no_gateway() {
    let world = World::new().await;
    let gateway = world.gateway_with(|_, link| link.plan().name = Some(0)).await;
    sleep(5 * SECOND).await;
    add(&world, Server::restart);

    gateway.link.plan().name = Some(1);
    sleep(SESSION_TIMEOUT).await;

    gateway.pay(1).await;
    assert_eq!((keys_at(&world, 0), is_stopped(&world, 0)), (1, false));
}

#[tokio::test(start_paused = true)]
async fn a_promoted_replica_that_missed_a_roll_call_is_not_fenced() {
    let world = World::new().await;
    let gateway = world.gateway().await;
    let mut replica = world.cluster.backup();
    world.cluster.servers()[0].restart();
    let paid = gateway.pay(1).await;
    replica.promote();
    world.cluster.servers().push(replica);
    sleep(SESSION_TIMEOUT).await;

    world.cluster.servers()[0].is_down = true;

    assert_eq!(gateway.replay(1).await, paid);
}

#[tokio::test(start_paused = true)]
async fn a_gateway_that_started_on_the_promoted_server_never_falls_back_on_the_old_one() {
    let world = World::new().await;
    let only = |server: usize| {
        let mut servers = world.cluster.servers();
        (servers[server].is_down, servers[1 - server].is_down) = (false, true);
    };
    add(&world, Server::promote);
    only(1);
    let gateway = world.gateway().await;
    let paid = gateway.pay(1).await;

    only(0);
    gateway.never_runs(2).await;
    only(1);

    assert_eq!(gateway.replay(1).await, paid);
}

#[tokio::test(start_paused = true)]
async fn a_server_that_goes_away_during_a_survey_is_not_chosen() {
    let world = World::new().await;
    add(&world, Server::restart);
    let settings = world.settings();

    let (survey, ()) = join!(Survey::first(&settings), async {
        sleep(SECOND).await;
        world.cluster.servers()[1].is_down = true;
    });

    assert!(survey.several().is_some() && survey.chosen().is_none(), "{survey:?}");
}

#[tokio::test(start_paused = true)]
async fn a_gateway_never_falls_back_on_an_old_redis_that_has_restarted() {
    let world = World::new().await;
    let only = |server: usize| {
        let mut servers = world.cluster.servers();
        (servers[server].is_down, servers[1 - server].is_down) = (false, true);
    };
    let gateway = world.gateway().await;
    add(&world, Server::promote);
    only(1);
    sleep(SESSION_TIMEOUT).await;
    let paid = gateway.pay(1).await;

    world.cluster.servers()[0].restart();
    world.cluster.servers()[0].status.lineage = Some("restarted".to_owned());
    only(0);
    sleep(SESSION_TIMEOUT).await;
    gateway.never_runs(2).await;
    only(1);
    sleep(SESSION_TIMEOUT).await;

    assert_eq!(gateway.replay(1).await, paid);
}

#[tokio::test(start_paused = true)]
async fn the_first_of_three_primaries_is_not_used_because_the_second_is_fenced() {
    let world = World::new().await;
    let running = world.gateway().await;
    add(&world, Server::promote);
    running.link.plan().cut = vec![0];
    sleep(SESSION_TIMEOUT).await;
    let paid = running.pay(1).await;
    let mut third = world.cluster.servers()[1].clone();
    third.promote();
    world.cluster.servers().push(third);
    for cut in [vec![0, 1], vec![0]] {
        running.link.plan().cut = cut;
        sleep(SESSION_TIMEOUT).await;
    }
    assert!(!is_stopped(&world, 0) && is_stopped(&world, 1));

    let newcomer = world.gateway_with(|_, link| link.plan().cut = vec![2]).await;

    newcomer.never_runs(1).await;
    newcomer.heal();
    assert_eq!(newcomer.replay(1).await, paid);
}

#[tokio::test(start_paused = true)]
async fn a_stopping_gateway_leaves_its_keys_on_a_fenced_server_if_no_other_is_left() {
    let world = World::new().await;
    let gateway = world.gateway().await;
    add(&world, Server::promote);
    world.cluster.servers()[0].is_down = true;
    sleep(2 * SECOND).await;
    let paid = gateway.pay(1).await;
    world.cluster.servers()[0].is_down = false;
    sleep(SESSION_TIMEOUT).await;
    world.cluster.servers()[1].is_down = true;
    sleep(SESSION_TIMEOUT).await;
    assert_eq!((is_stopped(&world, 0), keys_at(&world, 0)), (true, 0));

    gateway.ledger.close().await;
    accept_loss(&world.settings(), "test").await.unwrap();

    assert_eq!(world.gateway().await.replay(1).await, paid);
}
