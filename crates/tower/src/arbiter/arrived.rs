//! Takes the response of a call that must be aborted, if it has already arrived whole. A response can wait
//! unread if this process was frozen, or if the call is still sending its request.

use std::{future::Future, pin::Pin, time::Duration};

use oncegate_ledger::Gate;
use tokio::time::timeout;

use super::Execution;

/// How long the call may still read, so that the runtime notices the bytes that the kernel has already received. A
/// lease ends at least a second before its lock can expire, and this time is well within that margin.
const LAST_READ: Duration = Duration::from_millis(50);

/// Shuts the gate, so that the call can't write any more, and returns the response if the call reads it within
/// `LAST_READ`. A call that doesn't check the gate before each write, such as a handler in this process, could go
/// on working. So such a call is not polled again, and the result is `None`.
///
/// Cancel safe: the gate stays shut.
pub(super) async fn take<L>(
    gate: &Gate,
    execution: Pin<&mut impl Future<Output = Execution<L>>>,
) -> Option<Execution<L>> {
    if !gate.is_passed() || !gate.shut() {
        return None;
    }
    let ended = Box::pin(timeout(LAST_READ, execution)).await.ok()?;
    matches!(ended, Execution::Answered { .. } | Execution::InUse { .. }).then_some(ended)
}
