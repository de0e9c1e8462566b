//! The sweeper keeps up with many keys, on servers in memory.

use std::{ops::Range, sync::Arc, time::Duration};

use futures_util::future::join_all;
use metrics_exporter_prometheus::PrometheusBuilder;
use oncegate_core::domain::{AttemptId, Cause, Clock, KeyId, Timestamp};
use oncegate_ledger::{
    Begin, Begun, DecideError, Ledger, Operator,
    suite::requests::{COMPLETED, answer, begin, completed, executing, request},
};
use sha2::{Digest, Sha256};
use tokio::time::{Instant, sleep};
use zookeeper_client::CreateMode;

use super::harness::{TICK, new_root, open, resign, settings_with};
use crate::{
    Settings, ZooKeeper,
    attempt::lock::{Lock, SWEEPER},
    bulk::Keys,
    hints::search::search,
    memory::{Fault, Servers},
    record_store::{Pace, memory::Memory},
    sweep,
};

const ROUND_TRIP: Duration = Duration::from_millis(30);
const KEYS: u32 = 3000;

/// With a store, if there is a `pace`.
async fn start(pace: Option<Pace>) -> (Servers, Arc<ZooKeeper>) {
    let clock = Clock::following_tokio(Timestamp::from_millis(1_800_000_000_000));
    let servers = Servers::start(1, clock.clone(), TICK, Duration::ZERO);
    servers.cause(Fault::Slow { host: 0, by: ROUND_TRIP });
    let records = pace.map(|pace| (Arc::new(Memory::new()) as _, pace));
    let settings = Settings { records, ..settings_with("/dedup", Servers::addresses(0), clock) };
    (servers, Arc::new(ZooKeeper::open(settings).await.unwrap()))
}

fn numbered(number: u32, retention: Duration) -> Begin {
    let key = KeyId::from_bytes(Sha256::digest(number.to_be_bytes()).into());
    let mut request = Begin { key, ..request(0) };
    request.retention.completed = retention;
    request
}

async fn pay(ledger: &Arc<ZooKeeper>, keys: u32, retention: Duration) {
    pay_these(ledger, 0..keys, retention).await;
}

async fn pay_these(ledger: &Arc<ZooKeeper>, numbers: Range<u32>, retention: Duration) {
    let any = Arc::clone(ledger) as Arc<dyn Ledger>;
    let mut payments = tokio::task::JoinSet::new();
    for number in numbers {
        let any = Arc::clone(&any);
        payments.spawn(async move {
            executing(&any, numbered(number, retention))
                .await
                .commit(answer("paid"))
                .await
                .unwrap();
        });
    }
    payments.join_all().await;
}

/// How many keys have a node.
fn nodes(servers: &Servers, ledger: &ZooKeeper) -> i32 {
    (0..256).map(|it| servers.node(&ledger.core.layout.shard(it)).unwrap().1.num_children).sum()
}

async fn skip_retention(ledger: &ZooKeeper) {
    sleep(Duration::from_millis(2)).await;
    ledger.core.time().pass(COMPLETED + Duration::from_mins(6));
}

