//! Makes retries safe: each `Idempotency-Key` runs at most once, and retries get the first response.
//!
//! The `oncegate` binary is a reverse proxy that does this for any API. In a Rust service, use
//! [`IdempotencyLayer`] instead.
//!
//! # With axum
//!
//! ```
//! use axum::{Router, routing::post};
//! use oncegate::IdempotencyLayer;
//!
//! # #[tokio::main]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! # let folder = tempfile::tempdir()?;
//! # let (path, stop) = (folder.path().join("keys.redb"), async {});
//! # let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await?;
//! let once = IdempotencyLayer::builder("payments").scope(["x-api-key"]).file(path).build().await?;
//!
//! let app = Router::new().route("/payments", post(async || "paid")).layer(once.clone());
//! axum::serve(listener, app).with_graceful_shutdown(stop).await?;
//! once.shutdown().await?;
//! # Ok(())
//! # }
//! ```
//!
//! # With hyper and ZooKeeper
//!
//! A file serves one process. Several processes must share a ledger, in ZooKeeper,
//! [PostgreSQL](Builder::postgres), [Redis](Builder::redis) or [etcd](Builder::etcd):
//!
//! ```no_run
//! use hyper::{Request, Response, server::conn::http1};
//! use hyper_util::{rt::TokioIo, service::TowerToHyperService};
//! use oncegate::{IdempotencyLayer, RequestBody};
//! use tower::{Layer, service_fn};
//!
//! async fn pay(_: Request<RequestBody>) -> std::io::Result<Response<String>> {
//!     Ok(Response::new("paid".to_owned()))
//! }
//!
//! # #[tokio::main]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! # let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await?;
//! let once = IdempotencyLayer::builder("payments")
//!     .scope(["x-api-key"])
//!     .zookeeper(["zk1:2181", "zk2:2181", "zk3:2181"], "/payments")
//!     .build()
//!     .await?;
//!
//! while let Ok((stream, _)) = listener.accept().await {
//!     let service = TowerToHyperService::new(once.layer(service_fn(pay)));
//!     tokio::spawn(http1::Builder::new().serve_connection(TokioIo::new(stream), service));
//! }
//! once.shutdown().await?;
//! # Ok(())
//! # }
//! ```
//!
//! # Where to place it
//!
//! - Authenticate callers outside the layer, because a replay doesn't reach your service.
//! - Don't retry inside the layer. That runs the request again.
//! - Put your timeout inside the layer, which has none. A request continues when its client disconnects.
//! - With axum, add it outside `Router::nest`. Inside, it can't compare the start of the path.
//!
//! If your service fails or the process dies during a request, the outcome is unknown. Retries are
//! then refused for seven days (`idempotency.retention.unknown`). Only the gateway has an API to
//! settle such keys, but with [`Builder::receipts`] the next retry does. The layer logs through `tracing`.

#[doc(hidden)]
pub mod admin;
#[doc(hidden)]
pub mod app;
#[cfg(test)]
#[path = "../tests/certificates.rs"]
mod certificates;
#[doc(hidden)]
pub mod cli;
mod client;
mod compat;
#[doc(hidden)]
pub mod config;
#[doc(hidden)]
pub mod demo;
#[doc(hidden)]
pub mod gateway;
#[doc(hidden)]
pub mod server;
#[doc(hidden)]
pub mod telemetry;
mod verifier;

#[doc(inline)]
pub use oncegate_core::BoxError;
#[cfg(fuzzing)]
pub use oncegate_ledger::{codec::fuzz::check_record, transfer::fuzz::check_export};
#[doc(inline)]
pub use oncegate_tower::{
    Builder, Claims, Error, Idempotency, IdempotencyLayer, RequestBody, ResponseBody,
    ResponseFuture,
};

#[doc(hidden)]
pub use self::compat::moved::{arbiter, domain, ledger, tls};
