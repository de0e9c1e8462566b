//! A connection to an upstream, driven by the request that uses it.

use std::{
    error::Error as _,
    fmt,
    future::{Future, poll_fn},
    pin::{Pin, pin},
    sync::Arc,
    task::{Context, Poll, Wake, Waker},
    thread::{self, ThreadId},
    time::Duration,
};

use bytes::Bytes;
use http::{HeaderMap, HeaderName, Request, Response, StatusCode};
use hyper::{
    body::Incoming,
    client::conn::{
        TrySendError,
        http1::{Connection, SendRequest},
    },
};
use oncegate_core::BoxError;
use oncegate_ledger::{Gate, Lapsed};
use oncegate_tower::call::UpstreamError;
use parking_lot::{Mutex, MutexGuard};
use tokio::{task::unconstrained, time::Instant};

use super::{
    body::RequestBody,
    deadline::Deadline,
    exchange::{Exchange, Stage},
    framing::{Heads, MAX_ANSWER_LINES},
    wire::{Certificates, Wire},
};

/// A connection that can be used for one request after another.
pub(super) struct Link {
    sender: SendRequest<RequestBody>,
    connection: Connection<Wire, RequestBody>,
    exchange: Arc<Exchange>,
    /// The task that `connection` wakes.
    user: Arc<User>,
    deadline: Deadline,
    /// The thread whose runtime watches the socket.
    home: ThreadId,
    /// `None` without TLS.
    certificates: Option<Certificates>,
    /// For how long the upstream keeps the connection open, if it has announced that.
    max_idle: Option<Duration>,
    /// How the connection ended. After that it must not be polled again.
    end: Option<hyper::Result<()>>,
}

static KEEP_ALIVE: HeaderName = HeaderName::from_static("keep-alive");

/// A larger request may be refused before it was read.
const MAX_UNREAD: u64 = 16 * 1024;

/// Why an exchange gave no answer.
pub(super) enum Failure {
    /// No byte was sent, or the upstream declined the head. So another connection may be tried.
    Unsent(BoxError),
    /// The connection ended after a byte was sent and before any byte of an answer.
    Unanswered(BoxError),
    /// The request must not be sent again.
    Final(UpstreamError),
}

/// How the wait for an answer ended.
#[expect(clippy::large_enum_variant, reason = "the large variant is the usual one")]
enum Waited {
    Answered(Result<Response<Incoming>, TrySendError<Request<RequestBody>>>),
    Ended,
    TimedOut,
    /// The lease expired between the head and a held body.
    Lapsed,
}

/// Passes wake-ups on to the task that uses the connection, if there is one.
///
/// hyper keeps the waker of the task that polled it last, and wakes it when the connection gets its
/// next request. With the tasks' own wakers, each request would wake the client's connection that
/// used the upstream's connection before.
#[derive(Default)]
struct User(Mutex<Option<Waker>>);

// === impl Link ===

impl Link {
    pub(super) async fn open(wire: Wire, heads: Heads) -> hyper::Result<Box<Self>> {
        let exchange = Arc::clone(wire.exchange());
        let certificates = wire.certificates();
        let (sender, connection) = heads.builder().handshake(wire).await?;
        Ok(Box::new(Self {
            sender,
            connection,
            exchange,
            user: Arc::default(),
            deadline: Deadline::new(Instant::now()),
            home: thread::current().id(),
            certificates,
            max_idle: None,
            end: None,
        }))
    }

    pub(super) fn home(&self) -> ThreadId {
        self.home
    }

    /// Whether this thread's runtime watches the socket.
    pub(super) fn is_home(&self) -> bool {
        self.home == thread::current().id()
    }

    /// Lets this thread's runtime watch the socket of an idle connection. Otherwise the other thread would
    /// have to wake this one for each answer. Returns `None` if the connection can't be used anymore.
    pub(super) async fn move_here(self: Box<Self>, heads: Heads) -> Option<Box<Self>> {
        let max_idle = self.max_idle;
        let (mut wire, surplus) = self.into_wire();
        if !surplus.is_empty() {
            return None;
        }
        // It fails if there is no free file descriptor. Then the other thread goes on watching.
        wire.move_here().await.ok();
        let mut link = Self::open(wire, heads).await.ok()?;
        link.max_idle = max_idle;
        Some(link)
    }

    pub(super) fn exchange(&self) -> &Arc<Exchange> {
        &self.exchange
    }

