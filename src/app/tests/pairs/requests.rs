//! The situations in which nothing fails: retries, and requests that look like retries.

use std::time::Duration;

use tokio::time::{Instant, sleep, sleep_until};
use tokio_util::sync::CancellationToken;

use super::{
    features::Naming,
    manual::{self, paid},
    payment::{Outcome, Payment, refused},
    route::{Kind, WINDOW},
    scene::{Check, Scene, ensure},
};

/// Enough for a request to reach the API, if the gateway lets it.
const OVERLAP: Duration = Duration::from_millis(600);

/// This long after a reload, a single gateway has switched to new ids.
pub(super) const SWITCH: Duration = Duration::from_secs(4);

/// Makes a payment before the cue.
pub(super) async fn pay(scene: &Scene) -> Result<Payment, String> {
    let payment = scene.payment();
    scene.expect(&payment, scene.send(&payment).await, paid(1))?;
    scene.cue().await;
    Ok(payment)
}

pub(super) async fn retry(scene: &Scene) -> Check {
    let (payment, route) = (pay(scene).await?, scene.route());
    if payment.is_stored() && payment.naming != Naming::NewKeys {
        let (sent, got) =
            (payment.key_header(0), scene.world.api.history(&payment.name()).key_header);
        let is_right = if route.is("forward_key", "replace") {
            got.as_ref().is_some_and(|key| key.parse::<uuid::Uuid>().is_ok())
        } else {
            got == sent.filter(|_| !route.is("forward_key", "strip"))
        };
        ensure(is_right, &format!("the API got the key {got:?}"))?;
    }
    scene.expect(&payment, scene.send(&payment).await, manual::retry(route, &payment))?;
    if payment.kind() == Kind::Content && manual::is_protected(route, &payment) {
        // The window can end about a second late.
        sleep(WINDOW + Duration::from_secs(2)).await;
        scene.expect(&payment, scene.send(&payment).await, paid(2))?;
    }
    Ok(())
}

pub(super) async fn two_at_once(scene: &Scene) -> Check {
    let payment = &scene.payment();
    let meanwhile = |hold: CancellationToken| async move {
        scene.cue().await;
        let ending = async {
            sleep(OVERLAP).await;
            hold.cancel();
        };
        tokio::join!(scene.send(payment), ending).0
    };
    let (first, second) = scene.send_held(payment, meanwhile).await;
    let wanted = manual::retry(scene.route(), payment);
    scene.expect(payment, first, (Outcome::Paid(1), wanted.1))?;
    scene.expect(payment, second, wanted)
}

pub(super) async fn another_body(scene: &Scene) -> Check {
    let (payment, route) = (pay(scene).await?, scene.route());
    let other = Payment { amount: 900, ..payment.clone() };
    let is_protected = manual::is_protected(route, &payment);
    let is_new = payment.kind() == Kind::Content || route.is("verifier", "unverified");
    let wanted = if is_new || !is_protected {
        manual::forwarded_by_key(route, &payment)
    } else if manual::is_id_signed(&payment.first) {
        (Outcome::Replayed(1), 1)
    } else {
        (refused("key-reused", false), 1)
    };
    let effects = wanted.1;
    scene.expect(&other, scene.send(&other).await, wanted)?;
    if is_protected {
        scene.expect(&payment, scene.send(&payment).await, (Outcome::Replayed(1), effects))?;
    }
    Ok(())
}

pub(super) async fn another_caller(scene: &Scene) -> Check {
    let (payment, route) = (pay(scene).await?, scene.route());
    let caller = format!("rival-of-{}", payment.caller);
    let other = Payment { caller, first: scene.payment().first, ..payment.clone() };
    if route.is_webhook() {
        // Without a verifier, anybody who knows the exact body gets the stored response.
        let is_verified = route.is("verifier", "signed");
        let amount = if is_verified { payment.amount } else { 900 };
        let forged = Payment { is_forged: true, amount, ..other.clone() };
        let wanted = if is_verified && route.mode() != "watch" {
            refused("signature-invalid", false)
        } else {
            Outcome::Answered("forged".into())
        };
        scene.expect(&forged, scene.send(&forged).await, (wanted, 0))?;
    }
    if route.has("scope") {
        scene.expect(&other, scene.send(&other).await, paid(1))?;
    }
    scene.expect(&payment, scene.send(&payment).await, manual::retry(route, &payment))
}

pub(super) async fn others_in_between(scene: &Scene) -> Check {
    let (payment, route) = (pay(scene).await?, scene.route());
    // Two orders are two payments, even if their client gives them one key.
    let shares_key = route.mode() == "protect" && !route.has("previous_key");
    let kept_key = shares_key.then(|| scene.world.number());
    // Until the switch, `previous_key` needs the header, and protects only by that.
    let switch = if *payment.first == *route { Duration::ZERO } else { SWITCH };
    let switched = Instant::now() + switch;
    if route.has("previous_key") {
        sleep_until(switched).await;
    }
    let mut payments = vec![payment];
    for naming in route.clients() {
        let other = Payment { naming, kept_key, ..scene.payment() };
        scene.expect(&other, scene.send(&other).await, paid(1))?;
        payments.push(Payment { kept_key: None, ..other });
    }
    sleep_until(switched).await;
    for payment in payments.iter().filter(|payment| payment.naming == scene.naming) {
        scene.expect(payment, scene.send(payment).await, manual::retry(route, payment))?;
    }
    Ok(())
}
