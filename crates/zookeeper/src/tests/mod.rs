//! Tests of the ledger: in paused time on servers in memory, and with a real ensemble.
//!
//! `ONCEGATE_TEST_ZK` lists the servers. `tests/run.sh` starts some and sets it.

mod beginning;
mod blocked;
mod caller_limit;
mod clocks;
mod contract;
mod creation;
mod drift;
mod ends;
mod faults;
mod gauges;
pub(crate) mod harness;
mod heap;
mod hints;
mod history;
mod imports;
mod lists;
mod lost_ends;
mod moved;
mod movers;
mod outages;
mod queue;
mod records;
mod recovery;
mod renewals;
mod retention;
pub(crate) mod rig;
mod sessions;
mod stray_locks;
mod sweep_races;
mod sweeper;
mod values;
mod waiters;
mod windows;
