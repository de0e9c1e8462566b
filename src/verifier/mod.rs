//! Checks the credentials of a request, and tells who the caller is.

mod bearer;
mod claims;
mod flaw;
mod forward_auth;
mod introspection;
mod jwt;
mod offline;
mod service;
mod settings;

use std::{fmt, sync::Arc, time::Duration};

use http::{HeaderName, HeaderValue, request::Parts};
use oncegate_core::{domain::Clock, tls::Mistake};

use self::flaw::Flaw;
pub(crate) use self::{
    claims::{Claims, Require},
    jwt::{MAX_KEYS_TRIED, MIN_SECRET_BYTES, check_jwks_file, discovery_url},
    offline::verify_offline,
    settings::{ForwardAuth, Introspection, Jwks, Jwt, Kind, Settings, Signer, Tls},
};
use self::{forward_auth::Forwarder, introspection::Introspector, jwt::Tokens, service::Service};

/// Pass it on at a reload, because it has the keys that outlast an outage.
pub(crate) struct Verifier {
    settings: Settings,
    method: Method,
}

enum Method {
    Jwt(Tokens),
    Introspection(Introspector),
    ForwardAuth(Forwarder),
    /// A head proves nothing. [`webhook::Webhook::verify`] checks the body.
    Webhook,
}

/// Why a request has no verified caller.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Refusal {
    /// The credentials are missing or invalid.
    Invalid {
        reason: Flaw,
        /// For `WWW-Authenticate`.
        challenge: HeaderValue,
    },
    /// The credentials are valid, but don't allow the request.
    Forbidden,
    /// The verifier can't decide. It has logged the cause.
    Unavailable,
}

// === impl Verifier ===

impl Verifier {
    /// Needs a runtime, where it reads keys and certificates until it is dropped. It doesn't wait
    /// for the keys, but begins with those that one of the `former` verifiers has from the same source.
    pub(crate) fn new(
        settings: &Settings,
        clock: Clock,
        former: &[&Self],
    ) -> Result<Self, Mistake> {
        let same_source = former.iter().filter(|it| it.settings.has_key_source_of(settings));
        let with_keys = same_source.filter_map(|it| it.tokens()).find(|it| !it.lacks_keys());
        let service = Service::new(settings, clock.clone())?;
        let method = match &settings.kind {
            Kind::Webhook(_) => Method::Webhook,
            Kind::Jwt(jwt) => Method::Jwt(Tokens::new(jwt, service, clock, with_keys)),
            Kind::Introspection(it) => Method::Introspection(Introspector::new(it, service)),
            Kind::ForwardAuth(it) => {
                Method::ForwardAuth(Forwarder::new(it, &settings.require, service))
            }
        };
        Ok(Self { settings: settings.clone(), method })
    }

    pub(crate) fn settings(&self) -> &Settings {
        &self.settings
    }

    fn tokens(&self) -> Option<&Tokens> {
        if let Method::Jwt(tokens) = &self.method { Some(tokens) } else { None }
    }

    /// Whether it needs an issuer's public keys, and has none.
    pub(crate) fn lacks_keys(&self) -> bool {
        self.tokens().is_some_and(Tokens::lacks_keys)
    }

    /// Returns as soon as it lacks no keys, or else the cause after the `limit`. Cancel safe.
    pub(crate) async fn wait_for_keys(&self, limit: Duration) -> Result<(), String> {
        let Some(tokens) = self.tokens() else { return Ok(()) };
        tokens.wait_for_keys(limit).await
    }

    /// Checks a request whose hop-by-hop headers are removed. The future can be dropped at any time.
    ///
    /// `withheld` are the headers that a `forward_auth` service must not see: the key's, and those
    /// named like a claim in the scope.
    pub(crate) async fn verify(
        &self,
        head: &Parts,
        withheld: &[HeaderName],
    ) -> Result<Arc<Claims>, Refusal> {
        // Calls are boxed, so that they don't enlarge the future of every request.
        let claims = match &self.method {
            Method::Jwt(tokens) => tokens.verify(head).await?,
            Method::Introspection(it) => Arc::new(Box::pin(it.verify(head)).await?),
            Method::ForwardAuth(it) => Arc::new(Box::pin(it.verify(head, withheld)).await?),
            Method::Webhook => return Err(Refusal::Forbidden),
        };
        if self.settings.require.is_met_by(&claims) { Ok(claims) } else { Err(Refusal::Forbidden) }
    }

    /// Tries the verifier without a caller's credentials. Says what works, or what is wrong.
    pub(crate) async fn examine(&self) -> Result<String, String> {
        match &self.method {
            Method::Jwt(tokens) => tokens.examine().await,
            Method::Introspection(it) => it.examine().await,
            Method::ForwardAuth(it) => it.examine().await,
            Method::Webhook if matches!(&self.settings.kind, Kind::Webhook(it) if it.keys.is_empty()) => {
                Ok("checks no signature, so the handler must".to_owned())
            }
            Method::Webhook => Ok("has secrets; only a delivery shows if they fit".to_owned()),
        }
    }
}

impl fmt::Debug for Verifier {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Verifier").field("name", &self.settings.name).finish_non_exhaustive()
    }
}
