//! The routes of the file.

use http::Method;
use oncegate_tower::{idempotency, key_rules::RouteView, message::ErrorFormat, routing::Matcher};

use crate::gateway::Cors;

/// A route of the file. The first one that matches a request takes it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Route {
    pub(crate) name: String,
    pub(crate) matching: Matcher,
    /// The index of the route's upstream in `Config::upstreams`.
    pub(crate) upstream: usize,
    pub(crate) errors: ErrorFormat,
    /// Set by `errors: html`.
    pub(crate) has_error_pages: bool,
    pub(crate) cors: Option<Cors>,
    /// Without it, requests are forwarded unchanged.
    pub(crate) idempotency: Option<idempotency::Protection>,
    /// The protection that the route only simulates (`mode: watch`). Then `idempotency` is `None`.
    pub(crate) watched: Option<idempotency::Protection>,
    /// The operator confirmed that this route may take requests for another host than a protected route has.
    pub(crate) allows_unprotected: bool,
}

// === impl Route ===

impl Route {
    pub(super) fn view(&self) -> RouteView<'_> {
        let (protection, watched) = (self.idempotency.as_ref(), self.watched.as_ref());
        RouteView { name: &self.name, matching: &self.matching, protection, watched }
    }

    /// Whether requests with this method are keyed, if the route matches them.
    pub(crate) fn is_keyed(&self, method: &Method) -> bool {
        self.keyed_methods().contains(method)
    }

    pub(crate) fn keyed_methods(&self) -> &[Method] {
        self.idempotency.as_ref().map_or(&[], |rules| &rules.methods)
    }
}
