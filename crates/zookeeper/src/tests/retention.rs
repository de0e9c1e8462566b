//! Expired keys are deleted, and nothing else is.

use std::time::Duration;

use oncegate_core::domain::Clock;
use oncegate_ledger::{
    Ledger, Operator, UnknownRetention,
    suite::{
        operator::left_unknown,
        requests::{
            COMPLETED, UNKNOWN, answer, begin, completed, executing, patient, request, unknown,
        },
        rules::times_of_rules,
    },
};

use super::{
    harness::{new_root, open, resign, settings},
    rig::{self, Rig},
};
use crate::{Settings, ZooKeeper, sweep};

async fn pass(ledger: &ZooKeeper) -> sweep::Pass {
    let session = ledger.core.sessions.any().expect("a session");
    sweep::pass(&ledger.core, &session).await.expect("the ensemble answers")
}

async fn let_pass(ledger: &ZooKeeper, duration: Duration) {
    tokio::time::sleep(Duration::from_millis(2)).await;
    ledger.core.time().pass(duration);
    tokio::time::sleep(Duration::from_millis(2)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs ZooKeeper: run tests/run.sh"]
async fn expired_keys_are_swept_after_their_grace_and_leave_no_node() {
    let ledger = open(&new_root()).await;
    resign(&ledger).await;
    let any = std::sync::Arc::clone(&ledger) as std::sync::Arc<dyn Ledger>;
    executing(&any, request(1)).await.commit(answer("receipt")).await.unwrap();
    let cause = oncegate_core::domain::Cause::TimedOut;
    executing(&any, request(2)).await.abandon(cause).await.unwrap();
    let held = executing(&any, request(3)).await;

    let seen = pass(&ledger).await;
    assert_eq!((seen.completed, seen.unknown, seen.in_progress, seen.deleted), (1, 1, 1, 0));

    // Nothing is deleted during the grace period, because caches and servers may lag behind.
    let_pass(&ledger, COMPLETED + Duration::from_mins(4)).await;
    assert_eq!(pass(&ledger).await.deleted, 0);
    let_pass(&ledger, Duration::from_mins(2)).await;
    assert_eq!(pass(&ledger).await.deleted, 1);
    unknown(begin(&any, request(2)).await);

    let_pass(&ledger, UNKNOWN).await;
    let seen = pass(&ledger).await;
    assert_eq!((seen.deleted, seen.in_progress), (1, 1), "a held key is not swept");

    held.commit(answer("late")).await.unwrap();
    completed(begin(&any, request(3)).await);
    let_pass(&ledger, COMPLETED + Duration::from_mins(6)).await;
    assert_eq!(pass(&ledger).await.deleted, 1);
    let session = ledger.core.sessions.any().expect("a session");
    for key in 1..=3 {
        let shard = ledger.core.layout.shard(key);
        assert_eq!(session.client.children(&shard).await.unwrap(), Some(Vec::new()));
    }
}

#[tokio::test(start_paused = true)]
async fn a_raised_retention_keeps_an_unknown_key_from_retries_and_the_sweeper() {
    let rig = Rig::start();
    let ledger = rig::open(rig.settings(0)).await;
    let any = std::sync::Arc::clone(&ledger) as std::sync::Arc<dyn Ledger>;
    left_unknown(&any, 1).await;

    let raised = UnknownRetention::new(&[("charges", "charges", None)]);
    ledger.core.settings.key_rules.set_retention(raised);
    let_pass(&ledger, 2 * UNKNOWN).await;

    assert_eq!(pass(&ledger).await.deleted, 0);
    unknown(begin(&any, request(1)).await);
    assert_eq!(ledger.show(request(1).key).await.unwrap().unwrap().expires_at, None);
}

#[tokio::test(start_paused = true)]
async fn the_session_of_a_killed_holder_does_not_count_against_the_retention() {
    let rig = Rig::start();
    let killed = rig::open(rig.settings(0)).await;
    let any = std::sync::Arc::clone(&killed) as std::sync::Arc<dyn Ledger>;
    let _never_ended = executing(&any, request(1)).await;
    killed.kill().await;

    let ledger = rig::open(rig.settings(1)).await;
    unknown(ledger.begin(patient(1)).await.unwrap());

    let entry = ledger.show(request(1).key).await.unwrap().unwrap();
    let lock_ended = entry.since.after(ledger.core.settings.ensemble.session_timeout);
    assert!(entry.expires_at >= Some(lock_ended.after(UNKNOWN)), "{entry:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs ZooKeeper: run tests/run.sh"]
async fn servers_whose_clock_was_behind_shorten_no_retention() {
    let (root, lag) = (new_root(), 2 * UNKNOWN);
    let clock = Clock::following_tokio(Clock::system().wall().after(lag));
    let writer =
        std::sync::Arc::new(ZooKeeper::open(Settings { clock, ..settings(&root) }).await.unwrap());
    let any = std::sync::Arc::clone(&writer) as std::sync::Arc<dyn Ledger>;
    executing(&any, request(1)).await.commit(answer("receipt")).await.unwrap();
    let token = left_unknown(&any, 2).await;
    writer.resolve(request(2).key, token, answer("receipt")).await.unwrap();
    left_unknown(&any, 3).await;
    let _never_ended = executing(&any, request(4)).await;
    writer.kill().await;

    let ledger = open(&root).await;
    let_pass(&ledger, lag).await;

    assert_eq!(pass(&ledger).await.deleted, 0);
    let any = ledger as std::sync::Arc<dyn Ledger>;
    completed(begin(&any, request(1)).await);
    completed(begin(&any, request(2)).await);
    unknown(begin(&any, patient(3)).await);
    unknown(begin(&any, patient(4)).await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs ZooKeeper: run tests/run.sh"]
async fn a_removed_route_is_remembered_by_the_later_clock_and_forgotten_by_the_earlier() {
    let wall = Clock::system().wall().after(UNKNOWN);
    let clock = Clock::following_tokio(wall);
    let ledger = ZooKeeper::open(Settings { clock, ..settings(&new_root()) }).await.unwrap();
    ledger.core.sessions.all_open().await;
    let (past, now) = times_of_rules(&ledger).await;
    assert!(past < wall && wall <= now, "{past:?}, {now:?}");
}

// pulsar#21059: the servers reaped containers more slowly than they were created.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs ZooKeeper: run tests/run.sh"]
async fn hundreds_of_expired_keys_are_swept_in_one_pass_at_a_bounded_rate() {
    const KEYS: u8 = 200;
    const RATE: u32 = 40;
    let mut settings = settings(&new_root());
    settings.sweep.rate = RATE;
    let ledger = std::sync::Arc::new(ZooKeeper::open(settings).await.unwrap());
    resign(&ledger).await;
    let any = std::sync::Arc::clone(&ledger) as std::sync::Arc<dyn Ledger>;
    for key in 0..KEYS {
        executing(&any, request(key)).await.commit(answer("receipt")).await.unwrap();
    }
    let_pass(&ledger, COMPLETED + Duration::from_mins(6)).await;

    let started = tokio::time::Instant::now();
    let seen = pass(&ledger).await;

    // A busy machine only makes the pass longer.
    assert!(started.elapsed() >= Duration::from_secs(u64::from(KEYS) - 1) / RATE);
    assert_eq!((seen.deleted, seen.completed), (u64::from(KEYS), 0));
    assert_eq!(pass(&ledger).await, sweep::Pass::default());
}
