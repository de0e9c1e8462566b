//! Runs the contract with each kind of embedded ledger, and tests what is special about them.

mod caller_limit;
mod clocks;
mod crash;
mod decisions;
mod disk;
mod drift;
mod examined;
mod faults;
mod freed;
mod full;
mod handover;
mod harness;
mod leftovers;
mod moments;
mod opening;
mod pages;
mod reserve;
mod retention;
mod shadow;

use oncegate_ledger::{ledger_suite, operator_suite, stall_suite};

use self::harness::{DelayedHarness, DiskHarness, FileHarness, MemoryHarness};

ledger_suite!(in_memory, MemoryHarness, start_paused = true);
ledger_suite!(delayed, DelayedHarness, start_paused = true);
ledger_suite!(in_a_file, FileHarness);
ledger_suite!(on_a_disk_that_loses_what_was_not_synced, DiskHarness);

operator_suite!(operated_in_memory, MemoryHarness, start_paused = true);
operator_suite!(operated_delayed, DelayedHarness, start_paused = true);
operator_suite!(operated_in_a_file, FileHarness);
operator_suite!(operated_on_a_disk_that_loses_what_was_not_synced, DiskHarness);

stall_suite!(stalled_in_memory, DelayedHarness, start_paused = true);
stall_suite!(stalled_on_a_disk, DiskHarness);
