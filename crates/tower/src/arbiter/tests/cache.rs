//! The memory that the replay cache takes, counted by the allocator, and what it forgets.

use oncegate_core::domain::{AttemptId, FencingToken, Fingerprint, KeyId, Record};
use oncegate_ledger::{
    Begun, BoxFuture, End, EndError, Ended, Held, Hold, Ledger, Operator,
    codec::{Codec, Stored},
};

use super::{
    scripted::first_intent,
    tampered::{Quirks, gateway, keyed, paid, send},
    *,
};
use crate::arbiter::cache::ReplayCache;

/// A record as an execution leaves it: each part in memory of its own.
fn executed(lines: usize, body: usize) -> Record {
    let mut headers = HeaderMap::new();
    for line in 0..lines {
        let name = HeaderName::from_bytes(format!("x-header-{line}").as_bytes()).unwrap();
        headers.append(name, HeaderValue::from_str("0123456789abcdef").unwrap());
    }
    let response = StoredResponse::new(
        StatusCode::CREATED,
        headers,
        StoredBody::Kept(vec![b'x'; body].into()),
    );
    Record {
        attempt_id: AttemptId::random(),
        attempt: 1,
        token: FencingToken::new(1),
        fingerprint: Fingerprint {
            recipe: Arc::new(Recipe::new(BodyMode::Raw, Vec::new(), true)),
            digest: [0; 32],
            outline: None,
        },
        origin: Origin {
            route: "charges".into(),
            gateway: "gateway-1-0123456789abcdef".into(),
            request_id: "0123456789abcdef0123456789abcdef".into(),
            trace: None,
            link: None,
        },
        response: response.compact(),
        name: None,
        completed_at: Timestamp::from_millis(0),
        expires_at: Timestamp::from_millis(0),
    }
}

/// The same as it is read from an ensemble.
fn read(lines: usize, body: usize) -> Record {
    let (codec, key) = (Codec::default().with_summary(), KeyId::from_bytes([1; 32]));
    let value = Bytes::from(codec.encode_record(&key, &executed(lines, body)));
    let Ok(Stored::Completed(record)) = codec.decode(&key, &value) else { panic!("a record") };
    record
}

/// Inserts `times` as much as fits into a cache, so that it has dropped records of every age. Returns the bytes
/// that this allocated.
fn fill(bound: u64, times: u64, record: impl Fn() -> Record) -> u64 {
    let count = times * bound / record().memory() as u64;
    let mut filled = None;
    let measured = allocation_counter::measure(|| {
        let cache = ReplayCache::new(bound, Clock::system());
        for number in 0..count {
            let mut key = [0; 32];
            key[..8].copy_from_slice(&number.to_le_bytes());
            cache.insert(KeyId::from_bytes(key), &Arc::new(record()), WAIT, 0);
        }
        filled = Some(cache);
    });
    measured.bytes_current.try_into().unwrap()
}

#[test]
#[ignore = "is slow: run tests/run.sh"]
fn a_full_cache_uses_its_whole_limit_and_not_more() {
    const BOUND: u64 = 4 << 20;
    for (lines, body) in [(0, 0), (2, 50), (10, 300), (40, 0), (5, 2_000), (5, 60_000)] {
        for (origin, taken) in [
            ("executed", fill(BOUND, 3, || executed(lines, body))),
            ("read", fill(BOUND, 3, || read(lines, body))),
        ] {
            let share = taken * 100 / BOUND;
            assert!(
                (50..=100).contains(&share),
                "{share} %: {lines} lines, {body} bytes, {origin}"
            );
        }
    }
}

/// A quick sample of the test above. It drops more records, because the cache also remembers some dropped keys.
#[test]
fn a_small_cache_stays_within_its_limit_with_empty_and_with_large_responses() {
    const BOUND: u64 = 512 << 10;
    for (lines, body) in [(0, 0), (5, 20_000)] {
        let share = fill(BOUND, 20, || executed(lines, body)) * 100 / BOUND;
        assert!((50..=100).contains(&share), "{share} %: {lines} lines, {body} bytes");
    }
}

#[test]
fn a_record_whose_read_began_before_an_erasure_is_not_replayed_after_it() {
    let (cache, key) = (ReplayCache::new(1 << 20, Clock::system()), KeyId::from_bytes([1; 32]));
    let record = Arc::new(executed(1, 1));
    cache.insert(key, &record, Duration::from_hours(1), 0);
    assert!(cache.get(&key, 0).is_some());
    assert!(cache.get(&key, 1).is_none());

    cache.insert(key, &record, Duration::from_hours(1), 0);

    assert!(cache.get(&key, 1).is_none());
}

#[tokio::test(start_paused = true)]
async fn an_expired_response_leaves_the_cache_although_no_request_comes() {
    let (world, minute) = (World::new(), Duration::from_mins(1));
    assert_eq!(answer_of(&world.request("a").await), 1);

    sleep(world.policy.retention.completed.saturating_sub(minute)).await;
    assert!(world.arbiter.cached_bytes() > 0);
    // The manual says that it leaves within 30 seconds.
    sleep(minute + Duration::from_secs(31)).await;

    assert_eq!(world.arbiter.cached_bytes(), 0);
    assert_eq!(world.executions(), 1);
}

