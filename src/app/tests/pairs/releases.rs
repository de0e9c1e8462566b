//! The situations in which an operator releases a key, or tries to.

use tokio_util::sync::CancellationToken;

use super::{
    api::Fault,
    faults::interrupted,
    features::Duty,
    manual::{self, paid},
    payment::{Outcome, Payment},
    requests::pay,
    route::Kind,
    scene::{Check, Release, Scene, ensure},
};

async fn id_of(scene: &Scene, payment: &Payment) -> Result<String, String> {
    scene.find(payment).await.ok_or_else(|| "the operator doesn't find the key".to_owned())
}

/// Only an order or an event that has succeeded can be released (`guide/promises-and-failures.md`).
pub(super) async fn of_a_success(scene: &Scene) -> Check {
    let (payment, route) = (pay(scene).await?, scene.route());
    let kind = payment.kind();
    if !payment.is_stored() {
        // A watched route keeps its requests, but protects none.
        let is_absent = kind == Kind::Unprotected
            || route.mode() == "watch"
            || scene.find(&payment).await.is_none();
        return ensure(is_absent, "the gateway has stored a request that it only forwards");
    }
    let id = id_of(scene, &payment).await?;
    ensure(!scene.release(&id, Release::Unknown).await?, "a success was released as unknown")?;
    let is_released = scene.release(&id, Release::Completed).await?;
    // A client's key from before the route had orders or events has no mark, and can be released like them.
    let is_older = |setting| route.has(setting) && !payment.first.has(setting);
    let is_unmarked = kind == Kind::Key && (is_older("key.client_key") || is_older("verifier"));
    let may_release = matches!(kind, Kind::Order | Kind::Event) || is_unmarked;
    ensure(is_released == may_release, &format!("the release of this {kind:?} is wrong"))?;
    let wanted = if is_released { manual::forwarded } else { manual::retry };
    scene.expect(&payment, scene.send(&payment).await, wanted(route, &payment))
}

/// The payment has not run, and runs once after the release.
pub(super) async fn of_an_unknown_key(scene: &Scene) -> Check {
    let payment = scene.payment();
    scene.set_fault(&payment, Some(Fault::Crashes));
    scene.expect_any(&payment, scene.send(&payment).await, &interrupted(&payment, 0))?;
    scene.set_fault(&payment, None);
    scene.cue().await;
    if payment.is_stored() {
        let id = id_of(scene, &payment).await?;
        ensure(scene.release(&id, Release::Unknown).await?, "an unknown key was not released")?;
    }
    scene.expect(&payment, scene.send(&payment).await, paid(1))?;
    // The payment is now a new one, unless its redirect is still stored.
    let is_hop = scene.route().asks(Duty::Redirects);
    let payment =
        if is_hop { payment } else { Payment { first: scene.payment().first, ..payment } };
    scene.expect(&payment, scene.send(&payment).await, manual::retry(scene.route(), &payment))
}

/// A 500 is stored until its release, except for an event or with a receipt.
pub(super) async fn of_a_failure(scene: &Scene) -> Check {
    let (payment, route) = (scene.payment(), scene.route());
    scene.set_fault(&payment, Some(Fault::Fails));
    scene.expect(&payment, scene.send(&payment).await, (Outcome::Answered("failed".into()), 0))?;
    scene.cue().await;
    if manual::is_protected(route, &payment)
        && payment.kind() != Kind::Event
        && !route.has("receipts")
    {
        let id = id_of(scene, &payment).await?;
        let stored = (Outcome::ReplayedAnswer("failed".into()), 0);
        scene.expect(&payment, scene.send(&payment).await, stored)?;
        ensure(scene.release(&id, Release::Completed).await?, "a stored 500 was not released")?;
    }
    scene.expect(&payment, scene.send(&payment).await, paid(1))
}

pub(super) async fn of_a_running_request(scene: &Scene) -> Check {
    let payment = &scene.payment();
    if !payment.is_stored() {
        return Ok(());
    }
    let meanwhile = |hold: CancellationToken| async move {
        let _ending = hold.drop_guard();
        scene.cue().await;
        let id = id_of(scene, payment).await?;
        for what in [Release::Unknown, Release::Completed] {
            ensure(!scene.release(&id, what).await?, "a running request was released")?;
        }
        Check::Ok(())
    };
    let (first, refusal) = scene.send_held(payment, meanwhile).await;
    refusal?;
    scene.expect(payment, first, paid(1))?;
    scene.expect(payment, scene.send(payment).await, manual::retry(scene.route(), payment))
}
