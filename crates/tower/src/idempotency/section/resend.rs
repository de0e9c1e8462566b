//! Reads the limits of resends, from `receipts` or `unknown_outcome.retry`.

use std::{sync::Arc, time::Duration};

use oncegate_core::settings::{Field, Measure, Shape};

use super::{
    conflicts::{Facts, table},
    policy::{ATTEMPTS, MAX_ATTEMPTS, WITHIN},
};

pub(super) const RECEIPTS: Shape = Shape::AnyOf(&[Shape::Flag, Shape::Section(RECEIPT_LIMITS)]);

/// Providers forget their keys after a day. Applies to a plain `receipts: true`, too.
const RECEIPTS_WITHIN: &str = "23h";

const RECEIPT_LIMITS: &[Field] = &[
    Field::default(
        "within",
        RECEIPTS_WITHIN,
        WITHIN,
        "For how long after a key's first attempt its retries are sent. After that, an operator must decide the key. Write less than the time for which your handler's providers keep their keys. With more than `7d`, the API must keep its receipts longer.",
    ),
    Field::optional(
        "attempts",
        ATTEMPTS,
        "How many attempts of a key may reach the API, including the first. After that, an operator must decide the key.",
    ),
];

/// The time that is reserved for the last call is at most `within` divided by this.
const RESERVE_DIVISOR: u32 = 10;

/// Past either limit, an unknown key needs a person.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ResendLimits {
    /// The setting, less the time that a resend may need to reach the handler.
    pub(crate) within: Duration,
    pub(crate) attempts: u32,
    /// The names of the upstream and of the key's header.
    pub(crate) destination: Arc<str>,
}

impl ResendLimits {
    /// The default of `receipts.attempts`.
    pub(crate) const ANY_ATTEMPTS: u32 = u32::MAX;
}

/// `None` if the route has neither `receipts` nor `retry.within`, or if an error was reported.
pub(super) fn read(facts: &Facts<'_>) -> Option<ResendLimits> {
    let retry = facts.get("unknown_outcome.retry").filter(|retry| retry.get("within").is_some());
    let (limits, unlimited) = match retry {
        Some(retry) => (retry, MAX_ATTEMPTS),
        None => (facts.get("receipts")?, ResendLimits::ANY_ATTEMPTS),
    };
    facts.check(table::RESENDS);
    let within = if limits.is_section() {
        limits.duration("within")?
    } else {
        facts.rules.flag("receipts").filter(|has_receipts| *has_receipts)?;
        Duration::from_millis(Measure::Duration.read(RECEIPTS_WITHIN, &(0..=u64::MAX)).ok()?)
    };
    let attempts =
        limits.get("attempts").and_then(|field| field.number(Measure::Count)?.try_into().ok());
    let call = facts.upstream.map_or(Duration::ZERO, |upstream| upstream.request_timeout);
    let upstream = facts.upstream.map_or("", |upstream| upstream.name);
    let within = within.saturating_sub(call.min(within / RESERVE_DIVISOR));
    // Only the default can exceed the retention, after which the API may have deleted the receipt.
    let retention = facts.get("retention").and_then(|retention| retention.duration("unknown"));
    Some(ResendLimits {
        within: retention.map_or(within, |retention| retention.min(within)),
        attempts: attempts.unwrap_or(unlimited),
        destination: format!("{upstream} {}", facts.header?).into(),
    })
}
