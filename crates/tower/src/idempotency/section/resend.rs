//! Reads the limits of resends, from `receipts` or `unknown_outcome.retry`.

use std::{sync::Arc, time::Duration};

use http::HeaderName;
use oncegate_core::settings::{Field, Measure, Shape, Value};

use super::{
    UpstreamFacts,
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

/// `None` if the route has no limits, or if an error was reported.
pub(super) fn read(
    rules: &Value<'_>,
    header: Option<&HeaderName>,
    upstream: Option<UpstreamFacts<'_>>,
) -> Option<ResendLimits> {
    let retry = rules.get("unknown_outcome").and_then(|it| it.get("retry"));
    let (section, unlimited) = match retry.filter(|it| it.get("within").is_some()) {
        Some(retry) => {
            check_forwarding(rules);
            (retry, MAX_ATTEMPTS)
        }
        None => (rules.get("receipts").filter(Value::is_section)?, u32::MAX),
    };
    if section.entries().is_empty() {
        section.error("has no limits", "write `within` or `attempts`, or `true` or `false`");
    }
    let within = section.duration("within");
    let retention = rules.get("retention").and_then(|it| it.duration("unknown"));
    if within.zip(retention).is_some_and(|(within, retention)| retention <= within) {
        section.get("within")?.error(
            "must be shorter than `retention.unknown`, or a key expires and runs again before a person sees it",
            "raise `retention.unknown`, and leave some days for the decision",
        );
    }
    let attempts =
        section.get("attempts").and_then(|it| it.number(Measure::Count)?.try_into().ok());
    let call = upstream.map_or(Duration::ZERO, |it| it.request_timeout);
    Some(ResendLimits {
        within: within.map(|it| it.saturating_sub(call.min(it / RESERVE_DIVISOR))),
        attempts: attempts.unwrap_or(unlimited),
        destination: format!("{} {}", upstream.map_or("", |it| it.name), header?).into(),
    })
}

fn check_forwarding(rules: &Value<'_>) {
    if let Some(field) = rules.get("forward_key").filter(|it| it.text() == Some("strip")) {
        field.error(
            "hides the key from the upstream, so each retry that `retry.within` sends would run again",
            "write `pass`, or `unknown_outcome: reject`",
        );
    }
}
