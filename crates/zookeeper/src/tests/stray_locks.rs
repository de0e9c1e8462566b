//! Each gateway compares its lock nodes with its attempts from time to time, on servers in memory.

use std::{pin::pin, sync::Arc, time::Duration};

use oncegate_core::domain::AttemptId;
use oncegate_ledger::{
    EndError, Ledger,
    suite::requests::{answer, begin, executing, patient, request, unknown},
};
use tokio::time::{sleep, timeout};
use zookeeper_client::CreateMode;

use super::rig::{Rig, open, paths};
use crate::{ZooKeeper, attempt::reconcile::reconcile, memory::Fault, session::Session};

/// A little longer than the time between two comparisons.
const INTERVAL: Duration = Duration::from_secs(31);

/// A gateway, and the session that its next attempts use.
async fn start(rig: &Rig) -> (Arc<ZooKeeper>, Arc<dyn Ledger>, Arc<Session>) {
    let zookeeper = open(rig.settings(0)).await;
    let session = zookeeper.core.sessions.usable(&request(1).key).expect("a session");
    (Arc::clone(&zookeeper), zookeeper, session)
}

#[tokio::test(start_paused = true)]
async fn a_stray_lock_node_of_any_session_is_deleted_within_half_a_minute() {
    let rig = Rig::start();
    let (zookeeper, ledger, _) = start(&rig).await;
    let holds = [executing(&ledger, request(1)).await, executing(&ledger, request(2)).await];
    for session in zookeeper.core.sessions.all() {
        let prefix = paths(1).lock_prefix(AttemptId::random());
        let created = session.client.create(&prefix, b"", CreateMode::EphemeralSequential).await;
        let (stray, _) = created.unwrap();

        sleep(INTERVAL).await;

        assert!(rig.servers.node(&stray).is_none());
    }
    for hold in holds {
        timeout(Duration::ZERO, hold.lost()).await.expect_err("the lock of a live attempt stays");
        hold.commit(answer("receipt")).await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn a_vanished_lock_ends_its_own_hold_only() {
    let rig = Rig::start();
    let (_, ledger, session) = start(&rig).await;
    let (hold, other) =
        (executing(&ledger, request(1)).await, executing(&ledger, request(2)).await);
    let place = hold.place().expect("a lock of an ensemble has a place");

    session.client.delete(&place.path).await.unwrap();

    timeout(INTERVAL, hold.lost()).await.expect("the hold is lost");
    timeout(Duration::ZERO, other.lost()).await.expect_err("the other hold goes on");
    other.commit(answer("receipt")).await.unwrap();
    assert_eq!(hold.commit(answer("late")).await.unwrap_err(), EndError::LockLost);
    unknown(begin(&ledger, patient(1)).await);
}

#[tokio::test(start_paused = true)]
async fn an_attempt_that_begins_after_the_nodes_were_listed_keeps_its_hold() {
    let rig = Rig::start();
    let (zookeeper, ledger, session) = start(&rig).await;
    let mut comparison = pin!(reconcile(&zookeeper.core, &session));
    // The comparison asks for the list, and reads the reply only after the attempt has begun.
    timeout(Duration::ZERO, &mut comparison).await.unwrap_err();
    let hold = executing(&ledger, request(1)).await;

    comparison.await.unwrap();

    timeout(Duration::ZERO, hold.lost()).await.expect_err("the hold goes on");
}

#[tokio::test(start_paused = true)]
async fn an_attempt_that_begins_just_before_the_nodes_are_listed_keeps_its_lock() {
    let rig = Rig::start();
    let (zookeeper, ledger, session) = start(&rig).await;
    rig.servers.cause(Fault::CutOff { host: 0 });
    rig.servers.disconnect(0);
    sleep(Duration::from_millis(100)).await;
    let mut comparison = pin!(reconcile(&zookeeper.core, &session));
    // The comparison waits for a connection, and asks for the list only after the attempt has begun.
    timeout(Duration::ZERO, &mut comparison).await.unwrap_err();
    rig.servers.heal(Fault::CutOff { host: 0 });
    sleep(Duration::from_secs(2)).await;
    let hold = executing(&ledger, request(1)).await;
    assert_eq!(hold.place().unwrap().session, session.id);

    comparison.await.unwrap();

    hold.commit(answer("receipt")).await.expect("the lock is still there");
}