#[tokio::test(start_paused = true)]
async fn an_erased_response_leaves_the_cache_although_no_request_comes() {
    let world = World::new();
    send(&world, keyed(&world, "erased"), paid).await;

    world.ledger.erase(keyed(&world, "erased").key).await.unwrap();

    assert_eq!(world.arbiter.cached_bytes(), 0);
    send(&world, keyed(&world, "later"), paid).await;
    assert!(world.arbiter.cached_bytes() > 0, "later responses are cached again");
}

#[tokio::test(start_paused = true)]
async fn a_response_that_is_erased_while_a_retry_reads_it_is_not_replayed_to_the_next_retry() {
    let world = World::new();
    let key = keyed(&world, "k").key;
    world.request("a").await;
    let other = world.clone().with_begin(|ledger, ids| {
        Box::pin(async move {
            let read = ledger.begin_either(ids).await;
            sleep(WAIT).await;
            read
        })
    });
    let stored = StoredLimits::default();
    other.arbiter.resize(Limits { max_waiters_per_key: 1, replay_cache: 1 << 20, stored });
    let erase = async {
        sleep(WAIT / 2).await;
        world.ledger.erase(key).await.unwrap();
        // This request lets the cache notice the erasure before the old response reaches it.
        send(&other, keyed(&other, "unrelated"), paid).await;
    };
    tokio::join!(other.request("a"), erase);

    let retry = other.request("a").await;

    let Verdict::Replay { record, .. } = retry else { panic!("{retry:?}") };
    assert!(record.response.is_tombstone(), "{record:?}");
}

/// Stores its response at once, and says so only after [`WAIT`].
struct SlowToReply(Hold);

impl Held for SlowToReply {
    fn end(self: Box<Self>, end: End) -> BoxFuture<'static, Result<Ended, EndError>> {
        let End::Commit(response) = end else { panic!("{end:?}") };
        Box::pin(async move {
            let ended = self.0.commit(response).await;
            sleep(WAIT).await;
            ended
        })
    }

    fn lost(&self) -> BoxFuture<'static, ()> {
        self.0.lost()
    }
}

#[tokio::test(start_paused = true)]
async fn a_response_that_is_erased_before_its_commit_is_acknowledged_is_not_replayed() {
    let world = World::new().with_begin(|ledger, ids| {
        Box::pin(async move {
            let intent = first_intent(ids.current.clone());
            let (side, begun) = ledger.begin_either(ids).await?;
            let Begun::Owner(hold) = begun else { return Ok((side, begun)) };
            let gate = hold.gate().clone();
            Ok((side, Begun::Owner(Hold::new(&intent, gate, Box::new(SlowToReply(hold))))))
        })
    });
    let stored = StoredLimits::default();
    world.arbiter.resize(Limits { max_waiters_per_key: 1, replay_cache: 1 << 20, stored });
    let key = keyed(&world, "k").key;
    let erase = async {
        sleep(WAIT / 2).await;
        world.ledger.erase(key).await.unwrap();
        // This lets the cache notice the erasure before the response reaches it.
        assert_eq!(world.arbiter.cached_bytes(), 0);
    };
    tokio::join!(world.request("a"), erase);

    let retry = world.request("a").await;

    let Verdict::Replay { record, .. } = retry else { panic!("{retry:?}") };
    assert!(record.response.is_tombstone(), "{record:?}");
    assert_eq!(world.executions(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_lower_limit_shrinks_the_cache_and_loses_no_response() {
    const LOWER: u64 = 4096;
    let world = World::new();
    let pay = |number: u32| send(&world, keyed(&world, &format!("key-{number}")), paid);
    for number in 1..=20 {
        pay(number).await;
    }
    assert!(world.arbiter.cached_bytes() > LOWER);

    let stored = StoredLimits::default();
    world.arbiter.resize(Limits { max_waiters_per_key: 1, replay_cache: LOWER, stored });

    for number in 1..=20 {
        assert_eq!(answer_of(&pay(number).await), number);
        assert!(world.arbiter.cached_bytes() <= LOWER);
    }
}

/// The layer makes this look-up to find out whether a request follows a stored redirect.
#[tokio::test(start_paused = true)]
async fn a_retry_gets_its_whole_response_after_a_look_up_that_left_out_the_body() {
    let world = World::new();
    send(&world, keyed(&world, "k"), paid).await;
    let other = gateway(&world, Quirks { omits_bodies: true, ..Quirks::default() });
    let call = keyed(&other, "k");
    assert!(other.arbiter.completed(call.key, &call).await.unwrap().is_some());

    let retry = send(&other, call, paid).await;

    assert_eq!(answer_of(&retry), 1);
}
