//! Starts, reloads and stops the gateway. Only this room opens a ledger.

mod build;
mod descriptors;
mod directory;
mod doctor;
mod drain;
mod error;
mod handover;
mod housekeeping;
mod ledger;
mod listen;
mod probe;
mod reload;
mod run;
mod signals;
mod workers;

use std::net::SocketAddr;

pub(crate) use self::ledger::{accept_ledger_loss, inventory};
pub use self::{
    directory::key_id,
    doctor::doctor,
    error::RunError,
    handover::Inherited,
    ledger::{accept_loss, leave_records, rebind},
    probe::{ProbeError, probe},
    run::{Program, run},
};

/// The addresses of a running gateway. If a port was 0 in the configuration, this is the real one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Addresses {
    pub public: SocketAddr,
    pub admin: SocketAddr,
}
