//! Limits the requests of a session that are in flight, and how long a caller waits for them.

use std::{sync::Arc, time::Duration};

use oncegate_core::in_process;
use tokio::{
    runtime::Handle,
    sync::{OwnedSemaphorePermit, Semaphore},
    time::{Instant, sleep, timeout_at},
};
use tokio_util::task::AbortOnDropHandle;

use super::{
    limits::REQUEST_TIMEOUT,
    link::{Link, wire::Wire},
    request_error::{Closed, Overdue, RequestError},
};

#[derive(Clone, Debug)]
pub(super) struct Requests {
    link: Link,
    permits: Arc<Semaphore>,
    /// The runtime on which the session's tasks run.
    runtime: Handle,
}

pub(super) const CLOSED: &str = "the session is closed";

/// Once no more than this many permits are free, `send` moves a request to a task on the session's runtime,
/// and that task waits for the permit. If callers waited themselves, one whose thread stalls could be given
/// permits, and would keep them from all others.
const RESERVED: usize = 64;

impl Requests {
    pub(super) fn new(link: Link, permits: usize) -> Self {
        Self { link, permits: Arc::new(Semaphore::new(permits)), runtime: Handle::current() }
    }

    /// Sends this `number` of requests. Returns the reply, and how long it took.
    pub(super) async fn send<T: Send + 'static, F: Future<Output = T> + Send + 'static>(
        &self,
        number: u32,
        send: impl FnOnce(Arc<dyn Wire>) -> F + Send + 'static,
    ) -> Result<(T, Duration), RequestError> {
        if self.permits.available_permits() > RESERVED {
            return self.send_here(number, send).await;
        }
        let this = self.clone();
        let sending = in_process(async move { this.send_here(number, send).await });
        let reply = AbortOnDropHandle::new(self.runtime.spawn(sending)).await;
        reply.unwrap_or_else(|_ended| Err(RequestError::InDoubt(Arc::new(Closed))))
    }

    /// Like `send`, but always in the caller's task, so that nothing is sent after the caller has left.
    pub(super) async fn send_here<T: Send + 'static, F: Future<Output = T> + Send + 'static>(
        &self,
        number: u32,
        send: impl FnOnce(Arc<dyn Wire>) -> F,
    ) -> Result<(T, Duration), RequestError> {
        let permit = self.permits(number).await?;
        let started = Instant::now();
        Ok((self.exchange(send, permit).await?, started.elapsed()))
    }

    async fn permits(&self, number: u32) -> Result<OwnedSemaphorePermit, RequestError> {
        let permits = Arc::clone(&self.permits).acquire_many_owned(number);
        tokio::select! {
            permits = permits => permits.map_err(|_closed| RequestError::NotSent(CLOSED)),
            () = self.link.closed.cancelled() => Err(RequestError::NotSent(CLOSED)),
            () = sleep(REQUEST_TIMEOUT) => {
                Err(RequestError::NotSent("too many requests of the session are in flight"))
            }
        }
    }

    /// Waits for a connection and then for the reply, until the timeout or the end of the session.
    /// Keeps `permit` until the outcome is known.
    async fn exchange<T: Send + 'static, F: Future<Output = T> + Send + 'static>(
        &self,
        send: impl FnOnce(Arc<dyn Wire>) -> F,
        permit: impl Send + 'static,
    ) -> Result<T, RequestError> {
        if self.link.closed.is_cancelled() {
            return Err(RequestError::NotSent(CLOSED));
        }
        let until = Instant::now() + REQUEST_TIMEOUT;
        // A missing connection is reported as `InDoubt`, because callers try again after that, but give up
        // after `NotSent`.
        let wire = timeout_at(until, self.link.wire()).await;
        let wire = wire.map_err(|_elapsed| RequestError::InDoubt(Arc::new(Overdue)))?;
        let reply = send(wire.ok_or_else(|| RequestError::InDoubt(Arc::new(Closed)))?);
        let closed = self.link.closed.clone();
        let mut reply = Box::pin(async move {
            let reply = tokio::select! {
                biased;
                reply = reply => Ok(reply),
                () = closed.cancelled() => Err(RequestError::InDoubt(Arc::new(Closed))),
            };
            drop(permit);
            reply
        });
        match timeout_at(until, &mut reply).await {
            Ok(reply) => reply,
            Err(_elapsed) => {
                tokio::spawn(in_process(reply));
                Err(RequestError::InDoubt(Arc::new(Overdue)))
            }
        }
    }
}
