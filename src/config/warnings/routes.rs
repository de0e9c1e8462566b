//! Warns about routes and what they promise.

use std::collections::HashMap;

use oncegate_core::settings::{Name, Warnings};
use oncegate_tower::{
    idempotency::{Protection, section::warnings::RouteWarnings},
    key_rules::index::MatchIndex,
    routing::pattern::PathPattern,
};
use sha2::{Digest, Sha256};

use super::methods::{form_without_post, methods};
use crate::config::{
    model::{Config, Route},
    path_id, path_pattern,
};

/// What the warnings about one route need to know about the others.
struct Others<'a> {
    matches: MatchIndex,
    /// Some of the keyed routes that each route bypasses.
    bypasses: Vec<Vec<usize>>,
    namespaces: HashMap<&'a str, Sharers<'a>>,
    /// How `allow` names each path of each upstream.
    paths: HashMap<(usize, &'a str), String>,
}

/// The first route of a namespace, and the first that differs from it, each with its index.
type Sharers<'a> = Vec<(String, &'a Protection)>;

pub(super) fn routes(warnings: &mut Warnings<'_>, config: &Config) {
    let (matches, mut bypasses) = (config.match_index(), config.bypassed(|_| 1));
    for (route, keyed) in config.detours() {
        bypasses[route].push(keyed);
    }
    let mut others =
        Others { matches, bypasses, namespaces: HashMap::new(), paths: HashMap::new() };
    for (number, route) in config.routes.iter().enumerate() {
        about_route(warnings, config, &mut others, number, route);
    }
}

fn about_route<'a>(
    warnings: &mut Warnings<'_>,
    config: &Config,
    others: &mut Others<'a>,
    number: usize,
    route: &'a Route,
) {
    let index = &*number.to_string();
    methods(warnings, index, route.matching.methods.as_deref().unwrap_or_default());
    form_without_post(warnings, index, route);
    unreachable(warnings, &others.matches, number);
    // Otherwise it would hide an error that is made later.
    if route.allows_unprotected && others.bypasses[number].is_empty() {
        warnings.warn(
            Name::UnprotectedUnused,
            &["routes", index, "unprotected"],
            "no keyed route protects requests that come here; leave it out",
        );
    }
    let base = &config.upstream_of(route).rewrite.base_path;
    let rules = route.idempotency.as_ref().or(route.watched.as_ref());
    for (at, path) in route.matching.paths.iter().enumerate() {
        if rules.is_some_and(|it| it.keyless.is_some())
            && path.text().to_lowercase().contains("graphql")
        {
            let text = "`keyless` is not for GraphQL: queries get old responses, and the payment of \
                        a second basket gets the confirmation of the first; take the key from a \
                        variable, as in docs/use-cases/calls-to-providers.md";
            about_path(
                warnings,
                Name::KeylessGraphql,
                (index, route.matching.path_field(), at),
                text,
            );
        }
        if !base.is_empty() && PathPattern::prefix(base).covers(path) {
            let text = "the gateway adds the base path of the upstream, so the API would get it \
                            twice; leave it out here, or in `endpoints`";
            about_path(
                warnings,
                Name::BasePathTwice,
                (index, route.matching.path_field(), at),
                text,
            );
        }
        let mut refuse = |name, text: &str| {
            let own = || path_subject(route, path);
            let subject = others.paths.entry((route.upstream, path.text())).or_insert_with(own);
            let item = ["routes", index, "match", route.matching.path_field(), &at.to_string()];
            warnings.refuse_subject(name, subject, item_or_field(warnings, &item), text);
        };
        // The address of a webhook often has a random part that never changes.
        if rules.is_some_and(|it| it.webhook().is_none())
            && let Some(text) = path_id::warning(path)
        {
            refuse(Name::PathId, &text);
        }
        if path_pattern::is_pattern(&path.filled("1")) {
            let text =
                if path.is_prefix() { path_pattern::ADVICE } else { path_pattern::IN_TEMPLATE };
            refuse(Name::PathPattern, text);
        }
    }
    let section = &["routes", index, "idempotency"];
    if let Some(rules) = rules {
        let upstream = Some(config.upstream_of(route).facts());
        RouteWarnings { all: warnings, section }.weaknesses(rules, upstream, config.log.keys);
    }
    if let Some(rules) = &route.idempotency {
        RouteWarnings { all: warnings, section }.storage(rules, config.key_secret.is_some());
        namespace(warnings, others.namespaces.entry(&rules.namespace).or_default(), index, rules);
    }
}

fn unreachable(warnings: &mut Warnings<'_>, matches: &MatchIndex, number: usize) {
    let (index, matching) = (&*number.to_string(), matches.at(number));
    let earlier = |routes: Vec<usize>| routes.first().copied().filter(|first| *first < number);
    if let Some(first) = earlier(matches.covering(matching)) {
        let text = format!(
            "this route never matches, because `routes[{first}]` takes all its requests; put \
                 this one before it"
        );
        return warnings.warn(Name::RouteUnreachable, &["routes", index, "match"], &text);
    }
    for (at, path) in matching.paths.iter().enumerate() {
        if let Some(first) = earlier(matches.covering_path(matching, path)) {
            let text = format!(
                "this path never matches, because `routes[{first}]` takes all its requests; \
                     move it before that route, or leave it out"
            );
            about_path(warnings, Name::RouteUnreachable, (index, matching.path_field(), at), &text);
        }
    }
}

/// Warns about a route's only path, or about an item of its list.
fn about_path(
    warnings: &mut Warnings<'_>,
    name: Name,
    (index, field, at): (&str, &str, usize),
    text: &str,
) {
    let item = ["routes", index, "match", field, &at.to_string()];
    warnings.warn(name, item_or_field(warnings, &item), text);
}

/// A route with one path needs no list.
fn item_or_field<'p>(warnings: &Warnings<'_>, item: &'p [&'p str; 5]) -> &'p [&'p str] {
    if warnings.has(item) { item } else { &item[..4] }
}

/// Names a path by its route. A line of `allow` has only one slash, and the path may come from the environment.
/// In a list, a short digest follows the path to another place.
fn path_subject(route: &Route, path: &PathPattern) -> String {
    match route.matching.paths.len() {
        1 => route.name.clone(),
        _ => format!("{}:{}", route.name, hex::encode(&Sha256::digest(path.text())[..3])),
    }
}

fn namespace<'a>(
    warnings: &mut Warnings<'_>,
    earlier: &mut Sharers<'a>,
    index: &str,
    rules: &'a Protection,
) {
    let path = ["routes", index, "idempotency", "namespace"];
    let differs = |other: &Protection| {
        other.header != rules.header
            || other.key_from != rules.key_from
            || other.scope != rules.scope
    };
    let sharer = earlier.iter().find(|(_, other)| differs(other)).map(|(at, _)| at.clone());
    if earlier.len() < 2 && earlier.iter().all(|(_, other)| differs(other)) {
        earlier.push((index.to_owned(), rules));
    }
    if let Some(sharer) = sharer {
        let text = format!(
            "`routes[{sharer}]` has this namespace with another `header` or `scope`, so one \
                 operation can have two keys; write another namespace"
        );
        warnings.warn(Name::NamespaceShared, &path, &text);
    }
}
