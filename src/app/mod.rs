//! Starts, reloads and stops the gateway. Only this room opens a ledger.

mod build;
mod descriptors;
mod directory;
mod doctor;
mod drain;
mod error;
mod handover;
mod housekeeping;
pub(crate) mod layer;
mod ledger;
mod listen;
mod probe;
mod reload;
mod run;
mod signals;
mod workers;

use std::net::SocketAddr;

pub use self::{
    directory::key_id,
    error::RunError,
    handover::Inherited,
    probe::{ProbeError, probe},
};
pub(crate) use self::{doctor::examine, ledger::backend, run::serve};
pub use crate::compat::app::{Program, accept_loss, doctor, leave_records, rebind, run};

/// The addresses of a running gateway. If a port was 0 in the configuration, this is the real one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Addresses {
    pub public: SocketAddr,
    pub admin: SocketAddr,
}
