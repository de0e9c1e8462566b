//! The databases that can hold a ledger.
//!
//! Each has a folder with its calls. These files serve several of them:
//!
//! | file | job |
//! |---|---|
//! | `targets.rs` | Tries each address behind `hosts` until one takes writes. **This is how a connection finds a new primary or member.** |
//! | `dial.rs` | Opens the connections to Redis and etcd, and decides when to leave a server that fails. |
//! | `standby.rs` | Judges whether a standby has caught up, for a stopping gateway. No batch waits for that. |
//! | `index.rs` | Encodes ranks for Redis and etcd. |
//! | `section.rs`, `fields.rs` | Read the settings that the stores have in common. |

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
