//! Runs the contract of all ledgers with a real ensemble.

use oncegate_ledger::{ledger_suite, operator_suite};

use super::harness::EnsembleHarness;

ledger_suite!(
    #[ignore = "needs ZooKeeper: run tests/run.sh"]
    ensemble,
    EnsembleHarness<false>,
    flavor = "multi_thread",
    worker_threads = 2
);
operator_suite!(
    #[ignore = "needs ZooKeeper: run tests/run.sh"]
    operator,
    EnsembleHarness<false>,
    flavor = "multi_thread",
    worker_threads = 2
);

ledger_suite!(
    #[ignore = "needs ZooKeeper: run tests/run.sh"]
    moving,
    EnsembleHarness<true>,
    flavor = "multi_thread",
    worker_threads = 2
);
operator_suite!(
    #[ignore = "needs ZooKeeper: run tests/run.sh"]
    moving_operator,
    EnsembleHarness<true>,
    flavor = "multi_thread",
    worker_threads = 2
);
