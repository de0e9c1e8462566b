//! Groups the operations of an OpenAPI file into routes, and writes the configuration file.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet, HashMap, HashSet},
};

use http::Uri;
use oncegate_tower::routing::pattern::{PathPattern, PathTree};

use super::{
    first::FirstConfig,
    retries,
    site::FirstSite,
    text::OTHERS,
    value::{literal, scope},
    verifier::FirstVerifier,
};
use crate::{
    config::MAX_FILE,
    openapi::{Api, DEFAULT_HEADER, Key, OpenApiError},
};

/// How many pairs of paths can match the same request.
const MAX_OVERLAPS: usize = 1_000_000;

const INTRODUCTION: &str = "  \
  # From an OpenAPI file. `oncegate check --openapi` tells whether the routes still fit it.
  # Keep each `namespace` and `scope`: they are a part of the stored keys.
";

/// What the operations of one route have in common. Routes are written in this order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Group<'a> {
    /// Higher than that of each route from which it takes requests.
    priority: Reverse<usize>,
    key: Option<&'a Key>,
    method: &'a str,
    compares_parts: bool,
}

/// A configuration for this `site`. Commas separate the parts of the caller.
pub(crate) fn configuration(
    api: &Api,
    answers: &FirstConfig,
    verifier: Option<&FirstVerifier>,
    site: FirstSite<'_>,
) -> Result<String, OpenApiError> {
    let mut caller = Vec::from_iter(verifier.map(|_| FirstVerifier::USE.to_owned()));
    caller.push(format!("scope: {}", scope(&answers.caller)));
    let url = answers.upstream.parse::<Uri>().unwrap_or_default();
    // The public server of an API doesn't answer to the gateway's name.
    let is_public = url.scheme_str() == Some("https")
        && url.host().is_some_and(|host| api.hosts.contains(&host.to_lowercase()));
    let settings = if is_public { ", host_header: endpoint" } else { "" };
    let mut text = site.head(&answers.upstream, settings) + INTRODUCTION;
    for advice in api.callers().advice_in_lines(&answers.caller, "\n  # ") {
        text.extend(["  # Note: ", &advice, ".\n"]);
    }
    for (group, paths) in groups(api)? {
        text += &group.text(&paths, &caller);
    }
    text += OTHERS;
    text.extend(verifier.map(FirstVerifier::text));
    if text.len() as u64 > MAX_FILE {
        return Err(OpenApiError::TooLarge("are over 16 MiB"));
    }
    Ok(text)
}

/// An operation without a key only gets a route if a template would take its requests.
fn groups(api: &Api) -> Result<BTreeMap<Group<'_>, BTreeSet<&str>>, OpenApiError> {
    let operations = api.operations.values();
    let mut operations: Vec<_> =
        operations.filter_map(|it| Some((it.pattern.as_ref().ok()?, it))).collect();
    operations.sort_by_cached_key(|(_, it)| (it.precision(), it.declared.key.is_none()));
    // Of operations with one template, the first gets the route. The audit names the others.
    let mut taken = HashSet::new();
    operations.retain(|(pattern, it)| taken.insert((&it.method, pattern.example())));
    let mut placed: HashMap<&str, PathTree<(&PathPattern, Group<'_>)>> = HashMap::new();
    let (mut groups, mut overlaps) = (BTreeMap::<_, BTreeSet<_>>::new(), 0);
    for (pattern, operation) in operations {
        let (method, key) = (operation.method.as_str(), operation.declared.key.as_ref());
        let tree = placed.entry(method).or_default();
        let wider = tree.near(pattern);
        overlaps += wider.len();
        if overlaps > MAX_OVERLAPS {
            return Err(OpenApiError::TooLarge("have too many paths that overlap"));
        }
        let wider = wider.iter().filter(|(other, _)| other.overlaps(pattern));
        let compares_parts = operation.declared.compares_parts();
        let differs =
            |other: &Group<'_>| (other.key, other.compares_parts) != (key, compares_parts);
        let priority = wider.map(|(_, it)| it.priority.0 + usize::from(differs(it))).max();
        if key.is_some() || priority.is_some() {
            let group =
                Group { priority: Reverse(priority.unwrap_or(0)), key, method, compares_parts };
            tree.insert(pattern, (pattern, group));
            groups.entry(group).or_default().insert(pattern.text());
        }
    }
    Ok(groups)
}

// === impl Group ===

impl Group<'_> {
    /// Has only the route's settings, so that it never passes to a route with other keys.
    fn name(&self) -> String {
        let mut parts = vec![self.method.to_lowercase()];
        parts.extend((self.priority.0 > 0).then(|| format!("first{}", self.priority.0)));
        if let Some(key) = self.key {
            parts.extend((!key.required).then(|| "optional".to_owned()));
            parts.extend(key.max_length.map(|length| format!("max{length}")));
        }
        parts.extend(self.compares_parts.then(|| "multipart".to_owned()));
        parts.push(self.key.map_or_else(|| "no-key".to_owned(), Key::namespace));
        parts.join("-")
    }

    /// Text from the OpenAPI file is only written as a literal, and never into a comment.
    fn text(&self, paths: &BTreeSet<&str>, caller: &[String]) -> String {
        let mut lines = Vec::new();
        if self.priority.0 > 0 {
            lines
                .push("# Comes first, because a template below also matches its paths.".to_owned());
        }
        if self.key.is_some_and(|key| key.is_borrowed) {
            lines.push(
                "# Repeats the key of another operation, so it has its own namespace.".into(),
            );
        }
        lines.push(format!("- name: {}", self.name()));
        let (method, paths) = (self.method, paths.iter().map(|it| literal(it)).collect::<Vec<_>>());
        if let [path] = &*paths {
            lines.push(format!("  match: {{ methods: [{method}], path: {path} }}"));
        } else {
            lines.extend([
                "  match:".into(),
                format!("    methods: [{method}]"),
                "    path:".into(),
            ]);
            lines.extend(paths.iter().map(|path| format!("      - {path}")));
        }
        lines.push("  upstream: api".to_owned());
        if let Some(key) = self.key {
            lines.push("  idempotency:".to_owned());
            lines.extend(protection(key, caller).iter().map(|line| format!("    {line}")));
        }
        if self.compares_parts {
            lines.push(format!("    {}", retries::ANY_BOUNDARY));
        } else if self.key.is_some_and(|key| !key.from.iter().any(|it| it.starts_with("form:"))) {
            lines.push(format!("    {}", retries::ANY_ORDER));
        }
        lines.iter().flat_map(|line| ["  ", line, "\n"]).collect()
    }
}

/// The lines of `idempotency`.
fn protection(key: &Key, caller: &[String]) -> Vec<String> {
    let header = key.header.iter().filter(|name| *name != DEFAULT_HEADER);
    let mut lines: Vec<_> = header.map(|name| format!("header: {}", literal(name))).collect();
    let from = key.from.iter().map(|from| format!("from: {}", literal(from)));
    let rules: Vec<_> = from.chain(key.max_length.map(|it| format!("max_length: {it}"))).collect();
    if !rules.is_empty() {
        lines.push(format!("key: {{ {} }}", rules.join(", ")));
    }
    if !key.required {
        lines.push("required: false # a request without a key is only forwarded".to_owned());
    }
    lines.extend_from_slice(caller);
    lines.push(format!("namespace: {}", key.namespace()));
    lines.push(retries::APPROVAL.to_owned());
    lines.push("store_key: true".to_owned());
    lines
}
