//! The situations in which a connection breaks or the ledger stalls.

use std::time::Duration;

use tokio::time::{Instant, sleep, sleep_until};
use tokio_util::sync::CancellationToken;

use super::{
    api::Fault,
    features::{Duty, Naming},
    manual::{self, paid},
    payment::{Outcome, Payment, refused},
    route::{Kind, RELEASE_AFTER, SESSION_TIMEOUT, WINDOW},
    scene::{Check, Scene},
};

pub(super) const STALL: Duration = WINDOW.saturating_add(Duration::from_secs(2));

/// After a stall, the gateway has this long to get a session and to store what it has kept.
const RECOVERY: Duration = Duration::from_secs(2);

/// Enough for the probe to ask, and to store or release.
const TRIES: u32 = 3;

/// What the client gets when the connection breaks, with this number of `effects`.
pub(super) fn interrupted(payment: &Payment, effects: u32) -> Vec<(Outcome, u32)> {
    let advice = manual::advises_retry(&payment.first, payment);
    let advice = if payment.is_stored() { vec![advice] } else { vec![false, true] };
    advice.into_iter().map(|advice| (refused("upstream-interrupted", advice), effects)).collect()
}

/// The API pays, and its response is lost.
pub(super) async fn lost_response(scene: &Scene) -> Check {
    let (payment, route) = (scene.payment(), scene.route());
    scene.set_fault(&payment, Some(Fault::LosesResponses));
    let wanted = if route.asks(Duty::ReportsInBody) {
        vec![(Outcome::Answered("timeout".into()), 1)]
    } else {
        interrupted(&payment, 1)
    };
    scene.expect_any(&payment, scene.send(&payment).await, &wanted)?;
    scene.set_fault(&payment, None);
    scene.cue().await;
    let Some(last) = retry_after_loss(scene, &payment).await? else { return Ok(()) };
    offer_control(scene).await?;
    scene.expect(&payment, scene.insist(&payment, TRIES).await, last)
}

/// Retries a payment that has run, and whose key is unknown. Returns what later retries must get.
async fn retry_after_loss(
    scene: &Scene,
    payment: &Payment,
) -> Result<Option<(Outcome, u32)>, String> {
    let (route, got) = (scene.route(), scene.insist(payment, TRIES).await);
    if !manual::is_protected(route, payment) {
        return scene.expect(payment, got, manual::forwarded(route, payment)).map(|()| None);
    }
    if manual::resends(route) {
        let is_recognised = route.asks(Duty::KeepsReceipts) || route.asks(Duty::HonoursKeys);
        let effects = if is_recognised { 1 } else { 2 };
        let mut wanted = vec![paid(effects)];
        // The probe can be faster than the client.
        wanted.extend(manual::resolves(route, payment).then_some((Outcome::Replayed(1), 1)));
        scene.expect_any(payment, got, &wanted)?;
        return Ok(Some((Outcome::Replayed(effects), effects)));
    }
    let is_found = manual::resolves(route, payment);
    let wanted = (if is_found { Outcome::Replayed(1) } else { manual::unknown(route, payment) }, 1);
    scene.expect(payment, got, wanted.clone())?;
    Ok(Some(wanted))
}

/// Waits for any `release_after`, and makes a later payment that the search shows.
async fn offer_control(scene: &Scene) -> Check {
    if !scene.route().has("probe.release_after") {
        return Ok(());
    }
    sleep(RELEASE_AFTER + Duration::from_secs(1)).await;
    let naming = if scene.naming == Naming::NewKeys { Naming::Both } else { scene.naming };
    let control = Payment { naming, ..scene.payment() };
    scene.expect(&control, scene.send(&control).await, paid(1))
}

/// The connection breaks before the API has read the body.
pub(super) async fn lost_request(scene: &Scene) -> Check {
    let (payment, route) = (scene.payment(), scene.route());
    scene.set_fault(&payment, Some(Fault::LosesBody));
    let first = scene.send(&payment).await;
    let is_stored = payment.is_stored();
    let is_free = is_stored && route.has("expect_continue");
    let mut wanted = if is_free {
        vec![paid(1), (refused("upstream-unreachable", true), 0)]
    } else if is_stored && route.has("receipts") {
        vec![paid(1)]
    } else {
        interrupted(&payment, 0)
    };
    // The manual doesn't say whether these settings help a request that is only forwarded.
    if !is_stored && (route.has("expect_continue") || route.has("receipts")) {
        wanted.push(paid(1));
    }
    scene.expect_any(&payment, first.clone(), &wanted)?;
    scene.cue().await;
    let second = scene.send(&payment).await;
    if first == Outcome::Paid(1) {
        return scene.expect(&payment, second, manual::retry(route, &payment));
    }
    if is_free || manual::resends(route) || !manual::is_protected(route, &payment) {
        return scene.expect(&payment, second, paid(1));
    }
    let unknown = (manual::unknown(route, &payment), 0);
    scene.expect(&payment, second, unknown.clone())?;
    if !route.has("probe.release_after") {
        return Ok(());
    }
    offer_control(scene).await?;
    // A retired route stores no control. A key from before a migration may find none.
    let wanted = if !manual::finds(route, &payment) || route.mode() != "protect" {
        vec![unknown]
    } else if *payment.first == *route {
        vec![paid(1)]
    } else {
        vec![paid(1), unknown]
    };
    scene.expect_any(&payment, scene.insist(&payment, TRIES).await, &wanted)
}

