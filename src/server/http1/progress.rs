//! Tracks how far a connection is with its current request.

use std::{
    future::poll_fn,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU8, AtomicU32, Ordering::Relaxed},
    },
    task::Poll,
};

use oncegate_core::domain::UpgradeWatch;
use parking_lot::Mutex;

/// Shared by the parts of a connection: its wire, its service, and the body of its answer.
///
/// All of them run in the connection's task, one after the other, so relaxed ordering is enough. Only
/// the request's body can be dropped elsewhere, usually before the service answers.
#[derive(Clone, Debug, Default)]
pub(in crate::server) struct Progress(Arc<Inner>);

#[derive(Debug, Default)]
struct Inner {
    phase: AtomicU8,
    /// Whether the service dropped the request's body before its end.
    body_dropped: AtomicBool,
    /// Whether the service still reads the request's body. It may do so after its answer.
    body_open: AtomicBool,
    /// Whether the next answer is the last of the connection.
    ending: AtomicBool,
    /// Whether the body of the answer has ended. Some of it may not be written yet.
    answered: AtomicBool,
    /// Whether an answer waits for the client to read.
    stalled: AtomicBool,
    /// Grows with each new phase and each new stall.
    changes: AtomicU32,
    /// Whether a request asked to switch protocols since [`Progress::take_switch`].
    switch: AtomicBool,
    /// Watches the task that took over the connection.
    upgrade: Mutex<Option<UpgradeWatch>>,
}

/// What a connection is doing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub(super) enum Phase {
    /// Waiting for the first byte of a request.
    Idle = 0,
    /// Reading the head of a request.
    Head = 1,
    /// Waiting for the service's answer, or writing it.
    Serving = 2,
    /// Refusing a request because of its framing.
    Refused = 3,
    /// Serving another protocol: an upgrade handed the connection over to another task.
    HandedOver = 4,
}

// === impl Progress ===

impl Progress {
    pub(super) fn phase(&self) -> Phase {
        match self.0.phase.load(Relaxed) {
            0 => Phase::Idle,
            1 => Phase::Head,
            2 => Phase::Serving,
            3 => Phase::Refused,
            _ => Phase::HandedOver,
        }
    }

    /// Whether the client does not read the answer that is being written.
    pub(super) fn is_stalled(&self) -> bool {
        self.0.stalled.load(Relaxed)
    }

    /// Differs from an earlier value if a new phase or a new stall began in between.
    pub(super) fn changes(&self) -> u32 {
        self.0.changes.load(Relaxed)
    }

    /// Idle -> Head: bytes arrived.
    pub(super) fn bytes_arrived(&self) {
        if self.phase() == Phase::Idle {
            self.enter(Phase::Head);
        }
    }

    /// Idle, Head -> Serving: the head is complete.
    pub(super) fn request_began(&self) {
        self.0.body_dropped.store(false, Relaxed);
        self.0.answered.store(false, Relaxed);
        self.enter(Phase::Serving);
    }

    /// The service dropped the request's body before its end.
    pub(in crate::server) fn body_dropped(&self) {
        self.0.body_dropped.store(true, Relaxed);
    }

    pub(super) fn is_body_dropped(&self) -> bool {
        self.0.body_dropped.load(Relaxed)
    }

    pub(in crate::server) fn set_body_open(&self, is_open: bool) {
        self.0.body_open.store(is_open, Relaxed);
    }

    /// Whether a request is being served, or its body is still being read.
    pub(super) fn has_request(&self) -> bool {
        self.phase() == Phase::Serving || self.0.body_open.load(Relaxed)
    }

    /// Makes the next answer the last of the connection.
    pub(super) fn end(&self) {
        self.0.ending.store(true, Relaxed);
    }

    pub(super) fn is_ending(&self) -> bool {
        self.0.ending.load(Relaxed)
    }

    /// Head -> Refused.
    pub(super) fn refuse(&self) {
        self.enter(Phase::Refused);
    }

    /// The request asks to switch protocols. hyper then reports the end of the connection before it
    /// has written the last answer.
    pub(super) fn switch_requested(&self) {
        self.0.switch.store(true, Relaxed);
    }

    /// Returns whether a request asked to switch protocols, and forgets it.
    pub(super) fn take_switch(&self) -> bool {
        self.0.switch.swap(false, Relaxed)
    }

    /// Resolves after [`Progress::take_switch`]. The connection's task polls it again by itself.
    pub(super) async fn switch_taken(&self) {
        let poll = |is_taken| if is_taken { Poll::Ready(()) } else { Poll::Pending };
        poll_fn(|_| poll(!self.0.switch.load(Relaxed))).await;
    }

    /// Serving -> Handed over.
    pub(super) fn hand_over(&self, upgrade: Option<UpgradeWatch>) {
        *self.0.upgrade.lock() = upgrade;
        self.enter(Phase::HandedOver);
    }

    /// Resolves when the task that took over the connection is done with it.
    pub(super) async fn handed_back(&self) {
        let upgrade = self.0.upgrade.lock().take();
        if let Some(mut upgrade) = upgrade {
            upgrade.released().await;
        }
    }

    /// The body of the answer has ended. The rest of it is in hyper's buffer.
    pub(super) fn answer_ended(&self) {
        self.0.answered.store(true, Relaxed);
    }

    /// Serving -> Idle, if the answer has ended: hyper's buffer is empty.
    pub(super) fn flushed(&self) {
        if self.phase() == Phase::Serving && self.0.answered.load(Relaxed) {
            self.enter(Phase::Idle);
        }
    }

    /// Records whether the socket accepted a write, which ends a stall.
    pub(super) fn wrote(&self, is_accepted: bool) {
        if is_accepted == self.is_stalled() {
            self.0.stalled.store(!is_accepted, Relaxed);
            self.changed();
        }
    }

    fn enter(&self, phase: Phase) {
        self.0.phase.store(phase as u8, Relaxed);
        self.changed();
    }

    fn changed(&self) {
        self.0.changes.store(self.changes().wrapping_add(1), Relaxed);
    }
}
