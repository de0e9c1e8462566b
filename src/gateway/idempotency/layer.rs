//! The layer that puts [`Idempotency`] around a service.

use std::{
    sync::{Arc, OnceLock},
    time::Duration,
};

use tower::Layer;

use super::{Idempotency, Settings, Shared};
use crate::{domain::NextHop, telemetry::RouteMetrics};

/// Applies [`Idempotency`] to a service. See the [module docs](super) for its place in a stack.
#[derive(Clone, Debug)]
pub struct IdempotencyLayer(Arc<KeyedRoute>);

/// What all requests of a route need. Behind one pointer, because each request clones the service.
#[derive(Debug)]
pub(super) struct KeyedRoute {
    pub(super) shared: Shared,
    pub(super) settings: Settings,
    pub(super) metrics: RouteMetrics,
    /// Set by a gateway, which knows the other routes.
    pub(super) namespace_life: OnceLock<Duration>,
}

// === impl KeyedRoute ===

impl KeyedRoute {
    /// How long a key of this route can be stored.
    pub(super) fn max_key_life(&self) -> Duration {
        NextHop::max_life(self.settings.policy.retention.longest())
    }

    /// The same for all routes of its namespace. A redirect can lead to any of them.
    pub(super) fn max_namespace_life(&self) -> Duration {
        self.namespace_life.get().copied().unwrap_or_else(|| self.max_key_life())
    }
}

// === impl IdempotencyLayer ===

impl IdempotencyLayer {
    pub fn new(shared: Shared, settings: Settings) -> Self {
        let metrics = RouteMetrics::new(&settings.route);
        Self(Arc::new(KeyedRoute { shared, settings, metrics, namespace_life: OnceLock::new() }))
    }
}

impl<S> Layer<S> for IdempotencyLayer {
    type Service = Idempotency<S>;

    fn layer(&self, inner: S) -> Self::Service {
        Idempotency { inner, route: Arc::clone(&self.0) }
    }
}