/// The request is lost, and the probe's search shows only the payment of another caller with its key.
pub(super) async fn lost_beside_a_rival(scene: &Scene) -> Check {
    let (payment, route) = (scene.payment(), scene.route());
    if !route.has("probe") || !route.has("scope") {
        return Ok(());
    }
    scene.set_fault(&payment, Some(Fault::Crashes));
    scene.expect_any(&payment, scene.send(&payment).await, &interrupted(&payment, 0))?;
    scene.set_fault(&payment, None);
    scene.cue().await;
    let caller = format!("rival-of-{}", payment.caller);
    let rival = Payment { caller, first: scene.payment().first, ..payment.clone() };
    scene.expect(&rival, scene.send(&rival).await, paid(1))?;
    let is_sent = manual::resends(route) || !manual::is_protected(route, &payment);
    let wanted = if is_sent { paid(1) } else { (manual::unknown(route, &payment), 0) };
    scene.expect(&payment, scene.insist(&payment, TRIES).await, wanted)
}

/// Sends a payment whose response leaves the API this long after the ledger has stalled. Returns the
/// outcome, and when the ledger must work again.
async fn send_into_stall(scene: &Scene, payment: &Payment, delay: Duration) -> (Outcome, Instant) {
    let meanwhile = |hold: CancellationToken| async move {
        scene.cue().await;
        let recovered = Instant::now() + STALL + RECOVERY;
        sleep(delay).await;
        hold.cancel();
        recovered
    };
    scene.send_held(payment, meanwhile).await
}

/// The response arrives at once, and can't be stored for longer than a window.
pub(super) async fn stall_before_the_commit(scene: &Scene) -> Check {
    let (payment, route) = (scene.payment(), scene.route());
    let (first, recovered) = send_into_stall(scene, &payment, Duration::ZERO).await;
    if !payment.is_stored() {
        return scene.expect(&payment, first, paid(1));
    }
    scene.expect(&payment, first, (refused("answer-not-stored", true), 1))?;
    // One retry comes during the stall, and the last one well within the window after it.
    scene.expect(&payment, scene.insist(&payment, 15).await, manual::retry(route, &payment))?;
    sleep_until(recovered).await;
    scene.expect(&payment, scene.send(&payment).await, manual::retry(route, &payment))
}

/// The response arrives after the lease has lapsed.
pub(super) async fn stall_during_the_call(scene: &Scene) -> Check {
    let (payment, route) = (scene.payment(), scene.route());
    let (first, recovered) = send_into_stall(scene, &payment, SESSION_TIMEOUT).await;
    if !payment.is_stored() {
        return scene.expect(&payment, first, paid(1));
    }
    let settles = route.is("on_session_loss", "settle");
    let advice = settles || manual::advises_retry(route, &payment);
    scene.expect(&payment, first, (refused("session-lost", advice), 1))?;
    sleep_until(recovered).await;
    if settles {
        return scene.expect(&payment, scene.send(&payment).await, (Outcome::Replayed(1), 1));
    }
    retry_after_loss(scene, &payment).await.map(drop)
}

/// A new payment comes during the stall.
pub(super) async fn stall_before_the_request(scene: &Scene) -> Check {
    let payment = scene.payment();
    scene.cue().await;
    let recovered = Instant::now() + STALL + RECOVERY;
    let needs_ledger = matches!(scene.route().mode(), "protect" | "retire");
    if needs_ledger && payment.kind() != Kind::Unprotected {
        let wanted = (refused("ledger-unavailable", true), 0);
        scene.expect(&payment, scene.send(&payment).await, wanted)?;
        sleep_until(recovered).await;
    }
    scene.expect(&payment, scene.send(&payment).await, paid(1))
}
