//! The databases that can hold a ledger.

#[cfg(any(feature = "redis", feature = "etcd"))]
mod dial;
#[cfg(feature = "etcd")]
pub mod etcd;
#[cfg(any(feature = "redis", feature = "etcd"))]
mod fields;
#[cfg(any(feature = "redis", feature = "etcd"))]
mod index;
#[cfg(test)]
#[cfg(any(feature = "redis", feature = "etcd"))]
mod own_servers;
#[cfg(feature = "postgres")]
pub mod postgres;
#[cfg(feature = "redis")]
pub mod redis;
pub(super) mod section;
#[cfg(any(feature = "postgres", feature = "redis"))]
mod standby;
#[cfg(test)]
pub(crate) mod suite;
mod targets;
