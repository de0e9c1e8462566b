//! A lease is as long as the manual says, also while writes are slow or the session's timeout changes.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU32, Ordering},
    },
    time::Duration,
};

use metrics_exporter_prometheus::PrometheusBuilder;
use oncegate_ledger::suite::requests::{answer, begin, completed, executing, request};
use tokio::time::{Instant, sleep, timeout};

use super::{
    SECOND, STEP, TICK, TIMEOUT, gateway, is_heartbeat, is_open, lapse, pausing_call,
    refuse_heartbeats, rig_with, settings, within,
};
use crate::{
    memory::{Fault, traps::Mishap},
    tests::rig::Rig,
};

fn slow(millis: u64) -> Fault {
    Fault::Slow { host: 0, by: Duration::from_millis(millis) }
}

#[tokio::test(start_paused = true)]
async fn the_usual_lease_is_left_at_any_time_also_while_reads_ask_for_extra_heartbeats() {
    // The lower limits allow for the few milliseconds that the writes take.
    for (tick, expected_millis) in [(TICK, 6_950..=8_500), (3 * SECOND, 5_450..=7_500)] {
        let rig = rig_with(tick);
        let mut settings = settings(&rig, 0);
        settings.ensemble.tick_time = tick;
        let (_ledger, session) = gateway(settings).await;
        sleep(TIMEOUT / 2).await;

        for step in 0..200 {
            // These heartbeats follow each other too soon for one to prove the one before.
            if step >= 100 && step % 13 == 0 {
                assert_eq!(timeout(STEP, session.barrier()).await, Ok(true));
            }
            sleep(STEP).await;

            let left = session.lease_left();
            assert!(expected_millis.contains(&left.as_millis()), "{tick:?}, {step}: {left:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_session_gets_a_new_lease_and_keeps_it_while_writes_take_less_than_two_seconds() {
    for millis in [0, 800, 1_400, 1_900] {
        let rig = rig_with(TICK);
        let (ledger, session) = gateway(settings(&rig, 0)).await;
        sleep(TIMEOUT).await;
        let refusal = lapse(&rig, 0, &ledger).await;

        rig.servers.cause(slow(millis));
        drop(refusal);

        assert!(within(TIMEOUT, || ledger.health().is_ok()).await, "no lease with {millis} ms");
        assert!(!within(TIMEOUT, || ledger.health().is_err()).await, "a lapse with {millis} ms");
        assert!(is_open(&rig, &session), "the session was replaced with {millis} ms");
    }
}

#[tokio::test(start_paused = true)]
async fn writes_that_take_almost_a_heartbeat_interval_abort_no_call_of_a_short_session() {
    let rig = Rig::start();
    let ledger = rig.gateway(0).await;
    let hold = executing(&ledger, request(1)).await;

    rig.servers.cause(slow(1_400));

    assert!(timeout(2 * TIMEOUT, hold.lost()).await.is_err(), "the call was aborted");
}

#[tokio::test(start_paused = true)]
async fn a_session_that_is_too_slow_for_a_lease_is_kept_for_its_paused_call_and_then_given_up() {
    let rig = rig_with(TICK);
    let (ledger, session) = gateway(settings(&rig, 0)).await;
    let (other, _) = gateway(settings(&rig, 1)).await;
    let hold = pausing_call(&ledger, 1).await;
    let refusal = lapse(&rig, 0, &ledger).await;
    let blames_slow_writes = || ledger.health().unwrap_err().to_string().contains("too slow");
    assert!(!blames_slow_writes());

    rig.servers.cause(slow(2_300));
    drop(refusal);

    assert!(timeout(3 * TIMEOUT, hold.lost()).await.is_err(), "the call was aborted");
    assert!(blames_slow_writes());
    timeout(TIMEOUT, hold.commit(answer("paid"))).await.unwrap().unwrap();
    assert_eq!(completed(begin(&other, request(1)).await).response, answer("paid"));
    // Another session may find a faster server.
    assert!(within(TIMEOUT, || !is_open(&rig, &session)).await, "the idle session stays");
}

#[tokio::test(start_paused = true)]
async fn a_call_is_aborted_before_the_shortest_timeout_that_any_server_gives() {
    for (first, elsewhere) in [(3 * TIMEOUT, TIMEOUT), (TIMEOUT, 3 * TIMEOUT)] {
        let rig = rig_with(TICK);
        let mut settings = settings(&rig, 0);
        settings.ensemble.session_timeout = first;
        let (ledger, session) = gateway(settings).await;
        let hold = executing(&ledger, request(1)).await;
        sleep(TIMEOUT / 2).await;

        // The servers in memory all give the same timeout, so the test reports the other one.
        session.limit_timeout(elsewhere);
        rig.servers.cause(Fault::CutOff { host: 0 });

        assert!(timeout(TIMEOUT / 2, hold.lost()).await.is_err(), "too early with {first:?}");
        assert!(timeout(TIMEOUT / 4, hold.lost()).await.is_ok(), "too late with {first:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_session_that_has_become_too_short_takes_no_key_until_another_replaces_it() {
    let rig = rig_with(TICK);
    let (ledger, session) = gateway(settings(&rig, 0)).await;
    let hold = executing(&ledger, request(1)).await;
    sleep(TIMEOUT / 2).await;

    session.limit_timeout(2 * TICK);
    timeout(TICK, hold.lost()).await.expect("the call is aborted");
    let lapsed = Instant::now();

    // Each lease of this session would end within a second, and abort the calls that began in it.
    assert!(within(TIMEOUT + TICK, || ledger.health().is_ok()).await, "no other session");
    assert!(lapsed.elapsed() > TIMEOUT / 2, "a lease after {:?}", lapsed.elapsed());
}

#[tokio::test(start_paused = true)]
async fn a_session_is_reported_as_connected_only_with_a_lease_and_a_connection() {
    let recorder = PrometheusBuilder::new().build_recorder();
    let _local = metrics::set_default_local_recorder(&recorder);
    let shows = |line: &str| recorder.handle().render().lines().any(|it| it == line);
    let is = |state| shows(&format!("zk_session_state{{session=\"0\",state=\"{state}\"}} 1"));
    let rig = rig_with(TICK);
    let (ledger, _) = gateway(settings(&rig, 0)).await;
    assert!(is("connected"));

    let refusal = lapse(&rig, 0, &ledger).await;
    assert!(is("suspended") && shows("zk_lease_lapses_total 1"));

    drop(refusal);
    sleep(TIMEOUT / 2).await;
    assert!(is("connected") && shows("zk_lease_lapses_total 1"));

    rig.servers.cause(Fault::CutOff { host: 0 });
    rig.servers.disconnect(0);
    sleep(SECOND).await;
    assert!(is("suspended") && ledger.health().is_ok());
}

/// Servers that throttle their clients are overloaded already.
#[tokio::test(start_paused = true)]
async fn refused_heartbeats_are_repeated_soon_but_do_not_flood_the_servers() {
    let rig = rig_with(TICK);
    let (_ledger, _) = gateway(settings(&rig, 0)).await;
    let refusal = refuse_heartbeats(&rig, 0);
    timeout(TIMEOUT, refusal.sprung()).await.unwrap();

    sleep(2 * SECOND).await;

    assert!((5..=50).contains(&refusal.caught()), "{} heartbeats", refusal.caught());
}

#[tokio::test(start_paused = true)]
async fn an_idle_session_writes_every_one_and_a_half_seconds_also_with_a_short_tick() {
    for tick in [TICK, SECOND] {
        let rig = rig_with(tick);
        let mut settings = settings(&rig, 0);
        settings.ensemble.tick_time = tick;
        let (_ledger, _) = gateway(settings).await;
        sleep(TIMEOUT / 2).await;
        let heartbeats = Arc::new(AtomicU32::new(0));
        let counter = Arc::clone(&heartbeats);
        // This trap only counts, and catches nothing.
        let _trap = rig.servers.trap_each(0, Mishap::LoseRequest, move |operations| {
            counter.fetch_add(is_heartbeat(operations).into(), Ordering::SeqCst);
            false
        });

        sleep(15 * SECOND).await;

        let count = heartbeats.load(Ordering::SeqCst);
        assert!((9..=11).contains(&count), "{count} heartbeats with {tick:?}");
    }
}
