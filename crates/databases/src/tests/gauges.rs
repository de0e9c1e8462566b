//! An outage of the store ends no alert.

use metrics_exporter_prometheus::{PrometheusBuilder, PrometheusRecorder};
use oncegate_core::domain::{Cause, KeyId};
use oncegate_ledger::{
    Begin, Operator,
    suite::requests::{executing, request},
};
use tokio::time::sleep;

use super::harness::{SECOND, SESSION_TIMEOUT, World};

/// The highest value of all series of a gauge.
fn value(recorder: &PrometheusRecorder, name: &str) -> Option<u64> {
    let text = recorder.handle().render();
    let series = text.lines().filter(|line| line.starts_with(name));
    series.filter_map(|line| line.rsplit_once(' ')?.1.parse().ok()).max()
}

#[tokio::test(start_paused = true)]
async fn unknown_keys_stay_counted_until_another_gateway_has_had_time_to_count_them() {
    let recorder = PrometheusBuilder::new().build_recorder();
    let _local = metrics::set_default_local_recorder(&recorder);
    let world = World::new().await;
    let gateway = world.gateway().await;
    gateway.give_up(1).await;
    sleep(40 * SECOND).await;

    gateway.cut();
    for _ in 0..120 {
        sleep(SECOND).await;
        assert_eq!(value(&recorder, "oncegate_keys_unknown"), Some(1));
    }
    assert!(gateway.shared.is_duty_in_doubt());

    let _other = world.gateway().await;
    sleep(2 * SESSION_TIMEOUT).await;
    gateway.heal();
    sleep(4 * SESSION_TIMEOUT).await;
    assert!(!gateway.shared.is_duty_in_doubt());
}

#[tokio::test(start_paused = true)]
async fn a_new_unknown_key_is_counted_at_once_among_many() {
    let world = World::new().await;
    let (counting, other) = (world.gateway().await, world.gateway().await);
    for number in 0..1100_u64 {
        let mut id = [0; 32];
        id[..8].copy_from_slice(&number.to_le_bytes());
        let begin = Begin { key: KeyId::from_bytes(id), ..request(0) };
        executing(&other.ledger, begin).await.abandon(Cause::TimedOut).await.unwrap();
    }
    assert_eq!(counting.shared.unknown_ids().await.unwrap().count, 1100);

    for key in 1..=100 {
        other.give_up(key).await;
    }

    for _ in 0..2 {
        let ids = counting.shared.unknown_ids().await.unwrap();
        assert_eq!((ids.count, ids.keys.len()), (1200, 1200));
    }
}

#[tokio::test(start_paused = true)]
async fn two_primaries_stay_reported_while_neither_answers() {
    let recorder = PrometheusBuilder::new().build_recorder();
    let _local = metrics::set_default_local_recorder(&recorder);
    let world = World::new().await;
    let gateway = world.gateway().await;
    let mut second = world.cluster.backup();
    second.promote();
    world.cluster.servers().push(second);
    sleep(SESSION_TIMEOUT).await;

    gateway.cut();
    sleep(SESSION_TIMEOUT).await;
    assert_eq!(value(&recorder, "oncegate_store_several_primaries"), Some(1));

    world.cluster.servers()[0].is_down = true;
    gateway.heal();
    sleep(SESSION_TIMEOUT).await;
    assert_eq!(value(&recorder, "oncegate_store_several_primaries"), Some(0));
}

#[tokio::test(start_paused = true)]
async fn no_session_is_counted_once_its_lease_has_lapsed_in_a_store_that_hangs() {
    let recorder = PrometheusBuilder::new().build_recorder();
    let _local = metrics::set_default_local_recorder(&recorder);
    let world = World::new().await;
    let gateway =
        world.gateway_with(|settings, _| settings.options.session_timeout = 3 * SECOND).await;
    sleep(2 * SECOND + SECOND / 2).await;
    assert_eq!(value(&recorder, "oncegate_store_sessions "), Some(2));

    gateway.link.plan().distance = 60 * SECOND;
    while value(&recorder, "oncegate_store_leases_lapsed_total") < Some(2) {
        sleep(SECOND / 100).await;
    }

    assert_eq!(value(&recorder, "oncegate_store_sessions "), Some(0));
}
