//! Tests of the protocol, on a store in memory with paused time.

mod accepted_forks;
mod batches;
mod choice;
mod choice_cases;
mod clocks;
mod commands;
mod contract;
mod decisions;
mod doubt;
mod drift;
mod erasures;
mod failover;
mod forks;
mod formats;
mod gaps;
mod gauges;
mod harness;
mod idle_primaries;
mod interruptions;
mod key_rules;
mod late;
mod lists;
mod load;
mod memory;
mod merge;
mod moves;
mod primaries;
mod refusals;
mod replays;
mod search;
mod sessions;
mod shadow;
mod stalls;
mod trust;
mod write_back;

pub(crate) use self::harness::{Fresh, StoreHarness, ledger_contract, settings};
