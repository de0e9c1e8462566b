//! Says what a release risks, and when it needs a confirmation.

use std::time::Duration;

use oncegate_core::domain::{Annex, Clock, ProbeResult, Probed, Sighting};

use super::{
    paid::paid,
    words::{minute, several},
};
use crate::admin::types::{
    HeldRelease, HoldReason, Key, Paid, Releasable, ReleaseAdvice, Route, State, SwitchedOff,
    Unprotected,
};

const OLD_RECEIPT: &str =
    "The API deletes old receipts, so don't rely on a receipt to stop a second run.";

/// Why the release of an unknown key with this note and this annex needs a confirmation. `can_ask` is called
/// only after a failure, which holds nothing back if no operator can have the question repeated.
pub(crate) fn hold(
    note: Option<Probed>,
    annex: &Annex,
    can_ask: impl FnOnce() -> bool,
) -> Option<HeldRelease> {
    let found = |detail| Some(HeldRelease { reason: HoldReason::Found, detail });
    if let Some(finding) = note.and_then(Probed::finding) {
        let at = minute(&finding.at.to_rfc3339());
        return found(format!("the probe has found something for this key: at {at}, {finding}"));
    }
    // The note can get lost, and this mark can't.
    if annex.sighting == Some(Sighting::Seen) {
        return found("the probe has found something for this key".to_owned());
    }
    let failed = note.filter(|note| note.result != ProbeResult::NotFound && can_ask())?;
    let detail = format!("the probe can't show that the API lacks this key: {}", failed.reply());
    Some(HeldRelease { reason: HoldReason::Failed, detail })
}

/// What a release of this key frees. `None` if the gateway would refuse it.
pub(crate) fn releasable(key: &Key) -> Option<Releasable> {
    if key.state == State::Unknown {
        return Some(if key.is_event() { Releasable::UnknownEvent } else { Releasable::Unknown });
    }
    Some(match key.status().filter(|_| key.is_releasable())? {
        _ if key.is_event() => Releasable::Event,
        500.. => Releasable::Failure,
        _ if !key.is_order() => Releasable::Refusal,
        400.. => Releasable::DeclinedOrder,
        300.. => Releasable::RedirectedOrder,
        _ if paid(key) == Paid::Accepted => Releasable::AcceptedOrder,
        _ => Releasable::PaidOrder,
    })
}

/// What a person must know before a release. `None` if the gateway would refuse it.
pub(crate) fn release(
    key: &Key,
    route: Option<&Route>,
    was_unprotected: &[Unprotected],
) -> Option<ReleaseAdvice> {
    let of = releasable(key)?;
    let began = key.begun_at.as_ref().unwrap_or(&key.since);
    let covers = |it: &Unprotected| {
        it.mode == SwitchedOff::Bypass && it.route == key.route && it.until >= *began
    };
    let was_bypassed = route.is_some_and(|it| it.mode == Some(SwitchedOff::Bypass))
        || was_unprotected.iter().any(covers);
    let warnings = [
        was_bypassed.then_some(
            "Protection was bypassed after the first request, so a retry may have run since then.",
        ),
        key.sent_with_receipt.then_some(OLD_RECEIPT),
    ];
    let warnings = warnings.into_iter().flatten().map(str::to_owned).collect();
    Some(ReleaseAdvice { of, risk: of.risk(), check: of.check(), warnings })
}

/// Warns if the API may be working on `what` for these `seconds`.
pub(crate) fn too_early(seconds: u64, what: &str) -> Option<String> {
    (seconds > 0).then(|| {
        let end = Clock::system().wall().after(Duration::from_secs(seconds)).to_rfc3339();
        let (span, end) = (several(seconds, "second"), end.get(11..19).unwrap_or(&end));
        format!(
            "The API may still be working on {what} for {span}, until {end} UTC. Wait before you decide."
        )
    })
}

// === impl Releasable ===

impl Releasable {
    pub(crate) const fn risk(self) -> &'static str {
        match self {
            Self::Unknown => "If the payment ran after all, it runs twice.",
            Self::UnknownEvent => "If the handler ran after all, its work happens twice.",
            Self::Event => "What the handler did for this event happens twice.",
            Self::Refusal => {
                "An API can send a 4xx after a part of its work, even after a charge. That part then runs twice."
            }
            Self::Failure => "A 500 can follow a commit. If the payment ran, it runs twice.",
            Self::DeclinedOrder => {
                "An order's 4xx can follow a charge. If it did, the next request pays the order twice."
            }
            Self::RedirectedOrder | Self::AcceptedOrder | Self::PaidOrder => {
                "An order with a stored 2xx or 3xx may be paid. If it is, the next request pays it twice."
            }
        }
    }

    const fn check(self) -> Option<&'static str> {
        Some(match self {
            Self::Unknown | Self::UnknownEvent | Self::Event => return None,
            Self::Refusal | Self::Failure => {
                "The buyer may have been charged. Look the payment up at the provider before you release it."
            }
            Self::DeclinedOrder | Self::RedirectedOrder => {
                "The buyer may have been charged. Look the payment up at the provider before you release it. \
                 Leave a charged order blocked, also after a refund."
            }
            Self::AcceptedOrder => {
                "The order was accepted, and may have been paid since. Release it only if the provider shows \
                 that the payment has failed for good."
            }
            Self::PaidOrder => "The response is a success, so the order is probably paid.",
        })
    }

    /// Whether it is an order with a stored 2xx or 3xx.
    pub(crate) const fn is_order_without_error(self) -> bool {
        matches!(self, Self::RedirectedOrder | Self::AcceptedOrder | Self::PaidOrder)
    }
}
