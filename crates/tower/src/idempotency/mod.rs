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
//! # Differences from a cache
//!
//! The body isn't part of the key. A request that reuses a key with a different body is refused
//! with 422 and doesn't run.
//!
//! If the wrapped service fails on a keyed request, the caller gets a problem document that says
//! whether the operation may have run. On other requests the error passes through.

mod admit;
mod alias;
mod annex;
mod answer;
mod caller;
mod claims;
mod control;
mod cookies;
mod duplicates;
mod execute;
mod fair_semaphore;
mod fingerprint;
mod in_use;
mod key;
mod keyed_route;
mod keyless;
mod layer;
mod logged_key;
mod mode;
mod order;
mod plain;
mod previous;
mod read_ahead;
mod receipts;
mod receive;
mod redirect;
mod resend;
mod response_rules;
pub mod section;
mod send;
mod service;
mod settings;
mod signature;
#[cfg(test)]
mod tests;
mod unprotected;
mod verifier;

pub use self::{
    admit::subject,
    caller::{caller_of, claims_of},
    claims::Claims,
    fair_semaphore::FairSemaphore,
    fingerprint::fingerprint,
    key::{in_header, in_request},
    keyless::{ByteCounter, Identified, Keyless},
    layer::IdempotencyLayer,
    mode::Mode,
    order::OrderRules,
    plain::Plain,
    response_rules::Meaning,
    section::protection::{OpensGate, PreviousRules, Protection},
    service::{Idempotency, ResponseFuture},
    settings::Shared,
    signature::check_signature,
    verifier::{Proof, RouteVerifier, Verify},
};
pub(crate) use self::{claims::Program, response_rules::ResponseRule};
pub use crate::compat::Settings;
