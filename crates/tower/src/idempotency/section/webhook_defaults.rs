//! Gives the routes of webhooks their own defaults, before the check adds the usual ones.

use std::collections::HashMap;

use oncegate_core::{
    domain::{KeyPart, KeySource},
    settings::{
        References,
        source::Span,
        tree::{Entry, Kind, Node},
    },
};

use crate::webhook::Scheme;

/// Senders redeliver for days and then give up, and wait only a few seconds for each response.
const COMMON: [(&[&str], &str); 6] = [
    (&["unknown_outcome"], "{ retry: { attempts: 100 } }"),
    (&["retention", "completed"], "7d"),
    (&["retention", "unknown"], "7d"),
    (&["in_progress"], "{ wait: 3s }"),
    (&["fingerprint", "host"], "ignore"),
    (&["circuit_breaker"], "false"),
];

/// Skips values that have a wrong form, because the check reports them.
pub fn add(file: &mut Node, references: &References<'_>) {
    let Some(Node { kind: Kind::Mapping(verifiers), .. }) = at(file, &["verifiers"]) else {
        return;
    };
    let sender = |it: &mut Entry| {
        Some((it.key.clone(), text(at(&mut it.value, &["webhook", "sender"])?, references)?))
    };
    let senders: HashMap<_, _> = verifiers.iter_mut().filter_map(sender).collect();
    let routes = at(file, &["routes"]).map_or_default(items);
    for rules in routes.iter_mut().filter_map(|route| at(route, &["idempotency"])) {
        if let Some(name) = at(rules, &["verifier"])
            && let Some(sender) = text(name, references).and_then(|name| senders.get(&name))
        {
            let span = name.span;
            add_to_route(rules, sender, span, references);
        }
    }
}

fn add_to_route(rules: &mut Node, sender: &str, span: Span, references: &References<'_>) {
    for (path, value) in COMMON {
        assume(rules, path, value, span);
    }
    if at(rules, &["key", "from"]).is_none() {
        match sender {
            "stripe" => assume(rules, &["key", "from"], "/id", span),
            "standard" => assume(rules, &["header"], Scheme::STANDARD_ID, span),
            "github" => assume(rules, &["header"], "X-GitHub-Delivery", span),
            "shopify" => assume(rules, &["header"], "X-Shopify-Webhook-Id", span),
            _ => {}
        }
    }
    let header = at(rules, &["header"]).and_then(|it| text(it, references)).unwrap_or_default();
    let from = at(rules, &["key", "from"]).map_or_default(items);
    let from: Vec<_> = from.iter().filter_map(|part| text(part, references)).collect();
    let success = at(rules, &["responses", "2xx"]).and_then(|it| text(it, references));
    let runs_each = success.is_some_and(|word| word == "release");
    if runs_each || sender == "unverified" || is_id_signed(sender == "standard", &header, &from) {
        assume(rules, &["fingerprint", "body"], "none", span);
    }
}

/// Whether the signature covers the key of a route with this `header` and `key.from`.
pub(super) fn is_id_signed(is_standard: bool, header: &str, from: &[String]) -> bool {
    if from.is_empty() {
        return is_standard && header.eq_ignore_ascii_case(Scheme::STANDARD_ID);
    }
    let (mut has_path, mut needs_body) = (false, false);
    for text in from {
        let Some(KeyPart { source, is_optional }) = KeyPart::parse(text) else { return false };
        // No sender signs its URL.
        match source {
            KeySource::Json(_) | KeySource::Form(_) => needs_body |= !is_optional,
            KeySource::Path(_) => has_path = true,
            KeySource::Query(_) => return false,
        }
    }
    // A path can still qualify an id from the body, like the name of a shop.
    !has_path || needs_body
}

/// Sets the field at `path`, unless the file has it.
fn assume(section: &mut Node, path: &[&str], value: &str, span: Span) {
    let (Kind::Mapping(entries), [key, rest @ ..]) = (&mut section.kind, path) else { return };
    let index = entries.iter().position(|entry| entry.key == *key).unwrap_or_else(|| {
        let value = Node::assumed(if rest.is_empty() { value } else { "{}" }, span);
        entries.push(Entry { key: (*key).to_owned(), key_span: span, value, is_default: true });
        entries.len() - 1
    });
    assume(&mut entries[index].value, rest, value, span);
}

fn at<'a>(node: &'a mut Node, path: &[&str]) -> Option<&'a mut Node> {
    path.iter().try_fold(node, |node, key| {
        let Kind::Mapping(entries) = &mut node.kind else { return None };
        entries.iter_mut().find(|entry| entry.key == *key).map(|entry| &mut entry.value)
    })
}

/// The only item of a list can stand alone.
fn items(list: &mut Node) -> &mut [Node] {
    match list {
        Node { kind: Kind::Sequence(items), .. } => items,
        only => std::slice::from_mut(only),
    }
}

fn text(node: &Node, references: &References<'_>) -> Option<String> {
    let Kind::Scalar(scalar) = &node.kind else { return None };
    references.substitute(&scalar.written).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_is_signed_only_if_each_delivery_has_a_part_of_it_in_the_body() {
        for (from, is_signed) in [
            ("/id", true),
            ("path:shop /id", true),
            ("path:event", false),
            ("path:event optional:/version", false),
            ("/id query:shop", false),
            ("/id optional:query:shop", false),
            ("optional:path:shop form:id", true),
            ("header:id", false),
            ("/id header:id", false),
        ] {
            let parts: Vec<_> = from.split(' ').map(str::to_owned).collect();
            assert_eq!(is_id_signed(false, "", &parts), is_signed, "{from}");
        }
    }
}
