//! Routes that receive events.

pub(crate) mod deliveries;
mod senders;
