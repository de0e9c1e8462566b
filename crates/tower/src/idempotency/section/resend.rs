//! Reads the limits of resends, from `receipts` or `unknown_outcome.retry`.

use std::{sync::Arc, time::Duration};

use oncegate_core::settings::{Field, Measure, Shape, Value};

use super::{
    conflicts::{Facts, table},
    policy::{ATTEMPTS, MAX_ATTEMPTS, WITHIN},
};

pub(super) const RECEIPTS: Shape = Shape::AnyOf(&[Shape::Flag, Shape::Section(RECEIPT_LIMITS)]);

const RECEIPT_LIMITS: &[Field] = &[
    Field::optional(
        "within",
        WITHIN,
        "For how long after a key's first attempt its retries are sent. After that, an operator must decide the key. Write less than the time for which your handler's providers keep their keys.",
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
    pub(crate) within: Option<Duration>,
    pub(crate) attempts: u32,
    /// The names of the upstream and of the key's header.
    pub(crate) destination: Arc<str>,
}

impl ResendLimits {
    /// The `attempts` of `receipts` that have only `within`.
    pub(crate) const ANY_ATTEMPTS: u32 = u32::MAX;
}

/// `None` if the route has no limits, or if an error was reported.
pub(super) fn read(facts: &Facts<'_>) -> Option<ResendLimits> {
    let retry = facts.get("unknown_outcome.retry").filter(|retry| retry.get("within").is_some());
    let (section, unlimited) = match retry {
        Some(retry) => (retry, MAX_ATTEMPTS),
        None => (facts.get("receipts").filter(Value::is_section)?, ResendLimits::ANY_ATTEMPTS),
    };
    if section.entries().is_empty() {
        section.error("has no limits", "write `within` or `attempts`, or `true` or `false`");
    }
    facts.check(table::RESENDS);
    let attempts =
        section.get("attempts").and_then(|field| field.number(Measure::Count)?.try_into().ok());
    let call = facts.upstream.map_or(Duration::ZERO, |upstream| upstream.request_timeout);
    let upstream = facts.upstream.map_or("", |upstream| upstream.name);
    let within = section.duration("within");
    Some(ResendLimits {
        within: within.map(|within| within.saturating_sub(call.min(within / RESERVE_DIVISOR))),
        attempts: attempts.unwrap_or(unlimited),
        destination: format!("{upstream} {}", facts.header?).into(),
    })
}
