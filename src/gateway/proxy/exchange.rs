//! Records how much of a request a connection has sent, and whether its response has begun.

use std::{
    fmt, io,
    task::{Context, Poll, Waker},
};

use oncegate_ledger::{Gate, Lapsed};
use oncegate_tower::{arbiter::Share, call::StillSends};
use parking_lot::{Mutex, MutexGuard};

/// How many bytes of a request's body may wait in memory until the upstream accepts them.
const MAX_UNSENT: u64 = 32 * 1024;

/// The request on the wire, shared by all layers of a connection.
#[derive(Default)]
pub(super) struct Exchange(Mutex<Inner>);

#[derive(Default)]
#[expect(clippy::struct_excessive_bools, reason = "the flags are independent")]
pub(super) struct Inner {
    pub(super) stage: Stage,
    pub(super) upload: Upload,
    pub(super) closing: Closing,
    pub(super) gate: Option<Gate>,
    /// Whether the request is still sent after the end of its answer.
    pub(super) sends_on: bool,
    /// Counts such a request as in flight until its connection closes.
    pub(super) place: Option<Box<Share>>,
    /// Keeps the attempt of a keyed request open while its bytes can follow the head of its answer.
    pub(super) still_sends: Option<StillSends>,
    /// Whether the body waits for `100 Continue`.
    pub(super) holds_body: bool,
    /// Whether `100 Continue` has arrived.
    is_asked: bool,
    /// Whether any bytes arrived while the body was held.
    is_heard: bool,
    /// Whether TLS has bytes of the request. Always false without TLS.
    pub(super) is_in_tls: bool,
    /// Whether a part of the answer has arrived.
    pub(super) is_answered: bool,
    /// Whether the answer began before the request was complete, or a write has failed.
    pub(super) is_last: bool,
    /// All bytes written on this connection.
    pub(super) written: u64,
    /// The value of `written` when the request began.
    written_before: u64,
    /// How often a read of data succeeded.
    reads: u64,
    /// Woken after each write, for which the request's body waits.
    pub(super) waiting: Option<Waker>,
}

/// What has been sent of the current request.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Stage {
    /// There is no request.
    #[default]
    Idle,
    /// Nothing yet.
    Unsent,
    /// Nothing yet. The upstream had neither closed the connection nor sent anything a moment ago.
    Checked,
    /// Nothing, and nothing will be: the lease has expired.
    Lapsed,
    /// Bytes of the head. The body waits for `100 Continue`. If the gateway ends the call now, the
    /// upstream can still run its handler.
    Held,
    /// Bytes of the head, and the upstream has turned the request away without asking for the body.
    Declined,
    /// At least one byte, and the request may have run.
    Sent,
    /// The upstream has refused the gateway's certificate, so it has not read the request.
    Refused,
}

/// How far the current request is from its last byte.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Upload {
    /// The connection still reads the body from a stream.
    Streaming,
    /// The rest is in memory.
    Buffered,
    /// The kernel has all of the rest.
    Queued,
    /// All of it has left.
    #[default]
    Sent,
    /// The rest is discarded.
    Cut,
}

/// How a connection closes, unless its request is cut or its keyed call is aborted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Closing {
    /// Delivers all bytes. The side that closes first keeps its port for a minute, in `TIME_WAIT`.
    #[default]
    Normal,
    /// Resets the connection, which frees the port at once. It sends no FIN before that: if the upstream's
    /// own FIN arrived between the two, the port would enter `TIME_WAIT` after all.
    FreeingPort,
}

/// The error of a connection that ended before the request.
pub(super) fn closed() -> io::Error {
    let text = "the upstream closed the connection before the request";
    io::Error::new(io::ErrorKind::UnexpectedEof, text)
}

/// The error of a connection on which something came before the request.
pub(super) fn surplus() -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, "the upstream sent bytes before the request")
}

// === impl Stage ===

impl Stage {
    /// Whether the upstream may have bytes of the request, so that a response can belong to it.
    pub(super) fn has_begun(self) -> bool {
        matches!(self, Self::Held | Self::Declined | Self::Sent)
    }
}

// === impl Inner ===

impl Inner {
    /// How many bytes of the current request the kernel has taken.
    pub(super) fn sent(&self) -> u64 {
        self.written.saturating_sub(self.written_before)
    }
}

// === impl Exchange ===

impl Exchange {
    /// Starts a request; `gate` must open right before its first byte.
    pub(super) fn begin(&self, gate: Option<Gate>, holds_body: bool) {
        let mut inner = self.lock();
        inner.holds_body = holds_body;
        inner.is_asked = false;
        inner.is_heard = false;
        inner.stage = Stage::Unsent;
        inner.upload = Upload::Buffered;
        inner.gate = gate;
        inner.is_in_tls = false;
        inner.is_answered = false;
        inner.written_before = inner.written;
    }

    /// Ends the exchange: request and answer are complete.
    pub(super) fn finish(&self) {
        let mut inner = self.lock();
        inner.stage = Stage::Idle;
        inner.gate = None;
        inner.waiting = None;
    }

    pub(super) fn stage(&self) -> Stage {
        self.lock().stage
    }

    pub(super) fn upload(&self) -> Upload {
        self.lock().upload
    }

    /// Moves the upload on, unless it was cut.
    pub(super) fn advance(&self, from: Upload, to: Upload) {
        let mut inner = self.lock();
        if inner.upload == from {
            inner.upload = to;
        }
    }

