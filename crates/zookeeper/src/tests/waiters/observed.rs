//! What the alerts and the layer learn about the queue.

use std::sync::Arc;

use metrics_exporter_prometheus::PrometheusBuilder;
use oncegate_core::domain::Cause;
use oncegate_ledger::{
    Begin, LockPlace, Observer,
    suite::requests::{answer, executing, owner, patient, request, takeover},
};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

use super::{MOMENT, Scene, soon};

/// Remembers what happened to a request, and with which node.
#[derive(Debug, Default)]
struct Events(Mutex<Vec<(&'static str, Arc<str>)>>);

#[tokio::test(start_paused = true)]
async fn the_metrics_count_each_node_and_each_lock_that_passes_to_a_waiter() {
    let recorder = PrometheusBuilder::new().build_recorder();
    let _local = metrics::set_default_local_recorder(&recorder);
    let shows = |line: &str| {
        let text = recorder.handle().render();
        assert!(text.lines().any(|it| it == line), "{line} is missing in {text}");
    };
    let scene = Scene::start().await;
    let first = executing(&scene.holder, request(1)).await;
    let waiting = scene.send(patient(1));
    scene.queue_reaches(1, 2).await;
    shows(r#"zk_ephemeral_nodes_total{route="charges"} 2"#);

    // One request gives up, one gets the lock after its wait, and one gets it without a wait.
    let hurried = Begin { wait_until: Some(Instant::now() + MOMENT), ..request(1) };
    scene.send(hurried).await.unwrap();
    first.release().await.unwrap();
    let second = owner(soon(waiting).await.unwrap());
    second.gate().open().unwrap();
    second.abandon(Cause::TimedOut).await.unwrap();
    let third = owner(scene.send(takeover(1, 2)).await.unwrap());
    third.gate().open().unwrap();
    third.commit(answer("paid")).await.unwrap();

    shows(r#"zk_lock_releases_total{route="charges",waiters="yes"} 1"#);
    shows(r#"zk_lock_releases_total{route="charges",waiters="no"} 3"#);
    shows(r#"zk_watch_notifications_total{prefix="/dedup"} 1"#);
    shows(r#"zk_ephemeral_nodes_total{route="charges"} 0"#);
}

#[tokio::test(start_paused = true)]
async fn the_layer_learns_that_its_request_has_queued_and_was_woken() {
    let scene = Scene::start().await;
    let first = executing(&scene.holder, request(1)).await;
    let events = Arc::new(Events::default());
    let waiting = scene.send(Begin { observer: Some(Arc::clone(&events) as _), ..patient(1) });
    sleep(MOMENT).await;
    assert!(!first.place().unwrap().queued);

    first.release().await.unwrap();

    let place = owner(soon(waiting).await.unwrap()).place().unwrap();
    assert!(place.queued);
    assert_eq!(*events.0.lock(), [("queued", Arc::clone(&place.path)), ("woken", place.path)]);
}

// === impl Events ===

impl Observer for Events {
    fn queued(&self, place: &LockPlace) {
        self.0.lock().push(("queued", Arc::clone(&place.path)));
    }

    fn woken(&self, place: &LockPlace) {
        self.0.lock().push(("woken", Arc::clone(&place.path)));
    }
}
