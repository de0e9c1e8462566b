//! The service of the admin address, from the start of the gateway on.

use std::sync::Arc;

use axum::Router;
use tokio::sync::watch;

use super::{
    Api, Readiness,
    access::{Access, CurrentAccess},
    routes,
};
use crate::telemetry::Metrics;

/// The start of a gateway: the admin address reports it as alive, but not ready.
#[derive(Debug)]
#[must_use = "the gateway is never ready unless its start ends"]
pub struct Starting {
    metrics: Metrics,
    service: watch::Sender<Router>,
}

// === impl Starting ===

impl Starting {
    pub fn new(metrics: Metrics) -> Self {
        Self { service: watch::Sender::new(routes::starting(metrics.clone())), metrics }
    }

    /// The service to answer the next request with. Serve it to the very end: while clients are
    /// drained, probes must see that, and metrics must still be scraped.
    pub fn service(&self) -> watch::Receiver<Router> {
        self.service.subscribe()
    }

    /// From now on `readiness` decides whether the gateway is ready. Without `api`, which needs a
    /// ledger with an operator's side, every path below `/api/` is unknown.
    pub fn end(self, readiness: Readiness, api: Option<Api>) {
        self.serve(readiness, api.map(Api::with_its_token));
    }

    /// Like [`end`](Self::end), but each request is checked by what `access` returns then.
    pub(crate) fn end_with(
        self,
        readiness: Readiness,
        api: Api,
        access: impl Fn() -> Access + Send + Sync + 'static,
    ) {
        self.serve(readiness, Some((api, Arc::new(access))));
    }

    fn serve(self, readiness: Readiness, api: Option<(Api, CurrentAccess)>) {
        drop(self.service.send_replace(routes::router(readiness, self.metrics, api)));
    }
}
