//! Reads what happens to retries, and when keys expire.

use std::{sync::Arc, time::Duration};

use oncegate_core::{
    domain::{Retention, StatusRange},
    settings::{
        Field, Measure, Shape, Value,
        forms::{DAY, HOUR, SECOND},
    },
};
use oncegate_ledger::Takeover;

pub use super::MAX_ATTEMPTS;
use super::conflicts::{Facts, table};
use crate::arbiter::{Disposition, Policy, Responses};

pub(super) const IN_PROGRESS: &[Field] = &[Field::mandatory(
    "wait",
    Shape::Number(Measure::Duration, 1..=HOUR),
    "How long a retry waits for the response. After that it gets 409.",
)];

pub(super) const UNKNOWN_OUTCOME: &[Field] = &[Field::mandatory(
    "retry",
    Shape::Section(RETRY),
    "Sends the request again, with a higher fencing token.",
)];

/// Applies to a plain `unknown_outcome: retry`, too.
const RETRY_ATTEMPTS: &str = "3";

pub(super) const ATTEMPTS: Shape = Shape::Number(Measure::Count, 2..=MAX_ATTEMPTS as u64);

pub(super) const WITHIN: Shape = Shape::Number(Measure::Duration, SECOND..=3650 * DAY);

const RETRY: &[Field] = &[
    Field::default(
        "attempts",
        RETRY_ATTEMPTS,
        ATTEMPTS,
        "How often the request is sent at most, including the first time. With `within`, the default is 100.",
    )
    .unless("within"),
    Field::optional(
        "within",
        WITHIN,
        "You guarantee that the API honours the forwarded key for this long. Retries are sent only that long after a key's first attempt. After that, an operator must decide the key.",
    ),
];

pub(super) const RETENTION: &[Field] = &[
    Field::default(
        "completed",
        "24h",
        Shape::Number(Measure::Duration, SECOND..=3650 * DAY),
        "How long a response is replayed.",
    ),
    Field::default(
        "unknown",
        "never",
        Shape::AnyOf(&[
            Shape::Number(Measure::Duration, SECOND..=3650 * DAY),
            Shape::OneOf(&["never"]),
        ]),
        "How long an unknown outcome is remembered. With `never`, until it is decided. With a webhook, the default is `7d`.",
    ),
];

oncegate_core::words!(Disposition { Store = "store", Release = "release", Unknown = "unknown" });

pub(super) fn read(facts: &Facts<'_>) -> Option<Policy> {
    let rules = facts.rules;
    let mut takeover = rules.get("unknown_outcome").as_ref().and_then(read_takeover);
    let settles = takeover.and_then(|_| read_settles(facts));
    let retention = rules.get("retention").and_then(|retention| read_retention(&retention));
    let responses = match rules.get("responses") {
        Some(responses) => read_responses(&responses, facts.is_webhook())?,
        None => Responses::default(),
    };
    if responses.classes.get(&2) == Some(&Disposition::Release) {
        takeover.and_then(|_| facts.check(table::EACH_DELIVERY))?;
        takeover = Some(Takeover::ALWAYS);
    }
    Some(Policy {
        takeover: takeover?,
        retention: retention?,
        responses: Arc::new(responses),
        settles_within: if settles? { Some(facts.upstream?.request_timeout) } else { None },
    })
}

/// Returns `Some(None)` if a retry doesn't wait.
#[expect(clippy::option_option, reason = "the outer one means that there are errors")]
pub(super) fn read_wait(rules: &Value<'_>) -> Option<Option<Duration>> {
    let policy = rules.get("in_progress")?;
    if policy.is_section() {
        return policy.duration("wait").map(Some);
    }
    (policy.text()? == "reject").then_some(None)
}

fn read_takeover(policy: &Value<'_>) -> Option<Takeover> {
    let attempts = if policy.is_section() {
        let retry = policy.get("retry")?;
        match retry.get("attempts") {
            Some(attempts) => attempts.number(Measure::Count)?,
            None => retry.get("within").map(|_| MAX_ATTEMPTS.into())?,
        }
    } else {
        match policy.text()? {
            "retry" => Measure::Count.read(RETRY_ATTEMPTS, &(0..=u64::MAX)).ok()?,
            "reject" => return Some(Takeover::Never),
            _ => return None,
        }
    };
    Some(Takeover::UpTo(u32::try_from(attempts).ok()?))
}

/// Reads whether a call may finish after the gateway has lost its session.
fn read_settles(facts: &Facts<'_>) -> Option<bool> {
    facts.check(table::SETTLE)?;
    facts.get("on_session_loss").map_or(Some(false), |field| Some(field.text()? == "settle"))
}

fn read_retention(retention: &Value<'_>) -> Option<Retention> {
    let unknown = match retention.get("unknown")?.text()? {
        "never" => None,
        _ => Some(retention.duration("unknown")?),
    };
    Some(Retention { completed: retention.duration("completed")?, unknown })
}

fn read_responses(responses: &Value<'_>, is_webhook: bool) -> Option<Responses> {
    let mut table = Responses::default();
    let mut is_whole = responses.is_section();
    for (status, word) in responses.entries() {
        let disposition = responses.choice::<Disposition>(status);
        let Some(selector) = StatusRange::read(status) else {
            if let Some(status) = responses.named(status) {
                let right = "write a status from 200 to 599 or a class from `2xx` to `5xx`";
                status.error("is neither a status nor a class", right);
            }
            is_whole = false;
            continue;
        };
        let Some(disposition) = disposition else {
            is_whole = false;
            continue;
        };
        let runs_each = is_webhook && selector == StatusRange::Class(2);
        if selector.class() == 2 && disposition == Disposition::Release && !runs_each {
            word.error(
                "a 2xx response means that the request ran, so a retry would run it again",
                if is_webhook {
                    "write `2xx: release` to run each delivery"
                } else {
                    "write `store`"
                },
            );
            is_whole = false;
        }
        let earlier = match selector {
            StatusRange::One(status) => table.statuses.insert(status, disposition),
            StatusRange::Class(class) => table.classes.insert(class, disposition),
        };
        if earlier.is_some() {
            word.error("the status is already in this table", "keep one of them");
            is_whole = false;
        }
    }
    is_whole.then_some(table)
}
