//! Reads routes and their conditions.

use std::{collections::HashMap, time::Duration};

use oncegate_core::settings::{Value, meant, one_of};
use oncegate_tower::{
    idempotency::{
        RouteVerifier,
        section::{
            RouteParts, protection,
            route::{has_error_pages, read_method},
        },
    },
    routing::Matcher,
};

use super::{cors, paths, upstreams::read_host};
use crate::config::model::{Route, Upstream};

/// The most routes that protect requests. The size of the file limits the others.
const MAX_PROTECTED: usize = 5000;

/// `names` are those of all upstreams in the order of the file, and `upstreams` their settings,
/// unless one of them has errors.
pub(super) fn read(
    routes: &Value<'_>,
    names: &[&str],
    upstreams: Option<&[Upstream]>,
    verifiers: Option<&[RouteVerifier]>,
    longest_lease: Duration,
) -> Option<Vec<Route>> {
    let items = routes.items();
    let is_protected = |route: &&Value<'_>| route.get("idempotency").is_some() && !watches(route);
    let protected = items.iter().filter(is_protected).count();
    if protected > MAX_PROTECTED {
        let wrong = format!("has {protected} protected routes, and the limit is {MAX_PROTECTED}");
        routes.error(&wrong, "join routes under a common `path_prefix`, or split the gateway");
        return None;
    }
    unique_names(&items);
    let read: Vec<_> = items
        .iter()
        .map(|route| read_route(route, names, upstreams, verifiers, longest_lease))
        .collect();
    // A value that is not a list was already reported.
    if routes.is_list() { read.into_iter().collect() } else { None }
}

fn watches(route: &Value<'_>) -> bool {
    route.get("idempotency").and_then(|rules| rules.get("mode")?.text()) == Some("watch")
}

fn unique_names(routes: &[Value<'_>]) {
    let mut seen: HashMap<&str, usize> = HashMap::new();
    for name in routes.iter().filter_map(|route| route.get("name")) {
        let Some(text) = name.text() else { continue };
        match seen.get(text) {
            Some(line) => name.error(
                &format!("{} is already the name of the route in line {line}", name.shown()),
                "write another name",
            ),
            None => drop(seen.insert(text, name.span.start.line)),
        }
    }
}

fn read_route(
    route: &Value<'_>,
    names: &[&str],
    upstreams: Option<&[Upstream]>,
    verifiers: Option<&[RouteVerifier]>,
    longest_lease: Duration,
) -> Option<Route> {
    let name = route.get("name").and_then(|name| name.name());
    let matching = route.get("match").and_then(|matching| read_match(&matching));
    let upstream = route.get("upstream").and_then(|name| read_upstream(&name, names));
    let errors = route.choice("errors");
    let cors = cors::read(route);
    // Also finds the errors of a route without a valid name.
    let parts = RouteParts {
        verifiers,
        longest_lease,
        name: name.as_deref().unwrap_or_default(),
        matching: matching.as_ref(),
        errors: errors.unwrap_or_default(),
        upstream: upstream.and_then(|upstream| upstreams?.get(upstream)).map(Upstream::facts),
    };
    let idempotency = route.optional("idempotency", |rules| protection::read(rules, &parts));
    let (idempotency, watched) =
        if watches(route) { (None, idempotency?) } else { (idempotency?, None) };
    Some(Route {
        name: name?,
        matching: matching?,
        upstream: upstream?,
        errors: errors.unwrap_or_default(),
        has_error_pages: has_error_pages(route),
        cors,
        idempotency,
        watched,
        allows_unprotected: route.get("unprotected").is_some(),
    })
}

fn read_upstream(name: &Value<'_>, upstreams: &[&str]) -> Option<usize> {
    let text = name.text()?;
    let found = upstreams.iter().position(|upstream| *upstream == text);
    if found.is_none() && !upstreams.is_empty() {
        let right = match meant(text, upstreams) {
            Some(meant) => format!("did you mean `{meant}`?"),
            None => format!("the upstreams are {}", one_of(upstreams, "and")),
        };
        return name.is_not("is not an upstream", &right);
    }
    found
}

fn read_match(matching: &Value<'_>) -> Option<Matcher> {
    let host = match matching.get("host") {
        Some(host) => read_host_match(&host).map(Some),
        None => Some(None),
    };
    let paths = paths::read(matching);
    let methods = match matching.get("methods") {
        Some(methods) => methods.each(read_method).map(Some),
        None => Some(None),
    };
    Some(Matcher { host: host?.map(Into::into), paths: paths?, methods: methods? })
}

fn read_host_match(value: &Value<'_>) -> Option<String> {
    let text = value.text()?;
    if text.contains("://") || text.contains('/') {
        return value.is_not("is a URL", "write the host name only, like `api.example.com`");
    }
    if text.contains('*') {
        return value.is_not("has a wildcard", "write one host name, or leave it out to match all");
    }
    match read_host(text) {
        Some(host) if text.starts_with('[') => Some(format!("[{host}]")),
        Some(host) => Some(host),
        None if text.contains(':') => {
            value.is_not("has a port", "write the host name without a port")
        }
        None => value.is_not("is not a host name", "write one like `api.example.com`"),
    }
}
