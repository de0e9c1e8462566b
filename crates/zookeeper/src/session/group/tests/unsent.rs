//! A step is never left waiting, and one that was not sent is not in doubt.

use std::sync::Arc;

use oncegate_core::telemetry::ensemble::Operation;
use tokio::sync::oneshot;

use super::super::{
    Ops, Queue, Step,
    size::{FIRST_BYTES, GroupSize},
};
use crate::{
    session::{op::Op, request_error::RequestError},
    tests::rig::{ROOT, Rig, open},
};

fn check_root() -> Op {
    Op::Check { path: ROOT.to_owned() }
}

/// Another thread can add a step while the sending task is about to end. If that task still had the turn,
/// nobody would send the step, and a response would not be stored.
#[test]
fn a_step_that_arrives_just_after_the_queue_was_found_empty_gets_the_turn() {
    let queue = Queue::new(GroupSize::new(FIRST_BYTES, Arc::default()));
    let mut callers = Vec::new();
    let mut push = || {
        let (reply, caller) = oneshot::channel();
        callers.push(caller);
        queue.push(Step { ops: Ops::from([check_root()]), reply })
    };
    let mut turn = push();
    assert_eq!(queue.next(&mut turn).len(), 1);
    assert!(push().is_none(), "only one task sends");
    assert_eq!(queue.next(&mut turn).len(), 1);

    assert!(queue.next(&mut turn).is_empty());

    assert!(push().is_some());
}

/// A payment whose begin was not sent goes on in another session. If it were in doubt, it would be refused.
#[tokio::test(start_paused = true)]
async fn a_step_whose_session_is_closed_before_its_turn_is_not_in_doubt() {
    let rig = Rig::start();
    let ledger = open(rig.settings(0)).await;
    let session = ledger.core.sessions.any().unwrap();

    let step = session.transact(Operation::MultiBegin, vec![check_root()]);
    let (reply, _watcher) = tokio::join!(biased; step, async { session.client.close() });

    assert!(matches!(reply, Err(RequestError::NotSent(_))), "{reply:?}");
}
