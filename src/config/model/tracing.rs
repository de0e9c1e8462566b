//! Where spans go, as far as the file says.

use std::fmt;

use http::HeaderMap;

use crate::gateway::proxy::{Endpoint, Tls};

/// The section `tracing`. Environment variables supply what it leaves out.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Tracing {
    pub(crate) endpoint: Option<CollectorUrl>,
    pub(crate) tls: Option<Tls>,
    /// The values are marked as sensitive, so `Debug` doesn't show them.
    pub(crate) headers: HeaderMap,
}

/// The `otlp_endpoint`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct CollectorUrl {
    pub(crate) is_secure: bool,
    pub(crate) server: Endpoint,
    /// Empty, or without a slash at its end.
    pub(crate) path: Box<str>,
}

// === impl Tracing ===

impl Tracing {
    /// Whether a reload can change this section into `new`.
    pub(crate) fn differs_only_in_headers(&self, new: &Self) -> bool {
        self.endpoint == new.endpoint && self.tls == new.tls
    }
}

// === impl CollectorUrl ===

impl fmt::Display for CollectorUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let scheme = if self.is_secure { "https" } else { "http" };
        write!(f, "{scheme}://{}{}", self.server, self.path)
    }
}
