//! A request whose client has left still counts: for the alert `OncegateNothingSucceeds`, and for its connection.

use oncegate_core::domain::RequestPermit;
use oncegate_ledger::Operator;
use tokio::{
    sync::Semaphore,
    time::{sleep, timeout},
};

use super::*;
use crate::counts::{Row, Tally};

/// Otherwise an API that is slower than its clients would seem to have no successes.
#[tokio::test(start_paused = true)]
async fn the_layer_counts_a_success_only_if_no_client_gets_it() {
    // The gateway counts each response that it sends, so the layer must leave those out.
    for (patience_millis, expected) in [(5, Some(1)), (1000, None)] {
        let mut world = World::new();
        let clock = world.shared.arbiter.clock().clone();
        let settings = embedded::Settings { clock: clock.clone(), ..embedded::Settings::memory() };
        let counts = Arc::new(Embedded::with_latency(&settings, Duration::ZERO));
        let tally = Tally::start(counts.clone(), &world.shared.gateway, clock);
        world.shared.tally = Some(tally.clone());

        let patience = Duration::from_millis(patience_millis);
        drop(timeout(patience, world.send(keyed("k", "{}"))).await);
        world.shared.arbiter.idle().await;
        tally.flush().await;

        let days = counts.watched(1).await.unwrap();
        let mut rows = days.iter().flat_map(Row::all_in);
        let succeeded = rows.find(|row| row.label == Row::SUCCEEDED).map(|row| row.number);
        assert_eq!((succeeded, world.calls()), (expected, 1));
    }
}

/// Otherwise an HTTP/2 client that cancels its streams could run more payments at once than its connection allows.
#[tokio::test(start_paused = true)]
async fn a_call_keeps_its_place_on_the_connection_until_it_ends() {
    const CALL: Duration = Duration::from_secs(10);
    let (world, places) = (World::new(), Arc::new(Semaphore::new(1)));
    let mut request = keyed("k", "{}");
    let place = Arc::clone(&places).try_acquire_owned().unwrap();
    request.extensions_mut().insert(RequestPermit::new(place));
    // Like the proxy, this service drops the request long before the response arrives.
    let api = service_fn(|_: Request<Full<Bytes>>| async {
        sleep(CALL).await;
        Ok::<_, Infallible>(created())
    });
    let layer = ProtectLayer::new(world.shared.clone(), world.settings.clone());

    assert!(timeout(CALL / 2, layer.layer(api).oneshot(request)).await.is_err());

    assert_eq!(places.available_permits(), 0);
    timeout(CALL, world.shared.arbiter.idle()).await.unwrap();
    assert_eq!(places.available_permits(), 1);
}
