//! What the idempotency layer and the proxy share about the sends of one request.

use std::sync::OnceLock;

use tokio::time::Instant;

use crate::call::guarantee::Guarantee;

/// A request extension, behind an `Arc`. Requests of routes that need none of this lack it.
#[derive(Debug)]
pub struct Delivery {
    expect_continue: Option<Guarantee>,
    /// Set by the first send. All sends together get one `request_timeout`.
    deadline: OnceLock<Instant>,
}

// === impl Delivery ===

impl Delivery {
    pub(crate) fn new(expect_continue: Option<Guarantee>) -> Self {
        Self { expect_continue, deadline: OnceLock::new() }
    }

    /// The deadline of the first send, which is `own` if there was none.
    pub fn deadline(&self, own: Instant) -> Instant {
        *self.deadline.get_or_init(|| own)
    }

    /// Whether the request was sent, and there is time to send it again.
    pub(crate) fn has_time(&self) -> bool {
        self.deadline.get().is_some_and(|deadline| Instant::now() < *deadline)
    }

    /// The route's `expect_continue`, unless it is off or suspended.
    pub fn expect_continue(&self) -> Option<&Guarantee> {
        self.expect_continue.as_ref().filter(|it| it.holds())
    }
}
