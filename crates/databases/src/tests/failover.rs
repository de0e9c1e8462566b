//! No key runs on a server until all gateways have found their writes there.

use std::{assert_matches, time::Duration};

use oncegate_ledger::{
    Begun, CurrentRules, EndError,
    suite::requests::{answer, begin, completed, executing, owner, patient, request, unknown},
};
use tokio::time::{Instant, sleep};

use super::harness::{SECOND, SESSION_TIMEOUT, World};
use crate::{AfterRestart, ROLL_CALL, accept_loss, init, store::rows};

#[tokio::test(start_paused = true)]
async fn a_failover_that_loses_nothing_delays_the_answer_by_a_roll_call() {
    let world = World::new().await;
    let (one, other) = tokio::join!(world.gateway(), world.gateway());
    let hold = executing(&one.ledger, request(1)).await;
    world.cluster.fail_over_to(world.cluster.backup());

    let started = Instant::now();
    hold.commit(answer("receipt")).await.unwrap();

    assert!(
        (ROLL_CALL..ROLL_CALL + SECOND).contains(&started.elapsed()),
        "{:?}",
        started.elapsed()
    );
    completed(begin(&other.ledger, request(1)).await);
}

#[tokio::test(start_paused = true)]
async fn without_write_back_a_lost_key_stops_all_gateways_until_the_loss_is_accepted() {
    let world = World::without_write_back().await;
    let (one, other) = tokio::join!(world.gateway(), world.gateway());
    one.pay(1).await;
    let standby = world.cluster.backup();
    one.pay(2).await;
    let hold = executing(&one.ledger, request(3)).await;
    let (token, generation) = (hold.token(), other.ledger.generation());
    world.cluster.fail_over_to(standby);

    tokio::join!(other.never_runs(2), hold.lost());
    assert!(other.trouble().contains("has lost writes"), "{}", other.trouble());
    assert!(world.gateway().await.trouble().contains("accept-loss"));

    let (late, accepted) = tokio::join!(hold.commit(answer("late")), async {
        accept_loss(&world.settings(), "test").await
    });
    accepted.unwrap();
    assert_matches!(late, Err(EndError::NotStored { .. }));
    for gateway in [&one, &other] {
        completed(begin(&gateway.ledger, request(1)).await);
    }
    assert!(owner(begin(&other.ledger, request(3)).await).token() > token);
    assert_ne!(other.ledger.generation(), generation);
}

#[tokio::test(start_paused = true)]
async fn after_accept_loss_a_response_is_stored_if_its_intent_has_survived() {
    let world = World::without_write_back().await;
    let (one, dying) = tokio::join!(world.gateway(), world.gateway());
    let survived = executing(&one.ledger, request(1)).await;
    let standby = world.cluster.backup();
    let lost = executing(&one.ledger, request(2)).await;
    dying.shared.stop();
    world.cluster.fail_over_to(standby);
    drop(tokio::join!(survived.commit(answer("receipt")), lost.commit(answer("lost"))));

    accept_loss(&world.settings(), "test").await.unwrap();

    let newcomer = world.gateway().await;
    sleep(SECOND).await;
    assert_eq!(newcomer.replay(1).await.response, answer("receipt"));
    owner(begin(&newcomer.ledger, request(2)).await);
}

#[tokio::test(start_paused = true)]
async fn a_silent_gateway_blocks_the_roll_call_and_does_not_stop_the_ledger_again() {
    let world = World::new().await;
    let (one, other) = tokio::join!(world.gateway(), world.gateway());
    other.cut();
    let standby = world.cluster.backup();
    one.pay(1).await;
    one.cut();
    world.cluster.fail_over_to(standby);
    other.heal();

    other.never_runs(1).await;

    let (trouble, silent) = (other.trouble(), &one.shared.core.settings.gateway);
    assert!(trouble.contains(&**silent) && trouble.contains("accept-loss"), "{trouble}");
    accept_loss(&world.settings(), "test").await.unwrap();
    other.pay(2).await;
    one.heal();
    completed(begin(&one.ledger, request(2)).await);
    sleep(SESSION_TIMEOUT).await;
    other.pay(3).await;
}

