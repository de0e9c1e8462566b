//! What the idempotency layer and the proxy share about the sends of one request.

use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use tokio::time::Instant;

use crate::call::{guarantee::Guarantee, server::Server};

/// A request extension, behind an `Arc`. Requests of routes that need none of this lack it.
#[derive(Debug)]
pub struct Delivery {
    expect_continue: Option<Guarantee>,
    /// Set by the first send. All sends together get one `request_timeout`.
    deadline: OnceLock<Instant>,
    /// Whether the layer wants to know the server.
    tracks_server: bool,
    /// The server of the latest send.
    server: Mutex<Option<Arc<dyn Server>>>,
}

// === impl Delivery ===

impl Delivery {
    pub(crate) fn new(expect_continue: Option<Guarantee>, tracks_server: bool) -> Self {
        Self { expect_continue, deadline: OnceLock::new(), tracks_server, server: Mutex::new(None) }
    }

    /// The proxy calls this before it tries a server.
    pub fn set_server(&self, server: impl FnOnce() -> Arc<dyn Server>) {
        if self.tracks_server {
            *self.server.lock() = Some(server());
        }
    }

    pub(crate) fn server(&self) -> Option<Arc<dyn Server>> {
        self.server.lock().clone()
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