    /// Sends `request` and returns the head of its answer.
    ///
    /// The answer must arrive before `deadline`, which moves to `extension` from now whenever a
    /// part of the request was sent. After a failure, or if the future is dropped, drop the
    /// connection: its socket then closes the gate again or aborts the call.
    ///
    /// Takes the request out of `request`. Puts it back if the upstream had closed the connection or
    /// sent anything, so that the request can be sent on another one.
    pub(super) async fn send(
        &mut self,
        request: &mut Option<Request<RequestBody>>,
        gate: Option<Gate>,
        deadline: Instant,
        extension: Option<Duration>,
    ) -> Result<Response<Incoming>, Failure> {
        // It is borrowed where it lies. A borrowed variable would stay in this future after its move.
        let mut holds_body = request.as_ref().is_some_and(|request| request.body().is_held());
        self.exchange.begin(gate, holds_body);
        if let Some(request) = request.as_mut() {
            request.body_mut().send_on(&self.exchange);
        }
        let Some(sent) = request.take() else {
            return Err(Failure::Unsent("the request was given to another connection".into()));
        };
        // A held body leaves after half of the time, so that no timeout leaves a head without it.
        let halfway = || deadline - deadline.saturating_duration_since(Instant::now()) / 2;
        self.deadline.set(if holds_body { halfway() } else { deadline });
        let mut written = self.exchange.written();
        let mut answer = pin!(self.sender.try_send_request(sent));
        // Only `drive` makes the answer ready, so it is polled without a waker. Without a waker it
        // must be exempt from the runtime's budget, or it could stay pending for ever.
        let waited = unconstrained(poll_fn(|cx| {
            loop {
                drive(&mut self.connection, &mut self.end, &self.user, cx);
                let mut unwoken = Context::from_waker(Waker::noop());
                if let Poll::Ready(answered) = answer.as_mut().poll(&mut unwoken) {
                    return Poll::Ready(Waited::Answered(answered));
                }
                // A connection that was closed while idle ends without accepting the request.
                if self.end.is_some() {
                    return Poll::Ready(Waited::Ended);
                }
                if !holds_body {
                    break;
                }
                let is_overdue = self.deadline.poll(cx).is_ready();
                // Only now, because a final response can follow the 100 in the same read.
                match self.exchange.invite(is_overdue) {
                    Ok(true) => holds_body = false,
                    // Not even the head has left.
                    Ok(false) if is_overdue => return Poll::Ready(Waited::TimedOut),
                    Ok(false) => return Poll::Pending,
                    Err(Lapsed) => return Poll::Ready(Waited::Lapsed),
                }
                self.deadline.set(deadline);
            }
            if let Some(extension) = extension {
                let now_written = self.exchange.written();
                if now_written > written {
                    written = now_written;
                    self.deadline.set(Instant::now() + extension);
                }
            }
            self.deadline.poll(cx).map(|()| Waited::TimedOut)
        }))
        .await;
        match waited {
            Waited::Answered(Ok(response)) if response.headers().len() > MAX_ANSWER_LINES => {
                Err(self.interrupted("the response has too many header lines".into()))
            }
            Waited::Answered(Ok(response)) if self.exchange.stage().has_begun() => Ok(response),
            // The answer was sent before the request, so it belongs to something else.
            Waited::Answered(Ok(_)) => {
                Err(self.interrupted("an answer arrived before the request was sent".into()))
            }
            Waited::Answered(Err(mut error)) => {
                // hyper returns a request that it has not begun to write.
                *request = error.take_message();
                Err(self.failure(error.into_error()))
            }
            Waited::Ended => match self.end.take() {
                Some(Err(error)) => Err(self.failure(error)),
                Some(Ok(())) | None => Err(self.interrupted("the connection ended".into())),
            },
            Waited::Lapsed => Err(self.interrupted(Lapsed.into())),
            Waited::TimedOut if self.exchange.stage().has_begun() => {
                Err(Failure::Final(UpstreamError::TimedOut))
            }
            Waited::TimedOut => Err(Failure::Final(UpstreamError::NotSent(
                "the upstream accepted no bytes in time".into(),
            ))),
        }
    }

    fn failure(&self, error: hyper::Error) -> Failure {
        if error.is_user() {
            return Failure::Final(UpstreamError::RequestBody(error.into()));
        }
        self.interrupted(error.into())
    }

    /// Decides by what the wire has sent, because hyper's errors don't say it.
    fn interrupted(&self, error: BoxError) -> Failure {
        match self.exchange.stage() {
            Stage::Idle | Stage::Unsent | Stage::Checked | Stage::Declined => {
                Failure::Unsent(error)
            }
            Stage::Lapsed => Failure::Final(UpstreamError::Lapsed),
            Stage::Sent if !self.exchange.is_answered() => Failure::Unanswered(error),
            Stage::Held | Stage::Sent => Failure::Final(UpstreamError::Interrupted(error)),
            // Sending it again would only be refused again.
            Stage::Refused => Failure::Final(UpstreamError::NotSent(error)),
        }
    }

