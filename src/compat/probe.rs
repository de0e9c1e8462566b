//! Probes a route by its [`Settings`].

use std::sync::Arc;

use oncegate_core::domain::Secret;
use oncegate_tower::idempotency::Settings;

use crate::gateway::{
    probe::{self, Judgement, KnownKey, Prober},
    proxy::Upstream,
};

/// Asks the upstream about a key, and judges the answer. Decides nothing. `None` if the route has no
/// rule.
pub async fn try_rule(
    settings: &Settings,
    upstream: &Arc<Upstream>,
    key: &KnownKey<'_>,
    secret: Option<&Secret>,
) -> Option<Judgement> {
    probe::examine_rule(&settings.protection(), upstream, (key, None), secret).await
}

// === impl Prober ===

impl Prober {
    /// Replaces the routes, each with its upstream.
    pub fn set_routes<'a>(
        &self,
        routes: impl IntoIterator<Item = (&'a Settings, &'a Arc<Upstream>)>,
    ) {
        let routes: Vec<_> = routes
            .into_iter()
            .map(|(settings, upstream)| (settings.protection(), upstream))
            .collect();
        self.set_matched_routes(routes.iter().map(|(rules, upstream)| (None, rules, *upstream)));
    }
}
