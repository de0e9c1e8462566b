//! What the layer needs from whoever checks the callers of a route.

use std::{any::Any, fmt, ops::Deref, sync::Arc};

use http::{HeaderMap, HeaderName, header::AUTHORIZATION, request::Parts};
use oncegate_core::domain::{ClaimValues, Clock, Timestamp};
use oncegate_ledger::BoxFuture;

use crate::{message::problem::Problem, webhook::Webhook};

/// Checks who sent a request.
pub trait Verify: Any + fmt::Debug + Send + Sync {
    /// It is a part of the ids of keys.
    fn name(&self) -> &str;

    fn proof(&self) -> Proof<'_>;

    /// The header without which it refuses each request. `None` if it reads no token from a header.
    fn needed_header(&self) -> Option<HeaderName> {
        match self.proof() {
            Proof::Token { header, .. } => Some(header.cloned().unwrap_or(AUTHORIZATION)),
            Proof::Forwarded | Proof::Signature(_) => None,
        }
    }

    /// Checks the credentials of a request, and returns the claims with these `names`. Cancel safe.
    fn claims<'a>(
        &'a self,
        head: &'a Parts,
        key_header: &'a HeaderName,
        names: &'a [&'a str],
    ) -> BoxFuture<'a, Result<ClaimValues, Problem>>;

    /// The time that a webhook's signature in these headers must be close to.
    fn now(&self, _headers: &HeaderMap) -> Timestamp {
        Clock::system().wall()
    }

    /// Counts a check of a webhook's signature.
    fn count_signature(&self, is_valid: bool);

    /// Whether `other` has the same settings.
    fn equals(&self, other: &dyn Any) -> bool;
}

/// How a request proves who sent it.
#[derive(Clone, Copy, Debug)]
pub enum Proof<'a> {
    /// With a token that has claims. `header` has it, if that is not `Authorization`.
    Token {
        issuer: Option<&'a str>,
        header: Option<&'a HeaderName>,
    },
    /// Another service checks it, and the headers of its response are the claims.
    Forwarded,
    Signature(&'a Arc<Webhook>),
}

/// The verifier of a route. Clones share it.
#[derive(Clone, Debug)]
pub struct RouteVerifier(Arc<dyn Verify>);

// === impl RouteVerifier ===

impl RouteVerifier {
    pub fn new(verifier: impl Verify) -> Self {
        Self(Arc::new(verifier))
    }

    pub(crate) fn issuer(&self) -> Option<&str> {
        if let Proof::Token { issuer, .. } = self.proof() { issuer } else { None }
    }

    /// The header with the token, if that is not `Authorization`.
    pub fn token_header(&self) -> Option<&HeaderName> {
        if let Proof::Token { header, .. } = self.proof() { header } else { None }
    }

    pub(crate) fn webhook(&self) -> Option<&Arc<Webhook>> {
        if let Proof::Signature(webhook) = self.proof() { Some(webhook) } else { None }
    }
}

impl Deref for RouteVerifier {
    type Target = dyn Verify;

    fn deref(&self) -> &dyn Verify {
        &*self.0
    }
}

impl PartialEq for RouteVerifier {
    fn eq(&self, other: &Self) -> bool {
        self.0.equals(&*other.0)
    }
}

impl Eq for RouteVerifier {}
