//! The situation in which the API fails each payment, on a route with a circuit breaker (`operations/api-timeouts-and-health.md`).

use std::time::Duration;

use tokio::time::sleep;

use super::{
    api::Fault,
    faults::STALL,
    manual::{self, paid},
    payment::refused,
    route::Kind,
    scene::{Check, Scene, ensure},
    world::Controls,
};

/// Ten open the breaker. The others are trials, until one holds its place for longer than a payment takes.
const MAX_FAILURES: u32 = 18;

pub(super) async fn play(scene: &Scene, controls: &Controls) -> Check {
    let (route, earlier) = (scene.route(), scene.payment());
    scene.expect(&earlier, scene.send(&earlier).await, paid(1))?;
    for failures in 0..MAX_FAILURES {
        let payment = scene.payment();
        scene.set_fault(&payment, Some(Fault::Fails));
        if scene.send(&payment).await != refused("upstream-unreachable", true) {
            sleep(Duration::from_millis(200)).await;
            continue;
        }
        ensure(payment.is_stored() && failures > 10, "the breaker must not refuse this")?;
        scene.set_fault(&payment, None);
        // The window of a request without a key can be over by now.
        if earlier.kind() != Kind::Content {
            scene.expect(&earlier, scene.send(&earlier).await, manual::retry(route, &earlier))?;
        }
        controls.set_stalled(true);
        let in_stall = scene.send(&payment).await;
        controls.set_stalled(false);
        scene.expect(&payment, in_stall, (refused("ledger-unavailable", true), 0))?;
        sleep(STALL).await;
        scene.expect(&payment, scene.send(&payment).await, paid(1))?;
        return scene.expect(&payment, scene.send(&payment).await, manual::retry(route, &payment));
    }
    ensure(!earlier.is_stored(), "the breaker refuses nothing")
}
