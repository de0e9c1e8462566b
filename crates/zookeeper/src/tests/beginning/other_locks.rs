//! What the lock nodes of others mean for a request that doesn't wait, and for the alerts about locks.

use std::{sync::Arc, time::Duration};

use metrics_exporter_prometheus::PrometheusBuilder;
use oncegate_core::domain::AttemptId;
use oncegate_ledger::{
    Begun,
    suite::{
        operator::left_unknown,
        requests::{answer, begin, executing, owner, patient, request, unknown},
    },
};
use tokio::{join, time::sleep};
use zookeeper_client::CreateMode;

use super::sprung;
use crate::{
    ZooKeeper,
    attempt::lock::{Lock, SWEEPER},
    memory::traps::{Mishap, Verb},
    tests::rig::{Rig, open, paths},
};

/// Adds a node with this content to the queue of key 1.
async fn enqueue(gateway: &Arc<ZooKeeper>, data: &[u8]) -> Lock {
    let session = gateway.core.sessions.any().expect("a session");
    Lock::enqueue(&session, &paths(1), AttemptId::random(), data).await.unwrap()
}

#[tokio::test(start_paused = true)]
async fn an_unsent_key_is_not_reported_as_unknown_while_its_gateway_frees_it() {
    let rig = Rig::start();
    let (other, ledger) = (rig.gateway(1).await, rig.gateway(0).await);
    let unsent = owner(begin(&ledger, request(1)).await);
    let freeing = rig
        .servers
        .trap(0, Mishap::HoldRequest, |request| request.has(Verb::Delete, &paths(1).record));
    rig.servers.expire(0);
    sleep(Duration::from_secs(1)).await;
    unsent.release().await.unwrap_err();
    sprung(&freeing).await;

    let early = begin(&other, request(1)).await;

    assert!(matches!(early, Begun::InProgress), "{early:?}");
    drop(freeing);
    assert_eq!(owner(begin(&other, patient(1)).await).attempt(), 1);
}

#[tokio::test(start_paused = true)]
async fn an_outcome_that_is_stored_as_unknown_is_reported_whoever_has_the_lock() {
    let rig = Rig::start();
    let (other, ledger) = (open(rig.settings(1)).await, rig.gateway(0).await);
    left_unknown(&ledger, 1).await;
    let _stuck = enqueue(&other, b"somebody").await;

    let retry = begin(&ledger, request(1)).await;

    unknown(retry);
}

#[tokio::test(start_paused = true)]
async fn a_locked_key_without_a_record_is_in_progress_unless_the_lock_is_the_sweepers() {
    for (data, runs) in [(SWEEPER, true), (b"a request".as_slice(), false)] {
        let rig = Rig::start();
        let (other, ledger) = (open(rig.settings(1)).await, rig.gateway(0).await);
        let session = other.core.sessions.any().expect("a session");
        session.client.create(&paths(1).node, b"", CreateMode::Container).await.unwrap();
        let lock = enqueue(&other, data).await;

        let (begun, ()) = join!(begin(&ledger, request(1)), async {
            sleep(Duration::from_secs(1)).await;
            lock.leave(&other.core).await;
        });

        assert_eq!(matches!(begun, Begun::Owner(_)), runs, "{begun:?}");
        assert_eq!(matches!(begun, Begun::InProgress), !runs, "{begun:?}");
    }
}

/// The alerts `OncegateLocksStay` and `OncegateLocksPile` read these gauges.
#[tokio::test(start_paused = true)]
async fn gauges_show_the_locks_of_a_gateway_and_those_that_pile_up_under_a_key() {
    let recorder = PrometheusBuilder::new().build_recorder();
    let _local = metrics::set_default_local_recorder(&recorder);
    let assert_gauge = |name: &str, value: u8| {
        let text = recorder.handle().render();
        assert!(text.contains(&format!("\n{name}{{route=\"charges\"}} {value}\n")), "{text}");
    };
    let rig = Rig::start();
    let (other, ledger) = (open(rig.settings(1)).await, rig.gateway(0).await);
    let hold = executing(&ledger, request(1)).await;
    let _piled = (enqueue(&other, b"").await, enqueue(&other, b"").await);

    begin(&ledger, request(1)).await;

    assert_gauge("zk_ephemeral_nodes_per_key_max", 3);
    assert_gauge("zk_ephemeral_nodes_total", 1);
    hold.commit(answer("paid")).await.unwrap();
    sleep(Duration::from_secs(1)).await;
    assert_gauge("zk_ephemeral_nodes_total", 0);
}
