//! Runs the contracts of all ledgers on a store in memory, also one that loses and delays batches.

use std::{sync::Arc, time::Duration};

use oncegate_ledger::{ledger_suite, operator_suite};

use super::{
    Fresh, StoreHarness,
    memory::{Cluster, Fault},
};
use crate::Driver;

/// If it is faulty, each kind of fault hits a batch in turn, with one to five good ones between.
struct Memory<const IS_FAULTY: bool>;

impl<const IS_FAULTY: bool> Fresh for Memory<IS_FAULTY> {
    const IS_PAUSED: bool = true;

    async fn fresh() -> Arc<dyn Driver> {
        let link = Cluster::new().link();
        if IS_FAULTY {
            let late = |millis| Fault::Late(Duration::from_millis(millis));
            let faults = [Fault::LostReply, late(0), Fault::LostRequest, Fault::Busy, late(40)];
            let turns = (1..)
                .zip(faults)
                .flat_map(|(good, fault)| [vec![Some(fault)], vec![None; good]].concat());
            link.plan().faults = turns.collect();
            link.plan().repeats = true;
        }
        Arc::new(link)
    }
}

ledger_suite!(memory, StoreHarness<Memory<false>>, start_paused = true);
operator_suite!(operator, StoreHarness<Memory<false>>, start_paused = true);

ledger_suite!(faulty, StoreHarness<Memory<true>>, start_paused = true);
operator_suite!(faulty_operator, StoreHarness<Memory<true>>, start_paused = true);

mod store {
    use super::*;

    crate::drivers::suite::contract!(fresh, []);

    async fn fresh() -> Arc<dyn Driver> {
        Memory::<false>::fresh().await
    }
}
