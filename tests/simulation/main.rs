//! Runs three real layers on a store in memory, with faults that one seed draws and repeats.
//!
//! `docs/internals/testing.md` describes the method. Each protocol has a module with its [`engine::Store`].

#![expect(clippy::unwrap_used, clippy::print_stdout, reason = "a test may panic and print")]

mod engine;
mod pause;
mod shared;
mod zookeeper;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;
