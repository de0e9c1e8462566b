//! Reads `keyless`, and refuses the settings with which it would merge payments or repeat one.

use std::sync::Arc;

use oncegate_core::{
    domain::{BodyMode, CallerRule, Recipe, Retention},
    settings::{
        Field, Measure, Shape, Value,
        forms::{DAY, HOUR, SECOND},
    },
};
use oncegate_ledger::Takeover;

use crate::{arbiter::Policy, idempotency::Keyless};

pub(super) const KEYLESS: &[Field] = &[
    Field::mandatory(
        "window",
        Shape::Number(Measure::Duration, SECOND..=HOUR),
        "For this long after a response, equal requests get a replay of it.",
    ),
    Field::default(
        "unknown",
        "1h",
        Shape::Number(Measure::Duration, SECOND..=3650 * DAY),
        "For how long an unknown outcome blocks equal requests.",
    ),
];

/// `section` is the route's `idempotency`.
pub(super) fn read(
    field: &Value<'_>,
    section: &Value<'_>,
    (scope, policy, recipe): (&CallerRule, &Policy, &Arc<Recipe>),
    is_webhook: bool,
) -> Option<Keyless> {
    if is_webhook {
        field.error("doesn't apply to a webhook, whose events have ids", "leave it out");
        return None;
    }
    let contradictions = [
        (
            scope.is_none(),
            "would merge the equal requests of all customers with `scope: none`",
            "name the payer in `scope`, like `cookie:sessionid` or `claim:sub`",
        ),
        (
            section.get("previous_scope").is_some_and(|it| it.text() == Some("none")),
            "would merge the equal requests of all customers with `previous_scope: none`",
            "add it after the change of the scope has ended",
        ),
        (
            scope.anonymous,
            "would merge the equal requests of all guests with `scope_missing: anonymous`",
            "write `scope_missing: reject`",
        ),
        (
            *recipe.mode() == BodyMode::None,
            "would merge different payments with `fingerprint.body: none`",
            "write `raw`, `json` or `form` there",
        ),
        (
            section
                .get("receipts")
                .is_some_and(|it| it.is_section() || section.flag("receipts") == Some(true)),
            "can't be combined with `receipts`, whose row would stop an equal payment after the window",
            "leave one of them out",
        ),
        (
            policy.takeover != Takeover::Never,
            "can't be combined with `unknown_outcome: retry`, because an equal request may be no retry",
            "write `unknown_outcome: reject`",
        ),
    ];
    for (_, wrong, right) in contradictions.into_iter().filter(|it| it.0) {
        field.error(wrong, right);
    }
    let (completed, unknown) = (field.duration("window")?, Some(field.duration("unknown")?));
    Some(Keyless::new(Retention { completed, unknown }, policy, recipe))
}
