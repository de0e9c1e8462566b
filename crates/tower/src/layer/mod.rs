//! The layer for programs that protect their own service, without a gateway.

mod builder;
mod options;
mod section;
mod service;
mod settle;
#[cfg(feature = "testing")]
mod testing;
#[cfg(test)]
#[cfg(feature = "embedded")]
mod tests;

pub use self::{
    builder::Builder,
    options::Error,
    service::{Idempotency, IdempotencyLayer},
    settle::{SettleError, UnknownKey, UnknownKeys, UnknownPage},
};
