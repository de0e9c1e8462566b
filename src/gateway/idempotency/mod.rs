//! Runs each keyed request once and gives every retry the first answer.
//!
//! Place it inside the layer that authenticates callers: a replay doesn't reach the wrapped
//! service, so nothing checks the caller after this point. Place it outside anything that retries:
//! a retry below this layer runs the request again.
//!
//! # A keyed request
//!
//! 1. The layer reads key, scope and body before it takes any lock, so that a slow client holds no
//!    key.
//! 2. The [`Arbiter`](crate::arbiter::Arbiter) decides whether the request runs.
//! 3. If it runs, it does so in a task of its own, which goes on when the client disconnects. The
//!    client gets the answer once it is stored.
//!
//! # Use it in your own service
//!
//! Prefer [`crate::IdempotencyLayer`], which also stores the key rules. The layer here wraps a service
//! whose request body is `From<Bytes>`:
//!
//! ```
//! use std::{convert::Infallible, sync::Arc};
//!
//! use bytes::Bytes;
//! use http::{HeaderName, Request, Response};
//! use http_body_util::{BodyExt, Full};
//! use oncegate::{
//!     domain::ScopeRule,
//!     gateway::{
//!         IdempotencyLayer,
//!         idempotency::{Settings, Shared},
//!     },
//!     ledger::embedded::{self, Embedded},
//! };
//! use tower::{Layer, Service, service_fn};
//!
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! // `Settings::file(path)` survives restarts.
//! let ledger = Embedded::open(&embedded::Settings::memory())?;
//! let scope = ScopeRule::headers([HeaderName::from_static("x-api-key")]);
//! let layer =
//!     IdempotencyLayer::new(Shared::new(Arc::new(ledger)), Settings::new("payments", scope));
//!
//! let pay = service_fn(async |_: Request<Full<Bytes>>| {
//!     Ok::<_, Infallible>(Response::new(Full::from("paid")))
//! });
//! let mut pay = layer.layer(pay);
//!
//! let request = || {
//!     Request::post("/payments")
//!         .header("x-api-key", "shop-1")
//!         .header("idempotency-key", "order-1")
//!         .body(Full::from("1999 eur"))
//! };
//! let first = pay.call(request()?).await?;
//! let again = pay.call(request()?).await?;
//! assert!(!first.headers().contains_key("idempotent-replayed"));
//! assert_eq!(again.headers()["idempotent-replayed"], "true");
//! assert_eq!(again.into_body().collect().await?.to_bytes(), "paid");
//! # Ok(())
//! # }
//! ```
//!
//! Change the defaults through the fields of [`Settings`]:
//!
//! ```
//! use std::{sync::Arc, time::Duration};
//!
//! use http::{HeaderName, Method, StatusCode};
//! use oncegate::{
//!     arbiter::{Disposition, Policy, Responses},
//!     domain::{Retention, ScopeRule},
//!     gateway::idempotency::Settings,
//!     ledger::Takeover,
//! };
//!
//! let scope = ScopeRule::headers([HeaderName::from_static("x-tenant")]);
//! let defaults = Settings::new("refunds", scope);
//! let settings = Settings {
//!     namespace: "payments".into(),
//!     methods: vec![Method::POST, Method::PUT],
//!     max_request_body: 64 * 1024,
//!     // Refuses a retry at once while the first request is still running.
//!     wait: None,
//!     policy: Arc::new(Policy {
//!         // Never runs a request again whose outcome is unknown.
//!         takeover: Takeover::Never,
//!         retention: Retention { completed: Duration::from_hours(72), unknown: None },
//!         responses: Arc::new(
//!             Responses::default().status(StatusCode::NOT_FOUND, Disposition::Release),
//!         ),
//!         settles_within: None,
//!     }),
//!     ..defaults
//! };
//! # assert_eq!(&*settings.namespace, "payments");
//! ```
//!
//! # Differences from a cache
//!
//! The body isn't part of the key. A request that reuses a key with a different body is refused
//! with 422 and doesn't run.
//!
//! If the wrapped service fails on a keyed request, the caller gets a problem document that says
//! whether the operation may have run. On other requests the error passes through.

mod admit;
mod annex;
mod answer;
mod caller;
mod claims;
mod control;
mod duplicates;
mod execute;
mod fair_semaphore;
mod fingerprint;
mod in_use;
mod key;
mod keyed_route;
mod layer;
mod previous;
mod receipts;
mod receive;
mod redirect;
mod response_rules;
pub(crate) mod section;
mod send;
mod service;
mod settings;
mod signature;
#[cfg(test)]
mod tests;
mod verifier;

pub(crate) use self::response_rules::ResponseRule;
pub(super) use self::{
    admit::subject,
    caller::{caller_of, claims_of},
    fingerprint::fingerprint,
    key::{in_header, in_request},
    response_rules::Meaning,
    signature::check_signature,
};
pub use self::{
    claims::Claims,
    fair_semaphore::FairSemaphore,
    layer::IdempotencyLayer,
    section::protection::OpensGate,
    service::{Idempotency, ResponseFuture},
    settings::Shared,
};
pub(crate) use self::{
    claims::Program,
    section::protection::{PreviousRules, Protection},
    verifier::{Proof, RouteVerifier, Verify},
};
pub use crate::compat::idempotency::Settings;
