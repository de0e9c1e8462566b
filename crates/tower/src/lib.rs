//! A tower layer that makes retries safe.

#![expect(missing_debug_implementations, reason = "some internal types hold keys or passwords")]

#[doc(hidden)]
pub mod agreement;
#[doc(hidden)]
pub mod arbiter;
#[doc(hidden)]
pub mod call;
#[doc(hidden)]
pub mod common;
mod compat;
#[doc(hidden)]
pub mod idempotency;
mod layer;
#[doc(hidden)]
pub mod message;
#[doc(hidden)]
pub mod probe;
#[doc(hidden)]
pub mod routing;
#[doc(hidden)]
pub mod watch;
#[doc(hidden)]
pub mod webhook;

/// The body that the wrapped service receives.
#[doc(no_inline)]
pub use axum_core::body::Body as RequestBody;

#[doc(inline)]
pub use self::{
    idempotency::{Claims, ResponseFuture},
    layer::{Builder, Error, Idempotency, IdempotencyLayer},
    message::ResponseBody,
};