    pub(super) fn drive(&mut self, cx: &mut Context<'_>) {
        drive(&mut self.connection, &mut self.end, &self.user, cx);
    }

    pub(super) fn has_ended(&self) -> bool {
        self.end.is_some()
    }

    /// Why the connection has ended, unless it was closed in good order.
    pub(super) fn end_error(&self) -> Option<&hyper::Error> {
        self.end.as_ref()?.as_ref().err()
    }

    /// Whether request and answer are complete and another request may follow.
    pub(super) fn is_reusable(&self) -> bool {
        self.end.is_none()
            && self.sender.is_ready()
            && !self.exchange.is_last()
            && self.is_current()
    }

    /// Whether the connection was opened with the certificates that are in use now.
    pub(super) fn is_current(&self) -> bool {
        // An error means that nothing follows the files anymore.
        self.certificates.as_ref().is_none_or(|it| !it.has_changed().unwrap_or(false))
    }

    /// Reads from an answer for how long the connection can be used. Stays below the time that the
    /// upstream announces, because a request could still be on its way when that is over.
    pub(super) fn read_keep_alive(&mut self, status: StatusCode, headers: &HeaderMap) {
        // The upstream may not have read the whole request, although the kernel has taken it. Then it
        // closes the connection soon.
        if !status.is_success() && self.exchange.sent() > MAX_UNREAD {
            self.exchange.set_last();
        }
        if let Some((_, value)) = headers.iter().find(|(name, _)| **name == KEEP_ALIVE) {
            let parameters = value.to_str().unwrap_or_default().split(',');
            let timeout = parameters
                .filter_map(|parameter| parameter.trim().strip_prefix("timeout="))
                .find_map(|seconds| seconds.parse().ok());
            let margin = Duration::from_secs(1);
            self.max_idle = timeout.map(|it| Duration::from_secs(it).saturating_sub(margin));
        }
    }

    pub(super) fn max_idle(&self) -> Option<Duration> {
        self.max_idle
    }

    /// Whether the connection has ended because the upstream sent more bytes than its answer has. Returns
    /// true only once.
    pub(super) fn take_surplus(&mut self) -> bool {
        // hyper has no predicate for its error "unexpected message". It has no source and is none
        // of the kinds below.
        let is_surplus = matches!(&self.end, Some(Err(error)) if error.source().is_none()
            && !error.is_incomplete_message()
            && !error.is_canceled()
            && !error.is_closed()
            && !error.is_user());
        if is_surplus {
            self.end = Some(Ok(()));
        }
        is_surplus
    }

    /// Ends the exchange: closing the connection no longer aborts a call.
    pub(super) fn finish(&self) {
        self.exchange.finish();
        self.user.lock().take();
    }

    pub(super) fn set_deadline(&mut self, at: Instant) {
        self.deadline.set(at);
    }

    pub(super) fn deadline(&self) -> Instant {
        self.deadline.at()
    }

    pub(super) fn poll_deadline(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        self.deadline.poll(cx)
    }

    /// Returns the socket, and the bytes that were read from it already.
    pub(super) fn into_wire(self) -> (Wire, Bytes) {
        let parts = self.connection.into_parts();
        (parts.io, parts.read_buf)
    }
}

/// Lets the connection write and read, and records its end.
fn drive(
    connection: &mut Connection<Wire, RequestBody>,
    end: &mut Option<hyper::Result<()>>,
    user: &Arc<User>,
    cx: &mut Context<'_>,
) {
    if end.is_some() {
        return;
    }
    user.set(cx.waker());
    let waker = Waker::from(Arc::clone(user));
    if let Poll::Ready(result) = Pin::new(connection).poll(&mut Context::from_waker(&waker)) {
        *end = Some(result);
    }
}

impl fmt::Debug for Link {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Link")
            .field("exchange", &self.exchange)
            .field("end", &self.end)
            .finish_non_exhaustive()
    }
}

// === impl User ===

impl User {
    fn set(&self, waker: &Waker) {
        let mut own = self.lock();
        if !own.as_ref().is_some_and(|own| own.will_wake(waker)) {
            *own = Some(waker.clone());
        }
    }

    fn lock(&self) -> MutexGuard<'_, Option<Waker>> {
        self.0.lock()
    }
}

impl Wake for User {
    fn wake(self: Arc<Self>) {
        let waker = self.lock().take();
        if let Some(waker) = waker {
            waker.wake();
        }
    }
}
