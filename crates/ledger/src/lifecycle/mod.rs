//! The rules of a key's life that all ledgers share. They use no I/O and no clock.
//!
//! A ledger reports what it saw as a [`State`](state::State), and gets back a result or the value
//! to write. It must ensure that the key does not change between its read and its write.

pub mod begin;
pub mod decide;
pub mod end;
pub mod expiry;
pub mod late;
pub mod state;
#[cfg(test)]
mod tests;