    /// Whether the request has no key, or its attempt still holds the key.
    pub(super) fn may_send(&self) -> bool {
        self.lock().gate.as_ref().is_none_or(|gate| gate.is_leased() && !gate.is_shut())
    }

    pub(super) fn set_closing(&self, closing: Closing) {
        self.lock().closing = closing;
    }

    /// Records that nothing keeps the upstream from getting the request.
    pub(super) fn checked(&self) {
        self.lock().stage = Stage::Checked;
    }

    /// Records a `100 Continue`.
    pub(super) fn asked(&self) {
        self.lock().is_asked = true;
    }

    pub(super) fn is_asked(&self) -> bool {
        self.lock().is_asked
    }

    /// Lets a held body go if the upstream has asked for it, or if it `is_overdue`. Returns whether
    /// that happened just now. Fails if the body is due and the lease has expired.
    pub(super) fn invite(&self, is_overdue: bool) -> Result<bool, Lapsed> {
        let mut inner = self.lock();
        let is_due = inner.stage == Stage::Held && (inner.is_asked || is_overdue);
        if is_due {
            if inner.gate.as_ref().is_some_and(|gate| !gate.is_leased()) {
                return Err(Lapsed);
            }
            (inner.stage, inner.holds_body) = (Stage::Sent, false);
        }
        Ok(is_due)
    }

    pub(super) fn is_invited(&self) -> bool {
        !self.lock().holds_body
    }

    /// Records a response that turns the request away before its body.
    pub(super) fn declined(&self) {
        self.lock().stage = Stage::Declined;
    }

    /// Records that TLS has bytes of the request, and will write them soon.
    pub(super) fn entered_tls(&self) {
        self.lock().is_in_tls = true;
    }

    /// Records a read. Without bytes, the upstream has closed its side.
    ///
    /// Fails if nothing of the current request was sent yet.
    pub(super) fn read(&self, has_bytes: bool) -> io::Result<()> {
        let mut inner = self.lock();
        inner.reads = inner.reads.wrapping_add(1);
        inner.is_answered |= has_bytes && inner.stage == Stage::Sent;
        match inner.stage {
            Stage::Unsent | Stage::Checked if has_bytes => Err(surplus()),
            Stage::Unsent | Stage::Checked => Err(closed()),
            Stage::Held if has_bytes => {
                inner.is_heard = true;
                Ok(())
            }
            // Even a part of a response can come from a handler that has run.
            Stage::Held if !inner.is_heard => {
                inner.stage = Stage::Declined;
                Ok(())
            }
            Stage::Idle
            | Stage::Held
            | Stage::Declined
            | Stage::Lapsed
            | Stage::Sent
            | Stage::Refused => Ok(()),
        }
    }

    /// Records a failed read. Only an end that the upstream has caused declines a held request.
    pub(super) fn read_failed(&self, error: &io::Error) {
        use io::ErrorKind::{BrokenPipe, ConnectionReset, UnexpectedEof};
        let is_by_peer = matches!(error.kind(), BrokenPipe | ConnectionReset | UnexpectedEof);
        let mut inner = self.lock();
        if is_by_peer && inner.stage == Stage::Held && !inner.is_heard {
            inner.stage = Stage::Declined;
        }
    }

    /// Records that a write has failed. Returns whether a part of the request was sent before.
    pub(super) fn write_failed(&self) -> bool {
        let mut inner = self.lock();
        if inner.stage.has_begun() {
            (inner.is_last, inner.upload) = (true, Upload::Cut);
        }
        inner.stage.has_begun()
    }

    /// Records that the upstream has refused the gateway's certificate. Ignored if it has ever
    /// sent anything else.
    pub(super) fn refused(&self) {
        let mut inner = self.lock();
        let is_open = matches!(inner.stage, Stage::Unsent | Stage::Checked);
        if (is_open || inner.stage.has_begun()) && inner.reads == 0 {
            inner.stage = Stage::Refused;
        }
    }

    /// Whether a part of the current request's answer has arrived.
    pub(super) fn is_answered(&self) -> bool {
        self.lock().is_answered
    }

    /// Lets no other request follow on this connection.
    pub(super) fn set_last(&self) {
        self.lock().is_last = true;
    }

    /// How many bytes of the current request were sent.
    pub(super) fn sent(&self) -> u64 {
        self.lock().sent()
    }

    /// Whether no other request may follow on this connection.
    pub(super) fn is_last(&self) -> bool {
        self.lock().is_last
    }

    pub(super) fn written(&self) -> u64 {
        self.lock().written
    }

    /// A value that changes whenever bytes are read or written.
    pub(super) fn progress(&self) -> (u64, u64) {
        let inner = self.lock();
        (inner.reads, inner.written)
    }

    /// Ready when the connection may read more of the request's body, of which it has `taken` that
    /// many bytes already. It must have sent the first byte of the request and most of the body.
    /// Returns false if the request is cut.
    pub(super) fn poll_room(&self, taken: u64, cx: &mut Context<'_>) -> Poll<bool> {
        let mut inner = self.lock();
        if inner.upload == Upload::Cut {
            return Poll::Ready(false);
        }
        if inner.stage == Stage::Sent && taken.saturating_sub(inner.sent()) <= MAX_UNSENT {
            return Poll::Ready(true);
        }
        inner.waiting = Some(cx.waker().clone());
        Poll::Pending
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, Inner> {
        self.0.lock()
    }
}

impl fmt::Debug for Exchange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Exchange").field("stage", &self.stage()).finish_non_exhaustive()
    }
}
