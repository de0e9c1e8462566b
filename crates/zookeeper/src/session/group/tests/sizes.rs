//! Transactions grow with the queue, as far as the servers accept them.

use super::{
    super::{MAX_PARTS, MAX_STEPS, size::MAX_BYTES},
    Op, Operation, ROUND_TRIP, Session,
};

/// Begins this number of keys at once. Returns how many were applied.
async fn begin_all(session: &Session, keys: usize, bytes: usize) -> usize {
    let steps: Vec<_> = (0..keys).map(|it| session.begin_with(&format!("n{it}"), bytes)).collect();
    let mut applied = 0;
    for step in steps {
        applied += usize::from(step.await.unwrap().is_ok());
    }
    applied
}

fn counts(session: &Session) -> Vec<usize> {
    session.sent().iter().map(|sent| sent.split(' ').count() - 1).collect()
}

#[tokio::test(start_paused = true)]
async fn a_large_record_travels_alone_and_a_transaction_has_a_bounded_size() {
    let session = Session::with_proven(MAX_BYTES);
    let _first = [session.begin("a"), session.begin_with("large", MAX_BYTES)];
    begin_all(&session, MAX_STEPS + 1, 300).await;
    assert_eq!(counts(&session), [1, 1, MAX_STEPS, 1]);
}

#[tokio::test(start_paused = true)]
async fn transactions_grow_with_the_queue() {
    let session = Session::with_proven(MAX_BYTES);
    let _first = session.busy().await;
    assert_eq!(begin_all(&session, 1000, 3000).await, 1000);
    assert!(
        matches!(counts(&session)[1..4], [230..=240, 230..=240, 230..=240]),
        "{:?}",
        counts(&session)
    );
}

#[tokio::test(start_paused = true)]
async fn servers_that_have_not_proven_more_lose_no_transaction_to_their_lower_limit() {
    // Each of these operations has its own queue.
    for operation in [Operation::MultiBegin, Operation::MultiCommit, Operation::MultiExpire] {
        let session = Session::new();
        session.servers.state.lock().unwrap().max_bytes = Some(300 * 1024);
        let step = |key| {
            let node = Op::CreateContainer { path: format!("/n{key}") };
            let record = Op::Create { path: format!("/n{key}/record"), data: vec![b'x'; 3000] };
            session.apply(operation, vec![node, record])
        };

        let steps: Vec<_> = (0..300).map(step).collect();

        for step in steps {
            assert!(step.await.unwrap().is_ok(), "{operation:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn many_refused_steps_are_split_into_a_bounded_number_of_transactions() {
    let session = Session::with_taken(&["n1", "n2", "n3", "n4"]);
    let _first = session.busy().await;
    assert_eq!(begin_all(&session, 400, 0).await, 396);
    assert!(session.sent().len() <= MAX_PARTS + 5, "{:?}", counts(&session));
}

#[tokio::test(start_paused = true)]
async fn a_begin_does_not_wait_for_deletions() {
    let session = Session::new();
    let ops = ["/a/record", "/a"].map(|path| Op::Delete { path: path.to_owned(), version: None });
    let _deleting = session.apply(Operation::MultiExpire, ops.into());
    tokio::time::sleep(ROUND_TRIP / 2).await;
    session.begin("b").await.unwrap().unwrap();
    assert_eq!(session.sent(), ["0ns: a", "5ms: b"]);
}
