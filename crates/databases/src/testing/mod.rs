//! Stores in memory: one server for the unit tests, and a primary with its standby for the simulation.

#[cfg(feature = "testing")]
mod commit;
#[cfg(feature = "testing")]
mod driver;
#[cfg(feature = "testing")]
mod history;
#[cfg(feature = "testing")]
mod late_commit;
#[cfg(feature = "testing")]
mod link;
#[cfg(feature = "testing")]
mod pair;
pub(crate) mod server;
#[cfg(feature = "testing")]
mod trap;

#[cfg(feature = "testing")]
pub use self::{
    driver::backend,
    history::{History, Lost, LostHead, Written},
    pair::{Faults, Pair, Path, Setup},
    trap::{Call, Mishap},
};
