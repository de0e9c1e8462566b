//! With `after_restart: trust`, a roll call continues without a silent gateway.

use tokio::{join, time::sleep};

use super::{
    harness::{SECOND, SESSION_TIMEOUT, World},
    memory::{Fault, Server},
    primaries::{add, trusting},
};
use crate::{
    AfterRestart,
    operator::admin::Admin,
    session::live_sessions::{LiveSessions, at_risk_since},
};

#[tokio::test(start_paused = true)]
async fn a_gateway_that_reports_to_a_newer_primary_is_not_skipped() {
    // Each moment between two regular surveys.
    for lead in (0..12).map(|quarters| quarters * SECOND / 4) {
        let world = World::new().await;
        let (away, other) = join!(trusting(&world, &[]), trusting(&world, &[]));
        let standby = world.cluster.backup();
        let paid = away.pay(1).await;
        away.link.plan().cut = vec![0];
        world.cluster.fail_over_to(standby);
        sleep(SESSION_TIMEOUT.saturating_sub(lead)).await;

        add(&world, Server::promote);

        assert_eq!(other.replay(1).await, paid, "{lead:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_gateway_that_serves_on_an_old_primary_within_reach_is_not_skipped() {
    for lead in (0..12).map(|quarters| quarters * SECOND / 4) {
        let world = World::new().await;
        let (serving, other) = join!(trusting(&world, &[1]), trusting(&world, &[]));
        serving.ready().await;
        add(&world, Server::promote);
        other.link.plan().cut = vec![0];
        let paid = serving.pay(1).await;
        sleep(SESSION_TIMEOUT.saturating_sub(lead)).await;

        other.heal();
        let (replayed, ()) = join!(other.replay(1), async {
            sleep(SESSION_TIMEOUT / 2).await;
            serving.heal();
        });

        assert_eq!(replayed, paid, "{lead:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn the_shortest_session_timeout_leaves_a_gateway_time_to_notice_a_promotion() {
    for pause in (0..12).map(|quarters| quarters * SECOND / 4) {
        let world = World::new().await;
        let gateway = || {
            world.gateway_with(|settings, _| {
                settings.options.after_restart = AfterRestart::Trust;
                settings.options.session_timeout = 3 * SECOND;
            })
        };
        let (serving, other) = join!(gateway(), gateway());
        serving.ready().await;
        other.link.plan().cut = vec![0];
        sleep(pause).await;
        add(&world, Server::promote);
        let paid = serving.pay(1).await;

        assert_eq!(other.replay(1).await, paid, "{pause:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_gateway_that_dies_during_its_write_back_needs_no_operator() {
    let world = World::new().await;
    let (dying, other) = join!(trusting(&world, &[]), trusting(&world, &[]));
    let standby = world.cluster.backup();
    let paid = dying.pay(1).await;
    dying.cut();
    world.cluster.fail_over_to(standby);
    sleep(2 * SESSION_TIMEOUT / 3).await;
    dying.link.plan().faults.push(Some(Fault::SlowReply(SESSION_TIMEOUT)));
    dying.heal();
    sleep(SECOND).await;
    dying.shared.stop();

    for _ in 0..SESSION_TIMEOUT.as_secs() {
        let health = format!("{:?}", other.ledger.health());
        assert!(!health.contains("accept-loss"), "{health}");
        sleep(SECOND).await;
    }
    assert_eq!(other.replay(1).await, paid);
}

#[tokio::test(start_paused = true)]
async fn a_dead_gateway_is_skipped_although_the_old_primary_takes_writes_again() {
    let world = World::new().await;
    let (dead, other) = join!(trusting(&world, &[]), trusting(&world, &[]));
    let paid = dead.pay(1).await;
    dead.shared.stop();
    add(&world, Server::promote);
    world.cluster.servers()[0].is_down = true;
    sleep(2 * SECOND).await;
    world.cluster.servers()[0].restart();
    world.cluster.servers()[0].is_down = false;

    sleep(SESSION_TIMEOUT).await;

    other.ledger.health().unwrap();
    assert_eq!(other.replay(1).await, paid);
}

#[tokio::test(start_paused = true)]
async fn the_earlier_roll_call_decides_between_two_servers_that_look_alike() {
    for head_start in (4..10).map(|halves| halves * SECOND / 2) {
        let world = World::new().await;
        let (one, other) = join!(trusting(&world, &[1]), trusting(&world, &[]));
        one.pay(1).await;
        add(&world, Server::promote);
        other.link.plan().cut = vec![0];
        world.cluster.servers()[0].is_down = true;
        sleep(head_start).await;
        {
            // As in Redis, a restart hides where the other server was promoted from.
            let old = &mut world.cluster.servers()[0];
            old.restart();
            old.is_down = false;
            old.status.lineage = Some(old.status.server.clone());
        }
        sleep(4 * SECOND).await;
        one.heal();
        other.heal();

        sleep(3 * SESSION_TIMEOUT).await;

        assert_eq!(one.pay(2).await, other.replay(2).await);
    }
}

#[tokio::test(start_paused = true)]
async fn the_span_at_risk_begins_shortly_before_the_first_lost_key() {
    for (is_known_to_standby, has_new_sessions) in [(true, false), (true, true), (false, false)] {
        let world = World::new().await;
        let _witness = world.gateway().await;
        let mut standby = world.cluster.backup();
        let dead = world.gateway().await;
        if is_known_to_standby {
            sleep(SESSION_TIMEOUT).await;
            standby = world.cluster.backup();
        }
        let paid_at = world.clock.wall();
        dead.pay(1).await;
        if has_new_sessions {
            dead.cut();
            sleep(2 * SESSION_TIMEOUT).await;
            dead.heal();
        }
        sleep(SESSION_TIMEOUT).await;
        dead.shared.stop();
        world.cluster.fail_over_to(standby);
        sleep(2 * SECOND).await;

        let (settings, mut live) = (world.settings(), LiveSessions::default());
        live.scan(&mut Admin::new(&settings).connection, &settings).await.unwrap();
        let from = at_risk_since(live.0.values())[&*dead.shared.core.settings.gateway];

        assert!((paid_at.before(2 * SECOND)..=paid_at).contains(&from), "{from:?}, {paid_at:?}");
    }
}
