//! Writes the retired route that can take the place of an unprotected one, which a reload has refused.

use std::{fs, path::Path};

use oncegate_core::{
    settings::tree::{self, Entry, Kind, Node},
    text,
};
use oncegate_tower::routing::pattern::PathPattern;
use serde_json::Value;

use super::{Config, Route};

/// The new route has its own, or needs none. A probe can also have credentials.
const LEFT_OUT: [&str; 3] = ["mode", "namespace", "probe"];

/// Adds a remedy for each new route without `idempotency` that the `reasons` of a refusal name, because it takes
/// requests from a protected one. `config` is what `file` has.
pub(crate) fn with_retired_routes(
    mut reasons: Vec<String>,
    config: &Config,
    file: &Path,
) -> Vec<String> {
    let mut remedies = Vec::new();
    let is_unprotected = |route: &&Route| route.idempotency.is_none() && route.watched.is_none();
    for route in config.routes.iter().filter(is_unprotected) {
        // The ledger returns its conflicts as text.
        let start = format!("route `{}` gets requests of route `", route.name);
        let named = reasons.iter().flat_map(|reason| reason.split(&start).skip(1));
        let mut named = named.filter_map(|rest| Some(rest.split_once('`')?.0));
        // One retired route can't have the keys of two.
        let only = named.next().filter(|first| named.all(|other| other == *first));
        let protected = only.and_then(|name| config.routes.iter().position(|it| it.name == name));
        remedies.extend(protected.and_then(|at| remedy(route, config, at, file)));
    }
    reasons.extend(remedies);
    reasons
}

/// `at` is the place of the protected route. Its settings are copied as they are written, with their references.
fn remedy(route: &Route, config: &Config, at: usize, file: &Path) -> Option<String> {
    // A retired webhook still needs signatures.
    let rules = config.routes[at].idempotency.as_ref().filter(|it| it.webhook().is_none())?;
    let tree = tree::parse(&text::decode(&fs::read(file).ok()?)).ok()?;
    let Kind::Sequence(routes) = &member(&tree, "routes")?.kind else { return None };
    let Kind::Mapping(written) = &member(routes.get(at)?, "idempotency")?.kind else { return None };
    let copied = written.iter().filter(|entry| !LEFT_OUT.contains(&entry.key.as_str()));
    let mut settings = vec!["mode: retire".to_owned(), format!("namespace: {}", rules.namespace)];
    settings.extend(copied.map(entry_in_one_line));
    // A source like `path:order` needs its placeholder.
    let has_placeholders = route.matching.paths.iter().all(PathPattern::has_placeholder);
    if !has_placeholders && settings.iter().any(|setting| setting.contains("\"path:")) {
        return None;
    }
    Some(format!(
        // The line stands alone, because a command appends the error's code to the last one.
        "To let the requests of route `{}` through now, add this line to it, and reload:\n\n    \
         idempotency: {{ {} }}\n\n\
         Retries of new requests then run again, so do this only if its path moves no money.",
        route.name,
        settings.join(", ")
    ))
}

fn member<'a>(node: &'a Node, key: &str) -> Option<&'a Node> {
    let Kind::Mapping(entries) = &node.kind else { return None };
    entries.iter().find(|entry| entry.key == key).map(|entry| &entry.value)
}

fn entry_in_one_line(entry: &Entry) -> String {
    format!("{}: {}", scalar(&entry.key, true), in_one_line(&entry.value))
}

fn in_one_line(node: &Node) -> String {
    match &node.kind {
        Kind::Scalar(it) => scalar(&it.written, it.is_plain),
        Kind::Sequence(items) => {
            format!("[{}]", items.iter().map(in_one_line).collect::<Vec<_>>().join(", "))
        }
        Kind::Mapping(entries) => {
            format!(
                "{{ {} }}",
                entries.iter().map(entry_in_one_line).collect::<Vec<_>>().join(", ")
            )
        }
        Kind::Invalid => String::new(),
    }
}

fn scalar(text: &str, is_plain: bool) -> String {
    let is_simple = |byte: u8| byte.is_ascii_alphanumeric() || b"/-_.".contains(&byte);
    if is_plain && text.bytes().all(is_simple) {
        text.to_owned()
    } else {
        Value::from(text).to_string()
    }
}
