//! Reads `keyless`.

use std::sync::Arc;

use oncegate_core::{
    domain::{Recipe, Retention},
    settings::{
        Field, Measure, Shape, Value,
        forms::{DAY, HOUR, SECOND},
    },
};

use super::conflicts::{Facts, table};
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

pub(super) fn read(
    field: &Value<'_>,
    facts: &Facts<'_>,
    policy: &Policy,
    recipe: &Arc<Recipe>,
) -> Option<Keyless> {
    facts.check(table::KEYLESS)?;
    let (completed, unknown) = (field.duration("window")?, Some(field.duration("unknown")?));
    Some(Keyless::new(Retention { completed, unknown }, policy, recipe))
}
