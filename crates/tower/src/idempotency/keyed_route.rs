//! The state that the keyed requests of one route share.

use std::{
    sync::{Arc, OnceLock, atomic::AtomicU64},
    time::Duration,
};

use oncegate_core::{
    domain::{CallerNames, NextHop},
    telemetry::RouteMetrics,
};

use super::{
    Attempts, ByteCounter, Protection, Recovery, Shared, graphql::GraphqlNotice, held_back,
};
use crate::{arbiter::TIME_TO_DECIDE, counts::LogLimit};

/// What all requests of a route need. Behind one pointer, because each request clones the service.
#[derive(Debug)]
pub(super) struct KeyedRoute {
    pub(super) shared: Shared,
    pub(super) settings: Protection,
    /// Set if a reference has the source `scope`.
    pub(super) caller_names: Option<CallerNames>,
    pub(super) recovery: Recovery,
    pub(super) metrics: RouteMetrics,
    /// Set by a gateway, which knows the other routes.
    pub(super) namespace_life: OnceLock<Duration>,
    pub(super) by_bytes: ByteCounter,
    pub(super) graphql: GraphqlNotice,
    /// The tally's counter of stopped duplicates, from the first one on.
    pub(super) stopped: OnceLock<Arc<AtomicU64>>,
    /// The same for requests that repeat an equal one with another key, with the limit on their log lines.
    pub(super) repeated: OnceLock<(Arc<AtomicU64>, Arc<LogLimit>)>,
    pub(super) held_back: held_back::Counters,
    /// `None` outside a gateway.
    pub(super) attempts: Option<Arc<Attempts>>,
}

// === impl KeyedRoute ===

impl KeyedRoute {
    /// How long the redirects before a hop must still be stored when it begins.
    pub(super) fn hop_life(&self) -> Duration {
        let retention = self.settings.policy.retention;
        retention.unknown.unwrap_or(TIME_TO_DECIDE) + retention.completed
    }

    /// For how long new redirects must lead to a key of this route. It is at least the [`hop_life`](Self::hop_life).
    /// Only an order, which anybody can pay again, is worth a redirect that never expires.
    pub(super) fn max_key_life(&self) -> Duration {
        if self.settings.has_order_keys() {
            return NextHop::max_life(self.settings.policy.retention.longest());
        }
        self.hop_life()
    }

    /// The same for all routes of its namespace. A redirect can lead to any of them.
    pub(super) fn max_namespace_life(&self) -> Duration {
        self.namespace_life.get().copied().unwrap_or_else(|| self.max_key_life())
    }
}
