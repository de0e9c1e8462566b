//! The databases that can hold a ledger.

mod dial;
pub(crate) mod etcd;
mod index;
#[cfg(test)]
mod own_servers;
pub(crate) mod postgres;
pub(crate) mod redis;
#[cfg(test)]
pub(in crate::ledger) mod suite;
