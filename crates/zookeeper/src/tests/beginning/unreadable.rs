//! A record that the gateway can't read may be that of a payment, so its key never runs.

use std::time::Duration;

use metrics_exporter_prometheus::PrometheusBuilder;
use oncegate_ledger::{
    Ledger as _, LedgerError,
    suite::requests::{executing, patient, request},
};
use tokio::{join, time::sleep};

use crate::tests::rig::{Rig, open, paths};

const DAMAGED: &[u8] = b"damaged";

#[tokio::test(start_paused = true)]
async fn a_damaged_record_refuses_waiters_and_retries_and_each_read_is_counted() {
    let recorder = PrometheusBuilder::new().build_recorder();
    let _local = metrics::set_default_local_recorder(&recorder);
    let rig = Rig::start();
    let (holder, ledger) = (rig.gateway(1).await, open(rig.settings(0)).await);
    let by_hand = ledger.core.sessions.any().expect("a session");
    let hold = executing(&holder, request(1)).await;

    let (waiter, ()) = join!(ledger.begin(patient(1)), async {
        sleep(Duration::from_secs(1)).await;
        by_hand.client.replace(&paths(1).record, DAMAGED, 0).await.unwrap();
        by_hand.client.delete(&hold.place().unwrap().path).await.unwrap();
    });
    let retry = ledger.begin(request(1)).await;

    for begun in [waiter, retry] {
        assert!(matches!(begun, Err(LedgerError::RecordUnreadable { .. })), "{begun:?}");
    }
    assert_eq!(rig.servers.node(&paths(1).record).unwrap().0, DAMAGED);
    let text = recorder.handle().render();
    assert!(text.contains("\noncegate_records_unreadable_total 2\n"), "{text}");
}
