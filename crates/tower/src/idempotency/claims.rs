//! Lets a program's own authentication name the caller.

use std::{any::Any, fmt::Display, future::ready};

use http::{HeaderName, request::Parts};
use oncegate_core::domain::ClaimValues;
use oncegate_ledger::BoxFuture;

use super::verifier::{Proof, Verify};
use crate::message::problem::Problem;

/// A request extension that says who the caller is, for a [scope](crate::layer::Builder::scope) like
/// `claim:account`.
///
/// Insert it in a layer that checks credentials and runs first. A retry with a renewed token then gets
/// the stored response. A request without the claim gets 400 `scope-missing`.
///
/// ```
/// let mut request = http::Request::new(());
/// request.extensions_mut().insert(oncegate_tower::Claims::new().with("account", 42));
/// ```
#[derive(Clone, Debug, Default)]
#[must_use]
pub struct Claims(ClaimValues);

/// The program around the layer. It has checked the caller, and inserted [`Claims`].
#[derive(Debug)]
pub(crate) struct Program;

// === impl Claims ===

impl Claims {
    /// Starts without a claim.
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds a claim. Its text is a part of each key, so **a retry with another text runs again**.
    ///
    /// An empty value counts as absent. A name that is added twice identifies nobody.
    pub fn with(mut self, name: &str, value: impl Display) -> Self {
        self.0.add(name, Some(&value.to_string()));
        self
    }
}

// === impl Program ===

impl Verify for Program {
    /// Stored keys depend on this name.
    fn name(&self) -> &'static str {
        "layer"
    }

    fn proof(&self) -> Proof<'_> {
        Proof::Token { issuer: None, header: None }
    }

    fn needed_header(&self) -> Option<HeaderName> {
        None
    }

    fn claims<'a>(
        &'a self,
        head: &'a Parts,
        _key_header: &'a HeaderName,
        _names: &'a [&'a str],
    ) -> BoxFuture<'a, Result<ClaimValues, Problem>> {
        let claims = head.extensions.get::<Claims>().map(|claims| claims.0.clone());
        Box::pin(ready(Ok(claims.unwrap_or_default())))
    }

    fn count_signature(&self, _is_valid: bool) {}

    fn equals(&self, other: &dyn Any) -> bool {
        other.is::<Self>()
    }
}
