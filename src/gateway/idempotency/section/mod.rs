//! The section `idempotency` of a route: its fields, how they are read, and the warnings about them.

mod fingerprint;
pub(crate) mod headers;
mod key;
pub(crate) mod policy;
mod probe;
mod probe_fields;
pub(crate) mod protection;
mod receipts;
mod references;
mod responses;
pub(crate) mod route;
pub(crate) mod scope;
pub(crate) mod verifier;
pub(crate) mod warnings;
mod webhook;
pub(crate) mod webhook_defaults;

use std::time::Duration;

use super::RouteVerifier;
use crate::gateway::{ErrorFormat, Matcher};

/// What the rules of a route take from the route itself.
#[derive(Debug)]
pub(crate) struct RouteParts<'a> {
    /// The default namespace.
    pub(crate) name: &'a str,
    /// `None` if it has errors.
    pub(crate) matching: Option<&'a Matcher>,
    pub(crate) errors: ErrorFormat,
    /// `None` if it has errors, and in a layer.
    pub(crate) upstream: Option<UpstreamFacts<'a>>,
    /// `None` if one has errors.
    pub(crate) verifiers: Option<&'a [RouteVerifier]>,
    /// That of the ledger.
    pub(crate) longest_lease: Duration,
}

/// What the rules of a route take from its upstream.
#[derive(Clone, Copy, Debug)]
pub(crate) struct UpstreamFacts<'a> {
    pub(crate) name: &'a str,
    pub(crate) request_timeout: Duration,
    /// Whether it gets the `Host` of its endpoint.
    pub(crate) names_endpoint: bool,
}
