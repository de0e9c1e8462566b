//! Finds the routes that make the same payments, and so need one namespace.

use oncegate_tower::{idempotency::Protection, routing::Matcher};

use crate::config::{Route, Setup};

/// The namespace that a `new` route to the `upstream` must share with a route of the `file`.
pub(super) fn shared_namespace<'a>(
    file: &'a Setup,
    new: &Route,
    upstream: Option<&str>,
) -> Option<&'a str> {
    let rules = payment_rules(new)?;
    file.routes.iter().find_map(|old| {
        let old_rules = payment_rules(old).filter(|it| have_same_keys(it, rules))?;
        let is_same_api = Some(&*file.upstream_of(old).name) == upstream
            && old.matching.host == new.matching.host;
        // The recipe `stripe-order` gives all calls that pay an invoice one namespace.
        let is_same_call = if rules.order.replaces_key {
            old_rules.order.replaces_key && old_rules.namespace == rules.namespace
        } else {
            differ_only_in_version(&old.matching, &new.matching)
        };
        (is_same_api && is_same_call).then_some(&*old_rules.namespace)
    })
}

/// The settings of a route, also in shadow mode. `None` for a webhook, because an event that goes to two URLs
/// must reach both.
pub(super) fn payment_rules(route: &Route) -> Option<&Protection> {
    let rules: &Protection = route.idempotency.as_ref().or(route.watched.as_ref())?;
    rules.webhook().is_none().then_some(rules)
}

/// An order is the same wherever a request names it. A client's key is only the same in the same place, and
/// from the same caller.
fn have_same_keys(one: &Protection, other: &Protection) -> bool {
    if one.has_order_keys() || other.has_order_keys() {
        return one.has_order_keys() && other.has_order_keys();
    }
    one.header == other.header
        && one.key_from == other.key_from
        && one.scope.parts() == other.scope.parts()
}

/// Like `/v1/pay`, `/v2/pay` and `/pay`. Other paths can have other things with the same number, so
/// that invoice 7 would block order 7.
pub(super) fn differ_only_in_version(one: &Matcher, other: &Matcher) -> bool {
    one.paths.iter().any(|one| {
        other
            .paths
            .iter()
            .any(|other| without_version(one.text()).eq(without_version(other.text())))
    })
}

/// The name of a placeholder is left out, too.
fn without_version(path: &str) -> impl Iterator<Item = &str> {
    let segments = path.split('/').filter(|it| !it.is_empty() && !is_version(it));
    segments.map(|it| if it.starts_with(':') || is_placeholder(it) { "{}" } else { it })
}

fn is_placeholder(segment: &str) -> bool {
    segment.starts_with('{') && segment.ends_with('}')
}

/// Like `v2`, `v1.1` or `v1beta2`.
fn is_version(segment: &str) -> bool {
    let Some(number) = segment.strip_prefix(['v', 'V']) else { return false };
    let stage = number.trim_matches(|it: char| it.is_ascii_digit() || it == '.');
    number.starts_with(|it: char| it.is_ascii_digit()) && matches!(stage, "" | "alpha" | "beta")
}