#[tokio::test(start_paused = true)]
#[ignore = "is slow: run tests/run.sh"]
async fn a_thousand_keys_a_second_are_swept_from_far_away_also_with_a_record_store() {
    let (interval, overlap) = (Duration::from_hours(1), Duration::ZERO);
    for pace in [None, Some(Pace { interval, overlap, max_waiting: u32::MAX, moves: false })] {
        let (servers, ledger) = start(pace).await;
        pay(&ledger, KEYS, COMPLETED).await;
        skip_retention(&ledger).await;
        let (session, started) = (ledger.core.sessions.any().unwrap(), Instant::now());
        assert_eq!(sweep::pass(&ledger.core, &session).await.unwrap().deleted, u64::from(KEYS));
        assert!(started.elapsed() < Duration::from_secs(3), "{:?}", started.elapsed());
        assert_eq!(nodes(&servers, &ledger), 0);
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "is slow: run tests/run.sh"]
async fn a_response_is_read_once_until_it_expires_and_is_swept_before_the_usual_pass() {
    let (servers, ledger) = start(None).await;
    pay(&ledger, KEYS, Duration::from_mins(12)).await;
    sleep(Duration::from_secs(30)).await;
    let reads = servers.records_read();
    sleep(Duration::from_mins(10)).await;
    assert_eq!((servers.records_read(), nodes(&servers, &ledger)), (reads, KEYS.cast_signed()));
    sleep(Duration::from_mins(6)).await;
    assert_eq!(nodes(&servers, &ledger), KEYS.cast_signed());
    sleep(Duration::from_secs(50)).await;
    assert_eq!(nodes(&servers, &ledger), 0);
}

#[tokio::test(start_paused = true)]
#[ignore = "is slow: run tests/run.sh"]
async fn a_key_that_begins_again_before_its_response_is_swept_stays() {
    let (servers, ledger) = start(None).await;
    pay(&ledger, 2, Duration::from_mins(1)).await;
    sleep(Duration::from_mins(2)).await;
    pay(&ledger, 1, COMPLETED).await;
    sleep(Duration::from_mins(10)).await;
    assert_eq!(nodes(&servers, &ledger), 1);
    completed(begin(&(ledger as Arc<dyn Ledger>), numbered(0, COMPLETED)).await);
}

#[tokio::test(start_paused = true)]
async fn a_sweep_that_loses_a_reply_leaves_no_lock() {
    for round_trips in 0..12 {
        let (servers, ledger) = start(None).await;
        pay(&ledger, 20, COMPLETED).await;
        skip_retention(&ledger).await;
        let session = ledger.core.sessions.any().unwrap();
        let cut = async {
            sleep(round_trips * ROUND_TRIP + ROUND_TRIP / 2).await;
            servers.disconnect(0);
        };
        let (swept, ()) = tokio::join!(sweep::pass(&ledger.core, &session), cut);
        assert!(swept.is_err());
        let own = session.client.ephemerals("/dedup").await.unwrap();
        assert!(own.iter().all(|path| !path.contains("-lock-")), "{round_trips}: {own:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_free_key_runs_at_any_moment_of_its_sweep() {
    for is_released in [true, false] {
        for round_trips in 0..10 {
            let (_servers, ledger) = start(None).await;
            let any = Arc::clone(&ledger) as Arc<dyn Ledger>;
            let hold = executing(&any, request(0)).await;
            if is_released {
                let token = hold.token();
                hold.abandon(Cause::TimedOut).await.unwrap();
                ledger.release(request(0).key, token).await.unwrap();
            } else {
                hold.commit(answer("paid")).await.unwrap();
                skip_retention(&ledger).await;
            }
            let session = ledger.core.sessions.any().unwrap();
            let retry = async {
                sleep(round_trips * ROUND_TRIP + ROUND_TRIP / 2).await;
                begin(&any, request(0)).await
            };

            let (swept, begun) = tokio::join!(sweep::pass(&ledger.core, &session), retry);

            swept.unwrap();
            assert!(matches!(begun, Begun::Owner(_)), "{is_released}, {round_trips}: {begun:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_sweeper_that_hangs_delays_a_request_for_a_while_and_is_no_holder() {
    let (_servers, ledger) = start(None).await;
    pay(&ledger, 1, COMPLETED).await;
    skip_retention(&ledger).await;
    let (session, request) = (ledger.core.sessions.any().unwrap(), numbered(0, COMPLETED));
    let paths = ledger.core.layout.key(&request.key);
    let _lock = Lock::enqueue(&session, &paths, AttemptId::random(), SWEEPER).await.unwrap();

    let forced = ledger.force(request.key, None, Duration::from_secs(30)).await;
    let begun = begin(&(ledger as Arc<dyn Ledger>), request).await;

    assert!(matches!(forced, Err(DecideError::Absent)), "{forced:?}");
    assert!(matches!(begun, Begun::InProgress), "{begun:?}");
}

#[tokio::test(start_paused = true)]
#[ignore = "is slow: run tests/run.sh"]
async fn the_search_for_unknown_keys_and_the_mover_need_few_round_trips() {
    let (interval, overlap) = (Duration::from_secs(5), Duration::ZERO);
    let (servers, ledger) =
        start(Some(Pace { interval, overlap, max_waiting: u32::MAX, moves: true })).await;
    pay(&ledger, KEYS, COMPLETED).await;
    let (session, started) = (ledger.core.sessions.any().unwrap(), Instant::now());
    assert!(search(&ledger.core, &session).await.unwrap().is_empty());
    assert!(started.elapsed() < 30 * ROUND_TRIP, "{:?}", started.elapsed());
    sleep(interval + Duration::from_secs(2)).await;
    assert_eq!(nodes(&servers, &ledger), 0);
}

/// One key is locked, one has a node that the sweeper doesn't know, and one has lost its record.
async fn odd_keys_do_not_hold_up_the_others(ledger: &Arc<ZooKeeper>) {
    let session = ledger.core.sessions.any().unwrap();
    resign(ledger).await;
    // With real servers on a busy machine, a heartbeat behind all payments would come too late for the lease.
    for first in (0..KEYS).step_by(100) {
        pay_these(ledger, first..KEYS.min(first + 100), COMPLETED).await;
    }
    let paths = |number| ledger.core.layout.key(&numbered(number, COMPLETED).key);
    let _lock = Lock::enqueue(&session, &paths(0), AttemptId::random(), b"").await.unwrap();
    session.client.create(&paths(1).child("note"), b"", CreateMode::Persistent).await.unwrap();
    session.client.delete(&paths(2).record).await.unwrap();
    skip_retention(ledger).await;

    sweep::pass(&ledger.core, &session).await.unwrap();

    let shards: Vec<_> = (0..256).map(|it| ledger.core.layout.shard(it)).collect();
    let lists = join_all(shards.iter().map(|it| session.client.children(it)));
    assert_eq!(lists.await.into_iter().map(|it| it.unwrap().unwrap().len()).sum::<usize>(), 2);
    assert_eq!(session.client.children(&paths(0).node).await.unwrap().unwrap().len(), 2);
    assert_eq!(session.client.children(&paths(1).node).await.unwrap().unwrap(), ["note"]);
}

#[tokio::test(start_paused = true)]
#[ignore = "is slow: run tests/run.sh"]
async fn a_locked_key_stays_and_the_others_are_swept() {
    let (_servers, ledger) = start(None).await;
    odd_keys_do_not_hold_up_the_others(&ledger).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs ZooKeeper: run tests/run.sh"]
async fn a_locked_key_stays_and_the_others_are_swept_from_real_servers() {
    odd_keys_do_not_hold_up_the_others(&open(&new_root()).await).await;
}

#[tokio::test(start_paused = true)]
async fn a_reader_begins_with_a_small_round_whatever_others_have_read() {
    let (_servers, ledger) = start(None).await;
    let keys: Vec<_> = (0..2000).map(|it| numbered(it, COMPLETED).key).collect();
    let session = ledger.core.sessions.any().unwrap();
    let mut small = Keys::new(&session.client, &ledger.core.layout, &keys);
    while small.next().await.unwrap().is_some() {}
    let mut reads = Keys::new(&session.client, &ledger.core.layout, &keys);
    assert_eq!(reads.next().await.unwrap().unwrap().len(), 32);
}

#[tokio::test(start_paused = true)]
async fn the_locks_of_a_batch_are_counted_and_leave_room_for_payments() {
    let (_servers, ledger) = start(None).await;
    let session = ledger.core.sessions.any().unwrap();
    let _payments: Vec<_> = (0..7599).map(|_| session.register(AttemptId::random())).collect();
    let mut batch = session.register(AttemptId::random());
    assert_eq!((batch.count_locks(1000), session.room()), (101, 300));
    drop(batch);
    assert_eq!(session.room(), 401);
}

#[tokio::test(start_paused = true)]
async fn a_small_batch_gets_all_its_locks_and_gives_all_its_room_back() {
    let (_servers, ledger) = start(None).await;
    let session = ledger.core.sessions.any().unwrap();
    let room = session.room();

    for keys in 1..=3 {
        let mut batch = session.register(AttemptId::random());
        assert_eq!(batch.count_locks(keys), keys);
        drop(batch);
        assert_eq!(session.room(), room, "after a batch of {keys} keys");
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "is slow: run tests/run.sh"]
async fn an_erasure_shows_in_the_gauges_within_five_minutes_also_after_an_early_pass() {
    let recorder = PrometheusBuilder::new().build_recorder();
    let _local = metrics::set_default_local_recorder(&recorder);
    let (servers, ledger) = start(None).await;
    // These cause a pass after nine minutes.
    pay(&ledger, 1100, Duration::from_mins(4)).await;
    let any = Arc::clone(&ledger) as Arc<dyn Ledger>;
    let keys = [2000, 2001].map(|number| numbered(number, COMPLETED));
    for key in &keys {
        executing(&any, key.clone()).await.commit(answer("paid")).await.unwrap();
    }
    sleep(Duration::from_mins(1)).await;
    for key in &keys {
        ledger.erase(key.key).await.unwrap();
        sleep(Duration::from_mins(5)).await;
    }
    let records = keys.map(|it| servers.node(&ledger.core.layout.key(&it.key).record).unwrap());
    let bytes: usize = records.iter().map(|(data, _)| data.len()).sum();
    let text = recorder.handle().render();
    assert!(text.contains(&format!("\noncegate_stored_bytes {bytes}\n")), "{bytes}: {text}");
}

#[tokio::test(start_paused = true)]
async fn an_expired_key_that_runs_again_shows_in_the_gauges_within_five_minutes() {
    let recorder = PrometheusBuilder::new().build_recorder();
    let _local = metrics::set_default_local_recorder(&recorder);
    let (_servers, ledger) = start(None).await;
    pay(&ledger, 1, Duration::from_mins(1)).await;
    sleep(Duration::from_mins(2)).await;
    let any = ledger as Arc<dyn Ledger>;
    executing(&any, numbered(0, COMPLETED)).await.abandon(Cause::TimedOut).await.unwrap();
    sleep(Duration::from_mins(5)).await;
    let text = recorder.handle().render();
    assert!(text.contains("\noncegate_keys_stored{state=\"unknown\"} 1\n"), "{text}");
}

#[tokio::test(start_paused = true)]
async fn callers_that_stall_hold_up_no_other_read() {
    let (_servers, ledger) = start(None).await;
    let session = ledger.core.sessions.any().unwrap();
    session.root.forget_if(|_| true);
    let mut stalled: Vec<_> = (0..500).map(|_| Box::pin(ledger.core.root(&session))).collect();
    for read in &mut stalled {
        let mut context = std::task::Context::from_waker(std::task::Waker::noop());
        assert!(read.as_mut().poll(&mut context).is_pending());
    }
    let read = tokio::time::timeout(Duration::from_secs(1), ledger.core.root(&session));
    read.await.unwrap().unwrap();
}
