//! Batches and the sweeper under load.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use oncegate_core::domain::{Cause, KeyId, Retention};
use oncegate_ledger::{
    Begin,
    suite::requests::{answer, begin, completed, executing, request},
};
use tokio::{
    runtime::Handle,
    task::JoinSet,
    time::{Instant, sleep},
};

use super::{
    harness::{Gateway, SECOND, START, World},
    memory::Fault,
};
use crate::store::{
    Row,
    rows::{self, KEYS, NOTES},
};

const MILLISECOND: Duration = Duration::from_millis(1);

/// That of the store in memory.
const ROUND_TRIP: Duration = Duration::from_millis(2);

fn numbered(number: u32) -> Begin {
    let mut key = [1; 32];
    key[28..].copy_from_slice(&number.to_be_bytes());
    Begin { key: KeyId::from_bytes(key), ..request(0) }
}

async fn with_one_session(world: &World) -> Gateway {
    world.gateway_with(|settings, _| settings.options.sessions = 1).await
}

fn add_expired_note(world: &World, number: u32, age: Duration) {
    let rank = rows::expiry_rank(START.before(age));
    let row = Row { version: 1, rank, value: Bytes::from_static(b"note") };
    world.cluster.servers()[0].rows.insert(rows::name(NOTES, &number.to_be_bytes()), row);
}

/// The most rows that the sweeper deletes at once.
async fn largest_sweep(world: &World) -> usize {
    let _gateway = world.gateway().await;
    for number in 0..1500 {
        add_expired_note(world, number, 600 * SECOND);
    }
    let stored = || world.cluster.servers()[0].rows.len();
    let mut largest = 0;
    for _ in 0..11_000 {
        let before = stored();
        sleep(MILLISECOND).await;
        largest = largest.max(before.saturating_sub(stored()));
    }
    assert_eq!(world.count(NOTES), 0);
    largest
}

/// Begins 1,500 keys at once, and returns the sizes of their batches.
async fn burst(gateway: &Gateway) -> Vec<usize> {
    let mut begins = JoinSet::new();
    for key in 0..1500 {
        let ledger = Arc::clone(&gateway.ledger);
        begins.spawn(async move { ledger.begin(numbered(key)).await });
    }
    let _holds = begins.join_all().await;
    gateway.link.plan().sizes.clone()
}

/// Pays for three seconds. Returns the longest wait for an intent.
async fn pay_every(gateway: &Gateway, pause: Duration, call: Duration) -> Duration {
    let (mut payments, until) = (JoinSet::new(), Instant::now() + 3 * SECOND);
    for key in (0..).take_while(|_| Instant::now() < until) {
        let ledger = Arc::clone(&gateway.ledger);
        payments.spawn(async move {
            let started = Instant::now();
            let hold = executing(&ledger, numbered(key)).await;
            let waited = started.elapsed();
            sleep(call).await;
            hold.commit(answer("receipt")).await.unwrap();
            waited
        });
        sleep(pause).await;
    }
    payments.join_all().await.into_iter().max().unwrap()
}

#[tokio::test(start_paused = true)]
async fn batches_grow_with_the_queue() {
    let sizes = burst(&with_one_session(&World::new().await).await).await;

    assert_eq!(sizes.iter().max(), Some(&512));
    assert!(sizes[0] <= 64 && sizes.len() <= 7, "{sizes:?}");
}

#[tokio::test(start_paused = true)]
async fn batches_stay_small_while_they_are_slow() {
    let gateway = with_one_session(&World::new().await).await;
    gateway.link.plan().disk = 300 * MILLISECOND;

    assert_eq!(burst(&gateway).await.iter().max(), Some(&64));
}

#[tokio::test(start_paused = true)]
async fn the_batches_of_all_gateways_grow_into_a_sixth_of_a_lock_table() {
    let world = World::new().await;
    world.cluster.servers()[0].status.locks = Some(1800);
    let (gateway, _other) = tokio::join!(with_one_session(&world), world.gateway());
    sleep(2 * SECOND).await;

    assert_eq!(burst(&gateway).await.iter().max(), Some(&100));
}

#[tokio::test(start_paused = true)]
async fn a_busy_gateway_with_a_slow_api_fills_its_batches_and_a_lone_payment_never_waits() {
    let gateway = World::new().await.gateway().await;

    let longest = pay_every(&gateway, 2 * MILLISECOND, SECOND / 2).await;

    assert!(longest > 2 * ROUND_TRIP && longest <= ROUND_TRIP + 5 * MILLISECOND, "{longest:?}");
    let batches = gateway.link.plan().sizes.len();
    assert!(batches < 1600, "{batches}");
    assert!(gateway.shared.core.load.wait().is_some());
    let started = Instant::now();
    executing(&gateway.ledger, request(1)).await.commit(answer("receipt")).await.unwrap();
    assert_eq!(started.elapsed(), 2 * ROUND_TRIP);
}

