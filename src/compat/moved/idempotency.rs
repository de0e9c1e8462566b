//! Runs each keyed request once and gives every retry the first answer.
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

pub use oncegate_tower::idempotency::{
    Claims, FairSemaphore, Idempotency, IdempotencyLayer, OpensGate, ResponseFuture, Settings,
    Shared,
};
