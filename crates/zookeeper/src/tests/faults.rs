//! Lost sessions, undone attempts and stray nodes.

use std::{assert_matches, sync::Arc, time::Duration};

use oncegate_core::domain::AttemptId;
use oncegate_ledger::{
    Amendment, Begin, DecideError, EndError, Ended, EraseError, Ledger, LedgerError, Operator,
    suite::{
        operator::CALL,
        requests::{answer, begin, completed, executing, owner, patient, request, unknown},
    },
};
use tokio::time::timeout;

use super::harness::{new_root, open, poll_interval};
use crate::{ZooKeeper, attempt::reconcile::reconcile, paths, session::Session};

/// Longer than a session.
const SOON: Duration = Duration::from_secs(20);

async fn ledgers() -> (Arc<ZooKeeper>, Arc<dyn Ledger>, Arc<dyn Ledger>) {
    let root = new_root();
    let first = open(&root).await;
    let second = open(&root).await;
    (Arc::clone(&first), first, second)
}

fn session_of(ledger: &ZooKeeper, key: u8) -> Arc<Session> {
    ledger.core.sessions.usable(&request(key).key).expect("a session")
}

// helix#641: a holder used a session that had just been replaced.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs ZooKeeper: run tests/run.sh"]
async fn a_hold_is_lost_with_its_session_and_its_key_is_unknown_until_its_response_is_stored() {
    let (ledger, first, second) = ledgers().await;
    let hold = executing(&first, request(1)).await;
    let session = session_of(&ledger, 1);
    drop(session.client.close());

    timeout(SOON, hold.lost()).await.expect("the hold is lost");
    assert!(hold.gate().open().is_err());
    unknown(begin(&second, patient(1)).await);
    hold.commit(answer("late")).await.unwrap();
    assert_eq!(completed(begin(&second, patient(1)).await).response, answer("late"));
    // The ledger goes on with another session.
    owner(begin(&first, patient(2)).await).release().await.unwrap();
}

/// Its gateway has no session anymore, but its upstream still works.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs ZooKeeper: run tests/run.sh"]
async fn a_key_is_released_only_once_a_call_without_its_lock_has_ended() {
    let (ledger, first, _second) = ledgers().await;
    let settling = Begin { settles_within: Some(CALL), ..request(1) };
    let hold = executing(&first, settling).await;
    drop(session_of(&ledger, 1).client.close());
    timeout(SOON, hold.lost()).await.expect("the hold is lost");
    let key = request(1).key;
    let vanished = async {
        loop {
            match ledger.release(key, hold.token()).await {
                Err(DecideError::InProgress) => poll_interval().await,
                released => return released,
            }
        }
    };
    let released = timeout(SOON, vanished).await.expect("the lock vanishes");
    assert!(matches!(released, Err(DecideError::CallOpen { .. })), "{released:?}");
    let sighted = ledger.amend(key, hold.token(), Amendment::Sighted).await;
    assert_matches!(sighted, Err(EraseError::Decide(DecideError::CallOpen { .. })));

    ledger.core.time().pass(CALL + ledger.core.settings.ensemble.session_timeout);
    ledger.release(key, hold.token()).await.unwrap();

    assert_eq!(ledger.show(key).await.unwrap(), None);
}

/// Its lock node is as old as its wait, but its call is younger.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs ZooKeeper: run tests/run.sh"]
async fn the_lock_of_a_promoted_waiter_is_not_taken_while_its_call_may_be_open() {
    let (ledger, first, second) = ledgers().await;
    let hold = executing(&first, request(1)).await;
    let key = request(1).key;
    let promoted = async {
        let node = ledger.core.layout.key(&key).node;
        let session = session_of(&ledger, 1);
        let children = async || session.client.children(&node).await.unwrap().unwrap_or_default();
        while paths::contenders(&children().await) < 2 {
            poll_interval().await;
        }
        ledger.core.time().pass(CALL + ledger.core.settings.ensemble.session_timeout);
        // Skipped time counts for stamps of later milliseconds only.
        tokio::time::sleep(Duration::from_millis(2)).await;
        hold.release().await.unwrap();
    };
    let (begun, ()) = tokio::join!(begin(&second, patient(1)), promoted);
    let hold = owner(begun);

    let forced = ledger.force(key, Some(hold.token()), CALL).await;
    assert!(matches!(forced, Err(DecideError::NotForced { .. })), "{forced:?}");
    hold.commit(answer("receipt")).await.unwrap();
}

