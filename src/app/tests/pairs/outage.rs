//! The situation in which the API fails each payment, on a route with a circuit breaker (`operations/api-timeouts-and-health.md`).

use std::time::Duration;

use tokio::time::sleep;

use super::{
    api::Fault,
    faults::STALL,
    features::Duty,
    manual::{self, paid},
    payment::{Payment, refused},
    route::Kind,
    scene::{Check, Scene, ensure},
    world::Controls,
};

/// Ten open the breaker. The others are trials, until one holds its place for longer than a payment takes.
const MAX_FAILURES: u32 = 18;

pub(super) async fn play(scene: &Scene, controls: &Controls) -> Check {
    let (route, earlier) = (scene.route(), scene.payment());
    scene.expect(&earlier, scene.send(&earlier).await, paid(1))?;
    let mut failed = Vec::new();
    for _ in 0..MAX_FAILURES {
        let payment = scene.payment();
        scene.set_fault(&payment, Some(Fault::Fails));
        if scene.send(&payment).await != refused("upstream-unreachable", true) {
            failed.push(payment);
            sleep(Duration::from_millis(200)).await;
            continue;
        }
        ensure(payment.is_stored() && failed.len() > 10, "the breaker must not refuse this")?;
        scene.set_fault(&payment, None);
        // The window of a request without a key can be over by now.
        if earlier.kind() != Kind::Content {
            scene.expect(&earlier, scene.send(&earlier).await, manual::retry(route, &earlier))?;
        }
        let held = resend_until_held(scene, &failed).await;
        let must_hold = route.has("receipts.attempts");
        ensure(held.is_some() == must_hold, "only limited receipts have their resends held")?;
        pay_at_another_operation(scene).await?;
        controls.set_stalled(true);
        let in_stall = scene.send(&payment).await;
        controls.set_stalled(false);
        scene.expect(&payment, in_stall, (refused("ledger-unavailable", true), 0))?;
        sleep(STALL).await;
        scene.expect(&payment, scene.send(&payment).await, paid(1))?;
        scene.expect(&payment, scene.send(&payment).await, manual::retry(route, &payment))?;
        let Some(held) = held else { return Ok(()) };
        return scene.expect(held, scene.send(held).await, paid(1));
    }
    ensure(!earlier.is_stored(), "the breaker refuses nothing")
}

/// Retries the failed payments while the API still fails. Returns the first that the breaker refuses.
async fn resend_until_held<'a>(scene: &Scene, failed: &'a [Payment]) -> Option<&'a Payment> {
    // The window of a request without a key can be over by now, which makes its retry a new key.
    for payment in failed.iter().filter(|payment| payment.kind() != Kind::Content).take(5) {
        scene.set_fault(payment, Some(Fault::Fails));
        let outcome = scene.send(payment).await;
        scene.set_fault(payment, None);
        if outcome == refused("upstream-unreachable", true) {
            return Some(payment);
        }
    }
    None
}

/// The route's second path is another operation, unless the first redirects to it.
async fn pay_at_another_operation(scene: &Scene) -> Check {
    if scene.route().asks(Duty::Redirects) {
        return Ok(());
    }
    let payment = scene.payment();
    scene.expect(&payment, scene.send_to_second_path(&payment).await, paid(1))
}
