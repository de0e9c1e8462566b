//! The section `idempotency` of a route: its fields, how they are read, and the warnings about them.

pub(crate) mod conflicts;
pub(super) mod credentials;
mod fingerprint;
pub mod headers;
mod key;
mod keyless;
mod order;
pub mod policy;
mod probe;
mod probe_fields;
pub mod protection;
mod references;
pub mod resend;
mod responses;
pub mod route;
pub mod scope;
pub mod verifier;
pub mod warnings;
pub mod webhook_defaults;

use std::time::Duration;

use super::RouteVerifier;
use crate::{message::ErrorFormat, routing::Matcher};

pub const MAX_ATTEMPTS: u32 = 100;

/// What the rules of a route take from the route itself.
#[derive(Debug)]
pub struct RouteParts<'a> {
    /// The default namespace.
    pub name: &'a str,
    /// `None` if it has errors.
    pub matching: Option<&'a Matcher>,
    pub errors: ErrorFormat,
    /// `None` if it has errors, and in a layer.
    pub upstream: Option<UpstreamFacts<'a>>,
    /// `None` if one has errors.
    pub verifiers: Option<&'a [RouteVerifier]>,
    /// That of the ledger.
    pub longest_lease: Duration,
}

/// What the rules of a route take from its upstream.
#[derive(Clone, Copy, Debug)]
pub struct UpstreamFacts<'a> {
    pub name: &'a str,
    pub request_timeout: Duration,
    /// Whether it gets the `Host` of its endpoint.
    pub names_endpoint: bool,
}
