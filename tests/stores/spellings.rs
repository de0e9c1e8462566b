//! Gateways with a shared ledger run all spellings of a request once.

use oncegate_testing::{Upstream, repeated_lines, spellings};

use crate::support::{Kind, Plan, Store};

on_one_store!(
    all_spellings_of_a_request_run_once_and_are_settled_as_one:
    zookeeper ZooKeeper, postgres Postgres, redis Redis, etcd Etcd
);

on_each_store!(
    a_retry_that_repeats_its_credential_runs_once:
    zookeeper ZooKeeper, postgres Postgres, redis Redis, etcd Etcd
);

async fn all_spellings_of_a_request_run_once_and_are_settled_as_one(kind: Kind) {
    let (store, upstream) = (Store::single(kind).await, Upstream::start());
    let plan = Plan::initialized(&store, upstream.address).await;
    let plan = plan.with(spellings::routes);
    let (one, other) = tokio::join!(plan.start(), plan.start());

    spellings::run_once([&one, &other], &upstream).await;
    spellings::are_settled_as_one([&one, &other], &upstream).await;
}

async fn a_retry_that_repeats_its_credential_runs_once(kind: Kind) {
    let (store, upstream) = (Store::single(kind).await, Upstream::start());
    let plan = Plan::initialized(&store, upstream.address).await;
    let (one, other) = tokio::join!(plan.start(), plan.start());

    repeated_lines::run_once([&one, &other], &upstream).await;
    repeated_lines::are_one_unknown_key([&one, &other], &upstream).await;
}