#[tokio::test(start_paused = true)]
async fn nothing_waits_at_200_a_second_or_with_a_quick_api() {
    for (pause, call) in [(5 * MILLISECOND, SECOND), (2 * MILLISECOND, 50 * MILLISECOND)] {
        let gateway = World::new().await.gateway().await;

        let longest = pay_every(&gateway, pause, call).await;

        assert!(longest <= 2 * ROUND_TRIP, "{longest:?} with {pause:?} between payments");
    }
}

#[tokio::test(start_paused = true)]
async fn the_sweeper_deletes_8000_rows_a_second_from_30_ms_away_and_only_expired_ones() {
    const EXPIRED: u32 = 12_000;
    let world = World::new().await;
    // PostgreSQL's default.
    world.cluster.servers()[0].status.locks = Some(6400);
    let gateway = world.gateway().await;
    gateway.link.plan().distance = 28 * MILLISECOND;
    for number in 0..EXPIRED + 100 {
        // The others have expired, too, but clocks can be five minutes behind.
        let age = if number < EXPIRED { 600 } else { 240 } * SECOND;
        add_expired_note(&world, number, age);
    }
    let stored = || world.cluster.servers()[0].rows.len();
    let before = stored();
    while stored() == before {
        sleep(10 * MILLISECOND).await;
    }

    sleep(SECOND * EXPIRED / 8000).await;

    assert_eq!(world.count(NOTES), 100);
}

#[tokio::test(start_paused = true)]
async fn batches_stay_small_for_a_while_after_a_large_response_was_written_or_found() {
    for (is_found, pause, largest) in [(false, 50, 111), (true, 50, 111), (false, 130, 512)] {
        let world = World::new().await;
        let (writer, reader) = tokio::join!(with_one_session(&world), with_one_session(&world));
        let hold = executing(&writer.ledger, request(1)).await;
        hold.commit(answer("x".repeat(300_000).leak())).await.unwrap();
        reader.replay(1).await;
        sleep(pause * SECOND).await;

        let sizes = burst(if is_found { &reader } else { &writer }).await;

        assert_eq!(sizes.iter().max(), Some(&largest), "{is_found} {pause}");
    }
}

#[tokio::test(start_paused = true)]
async fn the_sweepers_batches_grow_into_a_twelfth_of_a_lock_table() {
    let world = World::new().await;
    world.cluster.servers()[0].status.locks = Some(1200);

    assert_eq!(largest_sweep(&world).await, 100);
}

#[tokio::test(start_paused = true)]
async fn the_sweepers_batches_stay_small_where_payments_wait_behind_them() {
    let world = World::new().await;
    world.cluster.servers()[0].status.max_deletes = Some(64);

    assert_eq!(largest_sweep(&world).await, 64);
}

#[tokio::test(start_paused = true)]
async fn many_expired_unknown_keys_leave_in_batches_and_never_stall_the_sweeper() {
    let world = World::new().await;
    let gateway = world.gateway().await;
    let mut attempts = JoinSet::new();
    for key in 0..1500 {
        let ledger = Arc::clone(&gateway.ledger);
        let retention = Retention { completed: 60 * SECOND, unknown: Some(60 * SECOND) };
        attempts.spawn(async move {
            let hold = executing(&ledger, Begin { retention, ..numbered(key) }).await;
            hold.abandon(Cause::TimedOut).await.unwrap();
        });
    }
    attempts.join_all().await;
    gateway.link.plan().distance = 200 * MILLISECOND;
    while world.count(KEYS) == 1500 {
        sleep(SECOND).await;
    }
    add_expired_note(&world, 0, 600 * SECOND);

    sleep(8 * SECOND).await;

    assert_eq!(world.count(NOTES), 0);
    assert!((1..1200).contains(&world.count(KEYS)), "{}", world.count(KEYS));
    sleep(180 * SECOND).await;
    assert_eq!(world.count(KEYS), 0);
}

#[tokio::test(start_paused = true)]
async fn a_payment_needs_no_task_of_the_ledger() {
    let gateway = World::new().await.gateway().await;
    let tasks = || Handle::current().metrics().num_alive_tasks();
    let before = tasks();

    let pay = async {
        executing(&gateway.ledger, request(1)).await.commit(answer("receipt")).await.unwrap();
    };
    tokio::join!(pay, async {
        sleep(MILLISECOND).await;
        assert_eq!(tasks(), before);
        sleep(ROUND_TRIP).await;
        assert_eq!(tasks(), before);
    });
}

#[tokio::test(start_paused = true)]
async fn a_close_stores_a_response_whose_caller_has_left_at_any_moment() {
    for fault in [None, Some(Fault::LostRequest), Some(Fault::LostReply)] {
        for millis in 0..6 {
            let world = World::new().await;
            let (one, other) = tokio::join!(world.gateway(), world.gateway());
            let hold = executing(&one.ledger, request(1)).await;
            one.link.plan().faults = vec![fault];

            let commit = hold.commit(answer("receipt"));
            drop(tokio::time::timeout(millis * MILLISECOND, commit).await);
            one.ledger.close().await;

            let record = completed(begin(&other.ledger, request(1)).await);
            assert_eq!(record.response, answer("receipt"));
        }
    }
}
