//! Delays the requests of a new key rule until other gateways have noticed it.
//!
//! Until then, they would forward the retry of such a request without looking for its key.

use std::sync::{Arc, atomic::Ordering};

use http::Request;
use oncegate_core::domain::Code;
use tokio::time::{Instant, sleep_until};

use super::{Dispute, RouteDisputes, Target};
use crate::message::problem::{KnownOutcome, Problem};

/// In the extensions of a request that may have to wait.
#[derive(Clone)]
pub(crate) struct Delay {
    route: Arc<RouteDisputes>,
    head: Arc<Request<()>>,
}

/// When a request may run.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Start {
    Now,
    At(Instant),
    /// The ledger doesn't have the rule yet.
    Unknown,
}

// === impl RouteDisputes ===

impl RouteDisputes {
    /// Makes a protected request wait if a new rule applies to it.
    pub fn delay<B>(self: &Arc<Self>, request: &mut Request<B>) {
        if !self.may_delay.load(Ordering::Acquire) {
            return;
        }
        if let Some(delayed) = self.delayed.write().as_mut() {
            delayed.retain(|(_, end)| end.is_none_or(|end| Instant::now() < end));
            self.may_delay.store(!delayed.is_empty(), Ordering::Release);
        }
        let mut head = Request::new(());
        head.method_mut().clone_from(request.method());
        head.uri_mut().clone_from(request.uri());
        head.headers_mut().clone_from(request.headers());
        request.extensions_mut().insert(Delay { route: Arc::clone(self), head: Arc::new(head) });
    }

    /// Adds delays with their ends, and drops the earlier ones that have no end.
    pub(crate) fn add_delays(&self, new: impl IntoIterator<Item = (Dispute, Option<Instant>)>) {
        let mut guard = self.delayed.write();
        let delayed = guard.get_or_insert_default();
        delayed.retain(|(_, end)| end.is_some_and(|end| Instant::now() < end));
        delayed.extend(new);
        self.may_delay.store(!delayed.is_empty(), Ordering::Release);
    }
}

// === impl Delay ===

impl Delay {
    /// Waits for the end of the delay. Cancel safe.
    ///
    /// While the ledger's rules are not known, the request goes on to wait for the ledger. So ask
    /// [`is_over`](Self::is_over) before you send it.
    pub(crate) async fn wait(&self) -> Result<(), Problem> {
        match self.start() {
            Start::Now => {}
            Start::At(start) => sleep_until(start).await,
            Start::Unknown => {
                let detail = "The ledger has not stored the new rules of this route yet.";
                return Err(Problem::new(Code::LedgerUnavailable, KnownOutcome::NotSent, detail));
            }
        }
        Ok(())
    }

    pub(crate) fn is_over(&self) -> bool {
        self.start() <= Start::At(Instant::now())
    }

    fn start(&self) -> Start {
        let (target, delayed) = (Target::of(&*self.head), self.route.delayed.read());
        let own = delayed.iter().flatten().filter(|it| it.0.includes(&target, self.head.headers()));
        own.map(|(_, end)| end.map_or(Start::Unknown, Start::At)).max().unwrap_or(Start::Now)
    }
}
