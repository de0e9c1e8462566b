//! The databases that can hold a ledger.

mod dial;
pub(crate) mod etcd;
mod fields;
mod index;
#[cfg(test)]
mod own_servers;
pub(crate) mod postgres;
pub(crate) mod redis;
pub(super) mod section;
#[cfg(test)]
pub(in crate::ledger) mod suite;
