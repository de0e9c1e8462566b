//! The databases that can hold a ledger.

pub(crate) mod etcd;
pub(crate) mod postgres;
pub(crate) mod redis;
