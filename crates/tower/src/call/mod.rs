//! What the layer and a proxy tell each other about a call of an upstream.

mod delivery;
mod error;
mod guarantee;
mod sending;
mod server;

pub use self::{
    delivery::Delivery,
    error::{NotSentByBalancer, UpstreamError},
    guarantee::Guarantee,
    sending::{Sending, StillSends},
    server::{FailedCall, Server, shows_success},
};
