//! Reads the settings that make an order the key, and refuses those by which it could be paid twice.

use std::sync::Arc;

use http::StatusCode;
use oncegate_core::{
    domain::{KeyPart, KeySource},
    settings::Value,
};

use super::{probe::searches_by_key, receipts::each_response};
use crate::{
    idempotency::OrderRules,
    routing::{Matcher, pattern::PathPattern},
};

/// `rules` is the `idempotency` of a route. `matching` is `None` if it has errors.
pub(super) fn read(rules: &Value<'_>, matching: Option<&Matcher>, is_webhook: bool) -> OrderRules {
    let of_key = |name| rules.get("key")?.get(name);
    let ignore = of_key("client_key").filter(|it| it.text() == Some("ignore"));
    let replace = rules.get("forward_key").filter(|it| it.text() == Some("replace"));
    let (from, previous) = (of_key("from"), rules.get("previous_key"));
    if let (Some(ignore), None) = (&ignore, &from) {
        ignore.error("leaves requests without a key", "name the order in `key.from`");
    }
    if let (Some(previous), None) = (&previous, &ignore) {
        let right = "write `key.from` and `key.client_key: ignore`, or leave it out";
        previous.error("has no effect, because the header still counts", right);
    }
    if let Some(replace) = replace.as_ref().filter(|_| ignore.is_none() && searches_by_key(rules)) {
        let right = "write `pass`, or let the probe search by one of the `references`";
        replace.error("hides the key for which `probe` asks the API", right);
    }
    match ignore.as_ref().or(replace.as_ref()) {
        Some(field) if is_webhook => field.error("doesn't apply to a webhook", "leave it out"),
        Some(_) => {
            check_retry(rules, replace.is_some());
            refuse_unsure_releases(rules);
        }
        None if !is_webhook && rules.get("keyless").is_some_and(|it| it.is_section()) => {
            refuse_unsure_releases(rules);
        }
        None => {}
    }
    let parts = from.map(|it| if it.is_list() { it.items() } else { vec![it] });
    let references = rules.get("references").map(|it| it.entries()).unwrap_or_default();
    let sources = parts.into_iter().flatten().chain(references.into_iter().map(|it| it.1));
    let paths = matching.map(|it| &*it.paths).unwrap_or_default();
    let names: Vec<_> = sources.filter_map(|source| read_placeholder(&source, paths)).collect();
    OrderRules {
        ignores_client_key: ignore.is_some(),
        replaces_key: replace.is_some(),
        leaves_header: previous.is_some(),
        paths: if names.is_empty() { Vec::new() } else { paths.to_vec() },
        names,
    }
}

fn read_placeholder(source: &Value<'_>, paths: &[PathPattern]) -> Option<Arc<str>> {
    let KeySource::Path(name) = KeyPart::parse(source.text()?)?.source else { return None };
    if paths.iter().any(|path| path.placeholders().filter(|it| *it.0 == *name).count() != 1) {
        return source.is_not(
            "needs exactly one placeholder of this name in each `match.path` of a gateway's route",
            "write a path like `/carts/{cart}/complete` for `path:cart`, or name another source",
        );
    }
    if paths.iter().any(|one| paths.iter().any(|other| one.disagrees_on(&name, other))) {
        let wrong = "has two values in a request that matches two paths of the route";
        return source.is_not(wrong, "write a route for each path");
    }
    Some(name.into())
}

fn check_retry(rules: &Value<'_>, replaces_key: bool) {
    let outcome = rules.get("unknown_outcome");
    let Some(retry) = outcome.filter(|it| it.is_section() || it.text() == Some("retry")) else {
        return;
    };
    if !replaces_key {
        retry.error(
            "would resend an order under a new key of its client, which is a new payment for the upstream",
            "add `forward_key: replace`, or write `reject`",
        );
    }
    let of_fingerprint = |name| rules.get("fingerprint")?.get(name);
    let ignored = of_fingerprint("ignore").filter(|it| !it.items().is_empty());
    let body = of_fingerprint("body").filter(|it| it.text() == Some("none"));
    for field in ignored.iter().chain(&body) {
        field.error(
            "lets a resend differ from the first attempt, so its response may not be about that attempt",
            "leave it out, or write `unknown_outcome: reject`",
        );
    }
}

/// For routes on which the upstream can't recognise the request that follows a release.
fn refuse_unsure_releases(rules: &Value<'_>) {
    each_response(rules, |then, applies| {
        let mut unsure = [408, 409].into_iter().chain(500..600);
        if then.text() == Some("release")
            && let Some(status) = unsure.find(|it| StatusCode::from_u16(*it).is_ok_and(applies))
        {
            let wrong = format!(
                "would release a {status}, which can follow a payment, and the upstream can't \
                 recognise the next request by its key"
            );
            then.error(
                &wrong,
                "write `unknown`, or name the exact status of a decline, like `402`",
            );
        }
    });
}
