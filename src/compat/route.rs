//! Builds a gateway's routes from a [`Match`].

use std::sync::Arc;

use http::Method;
use oncegate_tower::{
    idempotency::{Settings, Shared},
    message::ErrorFormat,
    routing::{Matcher, pattern::PathPattern},
    watch::Tally,
};

use crate::gateway::{Route, proxy::Upstream};

/// The conditions of a route. All of them must hold.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Match {
    /// Without a port, compared case-insensitively. `None` matches every host.
    pub host: Option<Box<str>>,
    /// Compared by whole segments. A trailing slash makes no difference.
    pub path_prefix: Box<str>,
    /// `None` matches every method.
    pub methods: Option<Vec<Method>>,
}

// === impl Match ===

impl Match {
    /// Whether requests of this method can match.
    pub fn has_method(&self, method: &Method) -> bool {
        self.matcher().has_method(method)
    }

    /// Whether this matches every request that `other` matches.
    pub fn covers(&self, other: &Self) -> bool {
        self.matcher().covers(&other.matcher())
    }

    /// Whether some request matches both.
    pub fn overlaps(&self, other: &Self) -> bool {
        self.matcher().overlaps(&other.matcher())
    }

    fn matcher(&self) -> Matcher {
        self.clone().into()
    }
}

impl From<Match> for Matcher {
    fn from(matching: Match) -> Self {
        Self {
            host: matching.host,
            paths: [PathPattern::prefix(&matching.path_prefix)].into(),
            methods: matching.methods,
        }
    }
}

/// For a route with one prefix. `config::parse` refuses all others.
impl From<Matcher> for Match {
    fn from(matching: Matcher) -> Self {
        Self {
            host: matching.host,
            path_prefix: matching.paths[0].text().into(),
            methods: matching.methods,
        }
    }
}

// === impl Route ===

impl Route {
    /// A route that forwards all requests and streams in both directions.
    pub fn plain(
        name: &str,
        matching: Match,
        upstream: &Arc<Upstream>,
        errors: ErrorFormat,
    ) -> Self {
        Self::forwarding(name, matching.into(), upstream, errors)
    }

    /// A route that runs keyed requests at most once and forwards the others.
    pub fn keyed(
        matching: Match,
        upstream: &Arc<Upstream>,
        shared: Shared,
        settings: Settings,
    ) -> Self {
        Self::protecting(matching.into(), upstream, shared, settings.into())
    }

    /// Counts what a protection with these `settings` would do.
    #[must_use]
    pub fn watching(self, tally: Tally, shared: Shared, settings: Settings) -> Self {
        self.simulating(tally, shared, settings.into())
    }
}
