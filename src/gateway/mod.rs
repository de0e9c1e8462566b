//! Receives HTTP requests, forwards them to upstreams, and answers them.

mod body;
mod buffer;
mod content;
mod cors;
mod dispute;
mod document;
mod forwarded_headers;
mod guarantee;
pub mod headers;
mod http2;
pub mod idempotency;
mod lenient;
mod named_verifier;
mod observe;
mod path;
pub(crate) mod pattern;
pub mod probe;
pub mod problem;
pub mod proxy;
mod refusal;
mod request_id;
mod route;
mod routes;
mod served_route;
mod stack;
mod timeout;
mod unkeyed;
mod watch;

pub use self::{
    body::ResponseBody,
    document::ErrorFormat,
    idempotency::{Idempotency, IdempotencyLayer},
    observe::ObservedBody,
    request_id::RequestId,
    served_route::Route,
    stack::{Gateway, GatewayBody},
    watch::Tally,
};
pub(crate) use self::{
    cors::Cors,
    dispute::{Dispute, Disputes, KeyPlace},
    guarantee::Guarantee,
    named_verifier::NamedVerifier,
    route::Matcher,
};
pub(crate) use self::{
    pattern::{PathMistake, PathPattern, PathTree},
    routes::Router,
};
pub use crate::compat::route::Match;
