//! Steps share transactions, but not their fate.

mod leases;
mod refusals;
mod sizes;
mod unsent;

use std::{
    assert_matches,
    collections::HashSet,
    sync::{Arc, Mutex},
    time::Duration,
};

use oncegate_core::telemetry::ensemble::Operation;
use tokio::{
    task::JoinHandle,
    time::{Instant, sleep},
};
use tokio_util::sync::CancellationToken;
use zookeeper_client::{Error, MultiWriteResult, Stat};

use super::{Ops, Reply, Transactions, transactor::Transactor};
use crate::session::{
    limits::{Proven, REQUEST_TIMEOUT},
    op::{self, Op},
    request_error::{RequestError, ServerError},
};

/// A session whose servers answer after [`ROUND_TRIP`].
#[derive(Clone)]
struct Session {
    transactions: Arc<Transactions>,
    lost: CancellationToken,
    servers: Servers,
}

#[derive(Clone)]
struct Servers {
    started: Instant,
    state: Arc<Mutex<State>>,
}

#[derive(Default)]
struct State {
    /// What each transaction had in it, and when it was sent.
    sent: Vec<String>,
    /// The keys that cannot begin.
    taken: HashSet<&'static str>,
    /// What happens to the next transaction.
    fate: Option<Fate>,
    /// On a larger transaction, the connection breaks.
    max_bytes: Option<usize>,
}

enum Fate {
    ReplyLost,
    ReplyAfter(Duration),
    Panic,
}

const ROUND_TRIP: Duration = Duration::from_millis(10);

// === impl Session ===

impl Session {
    fn new() -> Self {
        Self::with_proven(0)
    }

    fn with_proven(bytes: usize) -> Self {
        let proven = Arc::new(Proven { bytes: bytes.into(), ..Proven::default() });
        let servers = Servers { started: Instant::now(), state: Arc::default() };
        let transactions = Arc::new(Transactions::new(&proven));
        Self { transactions, lost: CancellationToken::new(), servers }
    }