/// The client gets the stored answer, like every retry.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs ZooKeeper: run tests/run.sh"]
async fn a_commit_that_comes_after_an_operators_decision_returns_that() {
    let (ledger, first, second) = ledgers().await;
    let hold = executing(&first, request(1)).await;
    let key = request(1).key;
    ledger.core.time().pass(CALL + ledger.core.settings.ensemble.session_timeout);
    ledger.force(key, Some(hold.token()), CALL).await.unwrap();
    ledger.resolve(key, hold.token(), answer("by hand")).await.unwrap();

    let ended = hold.commit(answer("of the upstream")).await.unwrap();
    assert!(
        matches!(&ended, Ended::Decided(record) if record.response == answer("by hand")),
        "{ended:?}"
    );
    assert_eq!(completed(begin(&second, patient(1)).await).response, answer("by hand"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs ZooKeeper: run tests/run.sh"]
async fn an_attempt_that_sent_nothing_is_undone_when_its_session_is_lost() {
    let (ledger, first, second) = ledgers().await;
    let hold = owner(begin(&first, request(1)).await);
    drop(session_of(&ledger, 1).client.close());
    timeout(SOON, hold.lost()).await.expect("the hold is lost");
    assert_eq!(hold.release().await.unwrap_err(), EndError::LockLost);

    let freed = async {
        loop {
            if let oncegate_ledger::Begun::Owner(hold) = begin(&second, patient(1)).await {
                return hold;
            }
        }
    };
    let hold = timeout(SOON, freed).await.expect("the key is freed");
    assert_eq!(hold.attempt(), 1);
}

// kazoo#732: a waiter that failed left its node in the queue.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs ZooKeeper: run tests/run.sh"]
async fn a_waiter_fails_when_its_session_is_lost() {
    let (ledger, first, second) = ledgers().await;
    let hold = executing(&second, request(1)).await;
    let waiting = Arc::clone(&first);
    let waiter = tokio::spawn(async move { waiting.begin(patient(1)).await });
    let session = session_of(&ledger, 1);
    while session.attempt_count() == 0 {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    tokio::time::sleep(Duration::from_millis(100)).await;
    drop(session.client.close());

    let begun = timeout(SOON, waiter).await.expect("the waiter returns").unwrap();
    assert!(matches!(begun, Err(LedgerError::SessionLost)), "{begun:?}");
    hold.commit(answer("receipt")).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs ZooKeeper: run tests/run.sh"]
async fn a_stray_lock_node_is_deleted() {
    let (ledger, first, _second) = ledgers().await;
    let hold = executing(&first, request(1)).await;
    let session = session_of(&ledger, 1);
    let paths = ledger.core.layout.key(&request(1).key);
    let stray = paths.lock_prefix(AttemptId::random());
    let mode = zookeeper_client::CreateMode::EphemeralSequential;
    let (stray, _) = session.client.create(&stray, b"", mode).await.unwrap();

    reconcile(&ledger.core, &session).await.unwrap();

    assert_eq!(session.client.exists(&stray).await.unwrap(), None);
    hold.commit(answer("receipt")).await.expect("the lock of a guard attempt stays");
}

// CURATOR-180: the parent was reaped before the lock node was created.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs ZooKeeper: run tests/run.sh"]
async fn a_key_can_begin_again_after_its_node_was_reaped() {
    let (ledger, first, _second) = ledgers().await;
    owner(begin(&first, request(1)).await).release().await.unwrap();
    let session = session_of(&ledger, 1);
    let paths = ledger.core.layout.key(&request(1).key);
    assert_eq!(session.client.exists(&paths.node).await.unwrap(), None);

    executing(&first, request(1)).await.commit(answer("receipt")).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs ZooKeeper: run tests/run.sh"]
async fn a_record_that_cannot_be_read_is_refused_and_stays() {
    let (ledger, first, _second) = ledgers().await;
    let session = session_of(&ledger, 1);
    let paths = ledger.core.layout.key(&request(1).key);
    let mode = zookeeper_client::CreateMode::Persistent;
    session.client.create(&paths.node, b"", mode).await.unwrap();
    session.client.create(&paths.record, b"\xffnewer", mode).await.unwrap();

    let refused = first.begin(request(1)).await.unwrap_err();

    assert!(matches!(refused, LedgerError::RecordUnreadable { .. }), "{refused:?}");
    let node = session.client.get(&paths.record).await.unwrap().expect("the record stays");
    assert_eq!(node.data, b"\xffnewer");
    owner(begin(&first, request(2)).await).release().await.unwrap();
}
