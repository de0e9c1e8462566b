//! Runs the contract of all ledgers with a real ensemble.

use oncegate_ledger::{ledger_suite, operator_suite};

use super::harness::EnsembleHarness;

ledger_suite!(ensemble, EnsembleHarness<false>, flavor = "multi_thread", worker_threads = 2);
operator_suite!(operator, EnsembleHarness<false>, flavor = "multi_thread", worker_threads = 2);

ledger_suite!(moving, EnsembleHarness<true>, flavor = "multi_thread", worker_threads = 2);
operator_suite!(
    moving_operator,
    EnsembleHarness<true>,
    flavor = "multi_thread",
    worker_threads = 2
);
