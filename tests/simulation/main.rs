//! Runs three real layers on a store in memory, with faults that one seed draws and repeats.
//!
//! `docs/internals/testing.md` has the rules for seeds. Each protocol has a module with its [`engine::Store`].
//! The module [`each_request`] draws nothing: it fails one request after the other.
//!
//! Each layer has its arbiter, its cache and its ledger. Each seed uses one thread and paused time. One seed draws
//! the settings, the requests, every delay and the faults, so it gives the same trace each time. A change of the
//! code can change that trace.
//!
//! A seed draws a route, and clients that retry, hang up or misuse keys. Its faults overlap. Gateways are killed or
//! paused, their clocks or those of the ZooKeeper servers are wrong, calls to the API break, and messages are lost
//! or late. An operator decides about keys and accepts losses. In one seed of 15, an outage of the API opens the
//! circuit breakers. Half of those seeds have two operations, of which one or both fail.
//!
//! Random faults almost never reach some situations, so many seeds also have an *aim*. `engine/aim.rs` lists them.
//!
//! The store is a primary with a standby that can lag and fail over, or three ZooKeeper servers that elect a leader
//! and expire sessions. To check that the latter behave like real ones, the contract of the ledgers and a list of
//! raw operations run on both.
//!
//! Each ledger also asserts its own invariants where a state changes. All tests run with these debug assertions and
//! with overflow checks, and so do the long runs. A release build has neither. A panic in any task fails its seed.
//!
//! A run prints the share of its seeds that reach each rare branch, and that use each excuse. With 10,000 seeds or
//! more, it fails if it misses a rare branch, or if under 5 % of the lossy seeds reach the late merge.

mod each_request;
mod engine;
mod pause;
mod shared;
mod zookeeper;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;