#[tokio::test(start_paused = true)]
async fn after_a_reboot_of_everything_gateways_need_no_person() {
    for after_restart in [AfterRestart::Verify, AfterRestart::Trust] {
        let world = World::new().await;
        let before = world.gateway().await;
        let _hold = executing(&before.ledger, request(1)).await;
        before.shared.stop();
        match after_restart {
            AfterRestart::Verify => world.cluster.servers()[0].restart(),
            AfterRestart::Trust => world.cluster.servers()[0].promote(),
        }

        let started = Instant::now();
        let after = world.gateway_with(|it, _| it.options.after_restart = after_restart).await;
        while after.ledger.health().is_err() {
            sleep(SECOND / 10).await;
        }

        assert!(started.elapsed() < SESSION_TIMEOUT + ROLL_CALL);
        unknown(begin(&after.ledger, patient(1)).await);
    }
}

#[tokio::test(start_paused = true)]
async fn a_gateway_never_returns_to_an_old_primary() {
    for restarts in [false, true] {
        let world = World::new().await;
        let gateway = world.gateway().await;
        gateway.cut();
        let mut standby = world.cluster.backup();
        standby.promote();
        world.cluster.servers().push(standby);
        gateway.link.plan().cut = vec![0];
        gateway.pay(1).await;
        if restarts {
            world.cluster.servers()[0].restart();
        }

        gateway.link.plan().cut = vec![1];
        gateway.never_runs(1).await;

        gateway.heal();
        completed(begin(&gateway.ledger, request(1)).await);
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "is slow: run tests/run.sh"]
async fn a_session_whose_end_a_failover_undoes_does_not_block_the_roll_call() {
    for millis in (0..1500).step_by(50) {
        let world = World::without_write_back().await;
        let (one, other) = tokio::join!(world.gateway(), world.gateway());
        one.cut();
        sleep(SECOND).await;
        let standby = world.cluster.backup();
        sleep(2 * SESSION_TIMEOUT).await;
        other.shared.stop();
        one.heal();
        sleep(Duration::from_millis(millis)).await;
        world.cluster.fail_over_to(standby);

        sleep(2 * SESSION_TIMEOUT).await;

        // Only the other gateway is missing, unless a batch of the next session was lost.
        let trouble = one.trouble();
        let is_own = trouble.contains(&*one.shared.core.settings.gateway);
        assert_eq!(is_own, trouble.contains("has lost writes"), "{millis} ms: {trouble}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_wiped_store_runs_no_key_of_a_running_gateway_even_after_init() {
    for is_init_first in [false, true] {
        let world = World::without_write_back().await;
        let one = world.gateway().await;
        one.pay(1).await;
        world.cluster.servers()[0].rows.clear();
        if !is_init_first {
            sleep(2 * SECOND).await;
        }

        init(&world.settings(), false).await.unwrap();

        world.gateway().await.never_runs(1).await;
        accept_loss(&world.settings(), "test").await.unwrap();
        assert_matches!(begin(&one.ledger, request(1)).await, Begun::Owner(_));
    }
}

#[tokio::test(start_paused = true)]
async fn another_ledger_is_not_adopted_because_of_a_loss_in_its_own_past() {
    let (world, foreign) = (World::without_write_back().await, World::new().await);
    accept_loss(&foreign.settings(), "long ago").await.unwrap();
    let gateway = world.gateway().await;
    gateway.pay(1).await;

    world.cluster.fail_over_to(foreign.cluster.backup());

    gateway.never_runs(1).await;
    accept_loss(&world.settings(), "test").await.unwrap();
    owner(begin(&gateway.ledger, request(1)).await);
}

#[tokio::test(start_paused = true)]
async fn a_pinned_gateway_leaves_another_ledger_alone_and_returns_to_its_own() {
    let (world, foreign) = (World::new().await, World::new().await);
    let id = init(&world.settings(), false).await.unwrap();
    let gateway =
        world.gateway_with(|it, _| it.key_rules = CurrentRules::for_ledger(Some(id))).await;
    gateway.pay(1).await;

    let own = std::mem::replace(&mut world.cluster.servers()[0], foreign.cluster.backup());

    gateway.never_runs(1).await;
    assert_eq!(world.cluster.backup().rows, foreign.cluster.backup().rows);
    world.cluster.servers()[0] = own;
    completed(begin(&gateway.ledger, request(1)).await);
}

#[tokio::test(start_paused = true)]
async fn a_gateway_that_has_only_seen_a_stop_puts_it_back_after_a_restore() {
    let world = World::new().await;
    let mut backup = world.cluster.backup();
    let before = world.gateway().await;
    before.pay(1).await;
    world.cluster.servers()[0] = backup.clone();
    sleep(2 * SECOND).await;
    before.shared.stop();
    let after = world.gateway().await;

    backup.restart();
    world.cluster.servers()[0] = backup;

    after.never_runs(1).await;
}

#[tokio::test(start_paused = true)]
async fn a_gateway_passes_over_a_host_that_hangs() {
    let world = World::new().await;
    let working = world.cluster.backup();
    world.cluster.servers().push(working);
    world.cluster.servers()[0].hangs = true;

    let gateway = world.gateway().await;

    sleep(SESSION_TIMEOUT).await;
    gateway.pay(1).await;
}

#[tokio::test(start_paused = true)]
async fn a_lost_attempt_leaves_the_key_of_a_later_one_that_has_got_its_version() {
    for takes_key_back in [false, true] {
        let world = World::without_write_back().await;
        let away = world.gateway().await;
        let standby = world.cluster.backup();
        let lost = owner(begin(&away.ledger, request(1)).await);
        let name = rows::key_name(&request(1).key);
        let lost_row = world.cluster.backup().rows[&name].clone();
        away.cut();
        world.cluster.fail_over_to(standby);
        accept_loss(&world.settings(), "test").await.unwrap();
        let other = world.gateway().await;
        other.ready().await;
        let running = executing(&other.ledger, request(1)).await;
        // The new server counts from an earlier version, so this can happen by chance.
        world.cluster.servers()[0].rows.entry(name).and_modify(|row| {
            (row.version, row.rank) = (lost_row.version, lost_row.rank);
        });
        away.heal();
        sleep(2 * SECOND).await;

        if takes_key_back {
            assert_eq!(lost.reacquire().await.unwrap_err(), EndError::LockLost);
        } else {
            lost.release().await.unwrap();
        }

        assert_matches!(begin(&away.ledger, request(1)).await, Begun::InProgress);
        running.commit(answer("receipt")).await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn a_lost_intent_closes_its_gate_before_its_lease_is_over() {
    let world = World::without_write_back().await;
    let gateway = world.gateway().await;
    let standby = world.cluster.backup();
    let unsent = owner(begin(&gateway.ledger, request(1)).await);

    world.cluster.fail_over_to(standby);
    sleep(2 * SECOND).await;

    assert!(unsent.gate().open().is_err());
}

#[tokio::test(start_paused = true)]
async fn without_write_back_lost_heartbeats_stop_the_ledger_for_the_keys_of_others() {
    let world = World::without_write_back().await;
    let idle = world.gateway().await;
    let standby = world.cluster.backup();
    let dead = world.gateway().await;
    dead.pay(1).await;
    dead.shared.stop();
    sleep(2 * SECOND).await;

    world.cluster.fail_over_to(standby);

    idle.never_runs(1).await;
}

#[tokio::test(start_paused = true)]
async fn a_server_without_a_lineage_is_not_taken_to_have_only_restarted() {
    let world = World::empty();
    world.cluster.servers()[0].status.lineage = None;
    init(&world.settings(), false).await.unwrap();
    let dead = world.gateway().await;
    let mut cut_off = world.cluster.backup();
    dead.pay(1).await;
    dead.shared.stop();

    cut_off.restart();
    world.cluster.servers()[0] = cut_off;

    world.gateway().await.never_runs(1).await;
}

#[tokio::test(start_paused = true)]
async fn tokens_after_a_write_back_exceed_the_lost_ones() {
    let world = World::new().await;
    let gateway = world.gateway().await;
    let standby = world.cluster.backup();
    world.cluster.servers()[0].version += 1_000_000;
    let paid = gateway.pay(1).await;

    world.cluster.fail_over_to(standby);

    assert!(gateway.pay(2).await.token > paid.token);
}
