//! Finds out how large a request the servers accept.
//!
//! On a larger one than their `jute.maxbuffer`, they close the connection, without a reason. That
//! also loses the replies to all other requests on it.

use std::{
    slice,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
};

use oncegate_core::telemetry::ensemble::OperationMetrics;
use tokio::{sync::Mutex, time::timeout};

use super::{
    client::Client,
    connect::connect,
    limits::{MAX_BYTES, MIN_BYTES},
    request_error::{Overdue, RequestError},
    timeouts::PATIENCE,
};
use crate::{settings::Settings, tls::Tls};

const TARGET: &str = "oncegate::ledger::zookeeper::session::packets";

/// The largest request, as far as known.
pub(crate) struct PacketLimit {
    max: AtomicUsize,
    /// A size that all servers accepted. Locked during a search, so that there is only one.
    accepted: Mutex<usize>,
    settings: Settings,
    tls: Option<Arc<Tls>>,
    metrics: OperationMetrics,
}

/// Whether the server of this session accepts a request of `bytes`. Only the end of the connection means
/// that it does not.
pub(crate) async fn accepts(client: &Client, bytes: usize) -> bool {
    // Asking whether a node with such a long name exists changes nothing.
    let path = format!("/{}", "x".repeat(bytes));
    match client.exists(&path).await {
        Ok(_) | Err(RequestError::Refused { .. } | RequestError::NotSent(_)) => true,
        Err(RequestError::InDoubt(error)) => error.is::<Overdue>(),
    }
}

// === impl PacketLimit ===

impl PacketLimit {
    pub(super) fn new(
        settings: Settings,
        tls: Option<Arc<Tls>>,
        metrics: OperationMetrics,
    ) -> Self {
        let (max, accepted) = (AtomicUsize::new(MAX_BYTES), Mutex::new(MIN_BYTES));
        Self { max, accepted, settings, tls, metrics }
    }

    /// The most bytes that a request can have.
    pub(crate) fn max(&self) -> usize {
        self.max.load(Ordering::Relaxed)
    }

    /// Checks whether the servers accept a request of `bytes`, and lowers
    /// [`max`](Self::max) if not. For a request whose connection broke again and again.
    pub(crate) async fn check(&self, bytes: usize) {
        let mut accepted = self.accepted.lock().await;
        if bytes <= *accepted || bytes > self.max() {
            return;
        }
        if self.accept(bytes).await {
            *accepted = bytes;
            return;
        }
        let mut refused = bytes;
        while refused - *accepted > *accepted / 16 {
            let middle = accepted.midpoint(refused);
            if self.accept(middle).await {
                *accepted = middle;
            } else {
                refused = middle;
            }
        }
        self.max.store(*accepted, Ordering::Relaxed);
        tracing::error!(
            target: TARGET,
            max_bytes = *accepted,
            "ZooKeeper refuses larger answers, so retries of their requests get 409 \
             not-replayable; set jute.maxbuffer of all servers to its default, 1 MiB, and restart \
             the gateways"
        );
    }

    /// Whether all servers accept a request of `bytes`, as far as they can be asked.
    async fn accept(&self, bytes: usize) -> bool {
        for server in &self.settings.ensemble.servers {
            // The connection can also break for another reason, but hardly twice.
            if !self.accepts_at(server, bytes).await && !self.accepts_at(server, bytes).await {
                return false;
            }
        }
        true
    }

    /// Uses a session of its own, because a refusal ends the connection.
    async fn accepts_at(&self, server: &String, bytes: usize) -> bool {
        let connecting = connect(&self.settings, slice::from_ref(server), self.tls.as_deref());
        let limit = PATIENCE + super::link::lookup_time(&self.settings.ensemble);
        let Ok(Ok(connected)) = timeout(limit, connecting).await else { return true };
        let client = Client::new(connected.link, connected.acls, self.metrics.clone());
        let accepts = accepts(&client, bytes).await;
        client.close();
        accepts
    }
}
