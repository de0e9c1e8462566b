//! Gives the routes with `receipts` their own default, before the check adds the usual ones.

use oncegate_core::settings::{References, tree::Node};

use super::webhook_defaults::{assume, at, items, text};

/// Skips values that have a wrong form, because the check reports them.
pub fn add(file: &mut Node, references: &References<'_>) {
    for route in at(file, &["routes"]).map_or_default(items) {
        add_to_route(route, references);
    }
}

/// Unknown keys must expire, or the API would have to keep each receipt for ever.
pub(crate) fn add_to_route(route: &mut Node, references: &References<'_>) {
    let Some(rules) = at(route, &["idempotency"]) else { return };
    let Some(receipts) = at(rules, &["receipts"]) else { return };
    if !text(receipts, references).is_some_and(|word| word.eq_ignore_ascii_case("false")) {
        let span = receipts.span;
        assume(rules, &["retention", "unknown"], "7d", span);
    }
}