    /// Keys that others have taken.
    fn with_taken(keys: &[&'static str]) -> Self {
        let session = Self::new();
        session.servers.state.lock().unwrap().taken.extend(keys);
        session
    }

    fn next(&self, fate: Fate) {
        self.servers.state.lock().unwrap().fate = Some(fate);
    }

    /// Begins an attempt, like `k`.
    fn begin(&self, key: &str) -> JoinHandle<Reply> {
        self.begin_with(key, 300)
    }

    fn begin_with(&self, key: &str, bytes: usize) -> JoinHandle<Reply> {
        let node = format!("/{key}");
        let record = Op::Create { path: format!("{node}/record"), data: vec![b'x'; bytes] };
        self.apply(Operation::MultiBegin, vec![Op::CreateContainer { path: node }, record])
    }

    /// Begins an attempt if `/moved` has not changed.
    fn begin_unmoved(&self, key: &str) -> JoinHandle<Reply> {
        let check = Op::CheckVersion { path: "/moved".to_owned(), version: 7 };
        let record = Op::Create { path: format!("/{key}/record"), data: Vec::new() };
        self.apply(Operation::MultiBegin, vec![check, record])
    }

    /// Ends an attempt.
    fn end(&self, key: &str) -> JoinHandle<Reply> {
        let lock = Op::Delete { path: format!("/{key}/lock"), version: None };
        let path = format!("/{key}/record");
        let record = Op::SetData { path, data: b"answer".to_vec(), version: 0 };
        self.apply(Operation::MultiCommit, vec![lock, record])
    }

    fn apply(&self, operation: Operation, ops: Vec<Op>) -> JoinHandle<Reply> {
        let session = self.clone();
        tokio::spawn(async move {
            let Self { transactions, lost, servers } = session;
            transactions.apply(operation, ops, servers, &lost).await
        })
    }

    /// Starts a transaction with the key `first`. It is unanswered when this returns.
    async fn busy(&self) -> JoinHandle<Reply> {
        let first = self.begin("first");
        sleep(Duration::from_millis(1)).await;
        first
    }

    fn sent(&self) -> Vec<String> {
        self.servers.state.lock().unwrap().sent.clone()
    }
}

// === impl Servers ===

impl Transactor for Servers {
    async fn apply(&self, steps: Vec<Ops>) -> Reply {
        let ops: Vec<&Op> = steps.iter().flat_map(|ops| ops.iter()).collect();
        let (refused, fate) = {
            let mut state = self.state.lock().unwrap();
            let keys: Vec<&str> = steps.iter().map(|ops| key(ops[1].path())).collect();
            state.sent.push(format!("{:?}: {}", self.started.elapsed(), keys.join(" ")));
            let refused = ops.iter().position(
                |op| matches!(op, Op::Create { path, .. } | Op::CheckVersion { path, .. } if state.taken.contains(key(path))),
            );
            let bytes = steps.iter().map(|ops| op::size(ops)).sum();
            let is_too_large = state.max_bytes.is_some_and(|max| max < bytes);
            let fate = state.fate.take();
            (refused, if is_too_large { Some(Fate::ReplyLost) } else { fate })
        };
        let reply = match refused {
            Some(index) => Err(RequestError::Refused { index, error: ServerError::NodeExists }),
            None => Ok(ops.iter().map(|op| created(op.path())).collect()),
        };
        let delay = if let Some(Fate::ReplyAfter(delay)) = fate { delay } else { ROUND_TRIP };
        sleep(delay).await;
        match fate {
            Some(Fate::ReplyLost) => Err(Error::ConnectionLoss.into()),
            Some(Fate::Panic) => panic!("a defect of the client library"),
            Some(Fate::ReplyAfter(_)) | None => reply,
        }
    }
}

fn key(path: &str) -> &str {
    path[1..].split('/').next().unwrap()
}

fn created(path: &str) -> MultiWriteResult {
    let stat = Stat {
        czxid: 1,
        mzxid: 1,
        pzxid: 1,
        ctime: 0,
        mtime: 0,
        version: 0,
        cversion: 0,
        aversion: 0,
        ephemeral_owner: 0,
        data_length: 0,
        num_children: 0,
    };
    MultiWriteResult::Create { path: path.to_owned(), stat }
}

/// Checks that a step was applied, and that the results are its own.
async fn assert_applied(step: JoinHandle<Reply>, paths: [&str; 2]) {
    assert_eq!(step.await.unwrap().unwrap(), paths.map(created));
}

async fn error_of(step: JoinHandle<Reply>) -> RequestError {
    step.await.unwrap().unwrap_err()
}

#[tokio::test(start_paused = true)]
async fn a_lone_step_is_sent_at_once() {
    let session = Session::new();
    for _ in 0..2 {
        assert_applied(session.begin("k"), ["/k", "/k/record"]).await;
    }
    assert_eq!(session.sent(), ["0ns: k", "10ms: k"]);
    assert_eq!(session.servers.started.elapsed(), 2 * ROUND_TRIP);
}

#[tokio::test(start_paused = true)]
async fn steps_that_arrive_while_a_transaction_is_unanswered_share_the_next_one() {
    let session = Session::new();
    let first = session.busy().await;
    let (a, b) = (session.begin("a"), session.begin("b"));
    assert_applied(first, ["/first", "/first/record"]).await;
    assert_applied(a, ["/a", "/a/record"]).await;
    assert_applied(b, ["/b", "/b/record"]).await;
    assert_eq!(session.sent(), ["0ns: first", "10ms: a b"]);
}

#[tokio::test(start_paused = true)]
async fn steps_that_arrive_together_share_a_transaction() {
    let session = Session::new();
    let steps = ["a", "b", "c"].map(|key| session.begin(key));
    for step in steps {
        step.await.unwrap().unwrap();
    }
    assert_eq!(session.sent(), ["0ns: a b c"]);
}

#[tokio::test(start_paused = true)]
async fn an_end_does_not_wait_for_a_begin() {
    let session = Session::new();
    let first = session.busy().await;
    let (begin, end) = (session.begin("a"), session.end("b"));
    assert_applied(end, ["/b/lock", "/b/record"]).await;
    assert_eq!(session.servers.started.elapsed(), Duration::from_millis(11));
    assert!(!begin.is_finished());
    first.await.unwrap().unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_refused_step_gets_its_own_answer_and_the_others_are_sent_again_at_once() {
    let session = Session::with_taken(&["hot"]);
    let steps = ["a", "hot", "b"].map(|key| session.begin(key));
    let [a, hot, b] = steps;
    let refused = error_of(hot).await;
    let RequestError::Refused { index: 1, error: ServerError::NodeExists } = refused else {
        panic!("{refused:?}");
    };
    assert_eq!(session.servers.started.elapsed(), ROUND_TRIP);
    assert_applied(a, ["/a", "/a/record"]).await;
    assert_applied(b, ["/b", "/b/record"]).await;
    assert_eq!(session.sent(), ["0ns: a hot b", "10ms: a b"]);
}

#[tokio::test(start_paused = true)]
async fn after_two_refusals_the_steps_are_sent_singly_and_at_once() {
    let session = Session::with_taken(&["x", "y", "z"]);
    let steps = ["a", "x", "y", "b", "z"].map(|key| session.begin(key));
    let mut applied = Vec::new();
    for step in steps {
        applied.push(step.await.unwrap().is_ok());
    }
    assert_eq!(applied, [true, false, false, true, false]);
    assert_eq!(
        session.sent(),
        ["0ns: a x y b z", "10ms: a y b z", "20ms: a", "20ms: b", "20ms: z"]
    );
}

#[tokio::test(start_paused = true)]
async fn two_steps_of_one_key_never_share_a_transaction() {
    let session = Session::new();
    let steps = ["a", "b", "a", "c"].map(|key| session.begin(key));
    for step in steps {
        step.await.unwrap().unwrap();
    }
    assert_eq!(session.sent(), ["0ns: a b", "10ms: a c"]);
}

#[tokio::test(start_paused = true)]
async fn steps_share_a_transaction_if_they_only_check_the_same_node() {
    let session = Session::new();
    let change = vec![
        Op::SetData { path: "/moved".to_owned(), data: Vec::new(), version: 7 },
        Op::Delete { path: "/c/record".to_owned(), version: Some(1) },
    ];
    let steps = [
        session.begin_unmoved("a"),
        session.begin_unmoved("b"),
        session.apply(Operation::MultiBegin, change),
        session.begin_unmoved("d"),
    ];
    for step in steps {
        step.await.unwrap().unwrap();
    }
    assert_eq!(session.sent(), ["0ns: a b", "10ms: c", "20ms: d"]);
}

#[tokio::test(start_paused = true)]
async fn steps_with_the_same_failed_check_are_refused_together() {
    let session = Session::with_taken(&["moved"]);
    let stale = ["a", "b", "c"].map(|key| session.begin_unmoved(key));
    let other = session.begin("d");
    for step in stale {
        assert_matches!(error_of(step).await, RequestError::Refused { index: 0, .. });
    }
    assert_eq!(session.servers.started.elapsed(), ROUND_TRIP);
    assert_applied(other, ["/d", "/d/record"]).await;
    assert_eq!(session.sent(), ["0ns: a b c d", "10ms: d"]);
}

#[tokio::test(start_paused = true)]
async fn a_lost_reply_puts_every_step_in_doubt_and_none_is_sent_again() {
    let session = Session::new();
    session.next(Fate::ReplyLost);
    for step in ["a", "b"].map(|key| session.begin(key)) {
        assert_matches!(error_of(step).await, RequestError::InDoubt(_));
    }
    assert_applied(session.begin("c"), ["/c", "/c/record"]).await;
    assert_eq!(session.sent(), ["0ns: a b", "10ms: c"]);
}

#[tokio::test(start_paused = true)]
async fn steps_that_are_together_too_large_for_the_servers_are_lost_only_once() {
    let session = Session::new();
    session.servers.state.lock().unwrap().max_bytes = Some(100 * 1024);
    let keys = ["a", "b", "c"];
    let begin = |key| session.begin_with(key, 50 * 1024);
    for step in keys.map(begin) {
        assert_matches!(error_of(step).await, RequestError::InDoubt(_));
    }
    for step in keys.map(begin) {
        step.await.unwrap().unwrap();
    }
    assert_eq!(session.sent(), ["0ns: a b c", "10ms: a", "20ms: b", "30ms: c"]);
}

#[tokio::test(start_paused = true)]
async fn steps_in_doubt_are_not_sent_again_when_another_one_is_refused_late() {
    let session = Session::with_taken(&["hot"]);
    session.next(Fate::ReplyAfter(2 * REQUEST_TIMEOUT));
    for step in ["a", "hot"].map(|key| session.begin(key)) {
        assert_matches!(error_of(step).await, RequestError::InDoubt(_));
    }
    assert_eq!(session.servers.started.elapsed(), REQUEST_TIMEOUT);
    // An end would wait for as long as the session lasts.
    assert_matches!(error_of(session.begin("b")).await, RequestError::NotSent(_));
    assert_applied(session.begin("c"), ["/c", "/c/record"]).await;
    assert_eq!(session.sent(), ["0ns: a hot", "6s: c"]);
}

#[tokio::test(start_paused = true)]
async fn an_end_waits_for_as_long_as_the_session_lasts() {
    let session = Session::new();
    session.next(Fate::ReplyAfter(3 * REQUEST_TIMEOUT));
    let first = session.end("first");
    sleep(Duration::from_millis(1)).await;
    let second = session.end("second");
    assert_matches!(error_of(first).await, RequestError::InDoubt(_));
    assert_applied(second, ["/second/lock", "/second/record"]).await;
    assert_eq!(session.sent(), ["0ns: first", "9s: second"]);
}

#[tokio::test(start_paused = true)]
async fn once_the_session_is_lost_no_waiting_step_is_sent() {
    let session = Session::new();
    let first = session.end("first");
    sleep(Duration::from_millis(1)).await;
    let second = session.end("second");
    sleep(Duration::from_millis(1)).await;
    session.lost.cancel();
    assert_matches!(error_of(second).await, RequestError::NotSent(_));
    assert_eq!(session.servers.started.elapsed(), Duration::from_millis(2));
    // The reply still counts.
    assert_applied(first, ["/first/lock", "/first/record"]).await;
    assert_eq!(session.sent(), ["0ns: first"]);
}

#[tokio::test(start_paused = true)]
async fn a_step_whose_caller_is_gone_is_not_sent_and_harms_no_other() {
    let session = Session::new();
    let first = session.busy().await;
    let (gone, stays) = (session.begin("gone"), session.begin("stays"));
    sleep(Duration::from_millis(1)).await;
    first.abort();
    gone.abort();
    assert_applied(stays, ["/stays", "/stays/record"]).await;
    assert_eq!(session.sent(), ["0ns: first", "10ms: stays"]);
}

#[tokio::test(start_paused = true)]
async fn a_defect_in_one_transaction_does_not_stop_the_next() {
    let session = Session::new();
    session.next(Fate::Panic);
    assert_matches!(error_of(session.begin("a")).await, RequestError::InDoubt(_));
    assert_applied(session.begin("b"), ["/b", "/b/record"]).await;
}
