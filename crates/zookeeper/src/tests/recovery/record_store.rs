//! An attempt finds its response although that has moved to the record store.

use std::sync::{Arc, atomic::Ordering};

use oncegate_ledger::{
    EndError, Ended,
    suite::requests::{executing, request},
};
use tokio::time::sleep;

use super::{BUSY, MOMENT};
use crate::{
    Settings,
    memory::traps::{Mishap, Verb},
    record_store::memory::Memory,
    tests::{
        ends::{is_end, large, soon},
        records::{self, BY_HAND},
        rig::{Rig, paths},
    },
};

/// A body of this size is stored apart from its record.
const BODY_BYTES: usize = 100_000;

/// Commits a response whose reply is lost, and which leaves ZooKeeper before its gateway can read it. The
/// store refuses the first look for it, and all later ones unless it `recovers`.
async fn commit_unseen(loses_session: bool, recovers: bool) -> Result<Ended, EndError> {
    let (rig, store) = (Rig::start(), Arc::new(Memory::new()));
    let settings =
        |host| Settings { records: Some((Arc::clone(&store) as _, BY_HAND)), ..rig.settings(host) };
    let mut mover = records::start(settings(1)).await;
    let gateway = records::start(settings(0)).await;
    // Bodies are only stored apart once a record has left.
    mover.complete(2).await;
    mover.round().await;
    sleep(MOMENT).await;

    let hold = executing(&gateway.any, request(1)).await;
    let _loss = rig.servers.trap(0, Mishap::LoseReply, is_end);
    let reads = rig.servers.trap_each(0, BUSY, |request| request.has(Verb::Get, "/record"));
    let committing = tokio::spawn(hold.commit(large(BODY_BYTES)));
    soon(reads.sprung()).await;
    mover.round().await;
    assert!(rig.servers.node(&paths(1).record).is_none(), "the response has left");

    store.refuses_looks.store(true, Ordering::SeqCst);
    if loses_session {
        rig.servers.expire(0);
    }
    drop(reads);
    store.answered(store.looks() + 1).await;
    store.refuses_looks.store(!recovers, Ordering::SeqCst);
    soon(committing).await.unwrap()
}

#[tokio::test(start_paused = true)]
async fn a_client_gets_a_response_that_has_left_zookeeper_although_one_look_for_it_fails() {
    for loses_session in [false, true] {
        let ended = commit_unseen(loses_session, true).await;

        let Ok(Ended::Completed(record)) = ended else { panic!("{loses_session}: {ended:?}") };
        assert!(record.response == large(BODY_BYTES), "{loses_session}: the body is missing");
    }
}

#[tokio::test(start_paused = true)]
async fn a_response_that_may_have_left_zookeeper_is_in_doubt_while_the_store_is_down() {
    for loses_session in [false, true] {
        let error = commit_unseen(loses_session, false).await.unwrap_err();

        assert!(matches!(error, EndError::NotStored { .. }), "{loses_session}: {error:?}");
    }
}
