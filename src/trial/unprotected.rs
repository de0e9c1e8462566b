//! Explains why a request passes without protection, and names the nearest path that has some.

use oncegate_core::settings::Words;
use oncegate_tower::{
    idempotency::Mode,
    routing::{Target, pattern::PathPattern},
};

use super::{key, names::shown, routed::Routed};
use crate::config::{Config, Route};

/// The most characters of a path that are compared.
const MAX_COMPARED: usize = 200;

/// `None` if the request is protected.
pub(super) fn why(config: &Config, sent: &Routed<'_>) -> Option<String> {
    let route = sent.route?;
    let name = &route.name;
    let Some(rules) = sent.rules else {
        return Some(if route.idempotency.is_some() || route.watched.is_some() {
            let method = sent.request.method();
            let remedy = new_route(route, sent, &format!("name {method} in `match.methods`"));
            let remedy = remedy.as_deref().unwrap_or("Name it in `match.methods`.");
            format!("Route `{name}` doesn't protect {method}. {remedy}")
        } else {
            format!("Route `{name}` has no `idempotency`. {}", nearest(config, sent))
        });
    };
    if sent.enforced().is_none() {
        let (mode, effect) = match rules.mode {
            Mode::Protect => ("watch", "only counts duplicates"),
            Mode::Retire => (rules.mode.word(), "protects no new key"),
            Mode::Bypass => (rules.mode.word(), "protects nothing"),
        };
        return Some(format!(
            "Route `{name}` has `mode: {mode}`, which {effect}. Write `mode: protect`."
        ));
    }
    sent.key.is_none().then(|| {
        format!("The request has no key, and `required: false` lets it pass. {}", without_key(sent))
    })
}

/// The advice for a request that is near a route of orders. After the `change` to that route, a refund
/// would count as a duplicate of its order's payment.
fn new_route(route: &Route, sent: &Routed<'_>, change: &str) -> Option<String> {
    let rules = route.idempotency.as_ref().or(route.watched.as_ref())?;
    key::names_order(rules).then(|| {
        format!(
            "That route runs one request for each order, so it would refuse the refund of a paid order. \
             Give this request a new route, with its own `namespace` and key ({}). Only if it is \
             another way to make the same payment, {change}.",
            sent.order_command()
        )
    })
}

/// What protects a request in which the route finds no key.
pub(super) fn without_key(sent: &Routed<'_>) -> String {
    let (own, mut names) = (sent.key_header(), sent.request.headers().keys());
    let other = names.find(|name| {
        **name != own && (name.as_str().contains("idempoten") || *name == "paypal-request-id")
    });
    match other {
        _ if sent.rules.is_some_and(|it| it.has_order_keys() || it.webhook().is_some()) => {
            "Check that `key.from` or `header` names the place of the id.".to_owned()
        }
        Some(name) => format!("If {name} is the key, write `header: {name}`."),
        None => format!("If your clients send none, {}, or add `keyless`.", sent.order_recipe()),
    }
}

/// Names the protected path that is most like the request's, and what keeps the request from it.
pub(super) fn nearest(config: &Config, sent: &Routed<'_>) -> String {
    let target = Target::of(&sent.request);
    let cut = |path: &str| path.chars().take(MAX_COMPARED).collect::<String>();
    let has_host = |route: &Route| {
        route.matching.host.as_ref().is_none_or(|host| host.eq_ignore_ascii_case(target.host))
    };
    let distance = |&(route, path): &(&Route, &PathPattern)| {
        let edits = strsim::levenshtein(&cut(path.text()), &cut(&target.path));
        (!path.matches(&target.path), edits, !has_host(route))
    };
    let routes = config.routes.iter().filter(|it| it.idempotency.is_some() || it.watched.is_some());
    let paths = routes.flat_map(|route| route.matching.paths.iter().map(move |path| (route, path)));
    let Some((route, path)) = paths.min_by_key(distance) else {
        return "The file protects no path. `oncegate init --recipe NAME` prints a route to paste."
            .to_owned();
    };
    let remedy = match &route.matching.host {
        _ if !path.matches(&target.path) => {
            let add = format!("add its path to `match.{}`", route.matching.path_field());
            new_route(route, sent, &add)
                .unwrap_or_else(|| format!("If the request belongs there, {add}."))
        }
        Some(host) if !has_host(route) => {
            format!("Its `match.host` is {host}, but the request's `Host` is not.")
        }
        _ if !route.matching.has_method(target.method) => {
            let change = format!("{} to its `match.methods`", target.method);
            new_route(route, sent, &format!("add {change}"))
                .unwrap_or_else(|| format!("Add {change}."))
        }
        _ if sent.route.is_some() => "Move that route up, because the first match wins.".to_owned(),
        _ => String::new(),
    };
    let (path, name) = (shown(path.text()), &route.name);
    format!("The nearest protected path is `{path}`, of route `{name}`. {remedy}")
        .trim_end()
        .to_owned()
}
