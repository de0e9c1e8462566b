//! Batches and the sweeper under load.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use oncegate_core::domain::KeyId;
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
use crate::{
    rows::{self, NOTES},
    store::Row,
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
async fn the_batches_of_all_gateways_grow_into_half_of_a_lock_table() {
    let world = World::new().await;
    world.cluster.servers()[0].status.locks = Some(600);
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
    let gateway = world.gateway().await;
    gateway.link.plan().distance = 28 * MILLISECOND;
    for number in 0..EXPIRED + 100 {
        // The others have expired, too, but clocks can be five minutes behind.
        let age = if number < EXPIRED { 600 } else { 240 } * SECOND;
        let rank = rows::expiry_rank(START.before(age));
        let row = Row { version: 1, rank, value: Bytes::from_static(b"note") };
        world.cluster.servers()[0].rows.insert(rows::name(NOTES, &number.to_be_bytes()), row);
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
