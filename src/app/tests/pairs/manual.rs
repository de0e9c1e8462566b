//! What the manual promises for a retry. Each rule names its page in `docs`.

use super::{
    features::{Duty, Naming},
    payment::{Outcome, Payment, refused},
    route::{Kind, Route},
};

/// Whether the gateway protects the retries of a payment (`operations/switch-protection-off.md`, `operations/shadow-mode.md`).
pub(super) fn is_protected(route: &Route, payment: &Payment) -> bool {
    payment.is_stored() && route.mode() != "bypass"
}

/// The outcome and the effects of a retry after a success (`use-cases/write-a-client.md`).
pub(super) fn retry(route: &Route, payment: &Payment) -> (Outcome, u32) {
    if is_protected(route, payment) { (Outcome::Replayed(1), 1) } else { forwarded(route, payment) }
}

/// The same if the gateway forwards the retry like a new request. Only the API can then stop it.
///
/// A receipt outlasts a release (`use-cases/pay-each-order-once.md`), and `retire` and `bypass` still send it (`operations/switch-protection-off.md`).
pub(super) fn forwarded(route: &Route, payment: &Payment) -> (Outcome, u32) {
    let has_receipt = route.asks(Duty::KeepsReceipts)
        && matches!(payment.kind(), Kind::Key | Kind::Order)
        && route.mode() != "watch";
    if has_receipt { (Outcome::Paid(1), 1) } else { forwarded_by_key(route, payment) }
}

/// The same for a request that has no receipt, or another one.
///
/// With `forward_key: replace`, only a stored key has a UUID, and a free one loses it (`use-cases/pay-each-order-once.md`).
pub(super) fn forwarded_by_key(route: &Route, payment: &Payment) -> (Outcome, u32) {
    let has_uuid = route.is("forward_key", "replace") && payment.is_stored();
    let keeps_key = !has_uuid && !matches!(payment.naming, Naming::NewKeys | Naming::Nothing);
    paid(if keeps_key && route.asks(Duty::HonoursKeys) { 1 } else { 2 })
}

pub(super) fn paid(effects: u32) -> (Outcome, u32) {
    (Outcome::Paid(effects), effects)
}

/// Whether the gateway sends the retry of an unknown key (`guide/lost-responses.md`, `use-cases/webhooks.md`).
pub(super) fn resends(route: &Route) -> bool {
    route.has("receipts") || route.retries()
}

/// Whether the gateway asks the API about an unknown key (`use-cases/requests-without-a-key.md`).
fn asks(route: &Route, payment: &Payment) -> bool {
    route.has("probe") && payment.kind() != Kind::Content
}

/// Whether the probe's search shows the payment. An API that searches by its key header doesn't know an
/// order that had another header (`use-cases/pay-each-order-once.md`).
pub(super) fn finds(route: &Route, payment: &Payment) -> bool {
    let has_other_header = payment.kind() == Kind::Order && payment.naming == Naming::NewKeys;
    asks(route, payment) && (route.has("references") || !has_other_header)
}

/// Whether the probe can also tell that the payment is this caller's. The API names callers by the new
/// scope, which several callers of the previous one can share (`operations/change-a-scope-or-secret.md`).
pub(super) fn resolves(route: &Route, payment: &Payment) -> bool {
    finds(route, payment) && route.has("previous_scope") == payment.first.has("previous_scope")
}

/// Whether an error after an unknown outcome advises a retry (`reference/errors.md`).
pub(super) fn advises_retry(route: &Route, payment: &Payment) -> bool {
    resends(route) || asks(route, payment)
}

/// What the retry of an unknown key gets if nothing resolves it.
pub(super) fn unknown(route: &Route, payment: &Payment) -> Outcome {
    refused("outcome-unknown", asks(route, payment))
}

/// Whether the signature covers the id of an event, so that its body isn't compared (`use-cases/webhooks.md`).
pub(super) fn is_id_signed(route: &Route) -> bool {
    route.is("verifier", "signed") && route.is("key.from", "/order")
}
