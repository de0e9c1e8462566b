//! Says what helps against an obstacle. No cure may take protection from a payment.

use std::collections::HashSet;

use oncegate_tower::{
    counts::{Objection, Observations, Place},
    idempotency::Protection,
    routing::pattern::PathPattern,
};

use crate::{
    admin::types::ByRoute,
    config::{Config, Finder, Route},
};

/// A name can have 128 bytes. This leaves room for a segment and a number.
const MAX_STEM: usize = 100;

/// Writes unprotected routes for one file.
pub(super) struct Cures<'a> {
    config: &'a Config,
    finder: &'a Finder<'a>,
    seen: &'a ByRoute<Observations>,
    /// Those of the file's routes, and of the routes that were offered.
    names: HashSet<String>,
}

/// `bytes` is the largest body.
pub(super) fn advice(objection: Objection, rules: &Protection, bytes: u64) -> String {
    let scope = rules.scope.names().join("`, `");
    match objection {
        Objection::KeyMissing => match &rules.key_from {
            Some(from) => format!("Let the client send its key at {from}, or correct `key.from`."),
            None => format!(
                "Let the client send the header `{}`, or take the key from the request with `key.from`.",
                rules.header
            ),
        },
        Objection::KeyInvalid => format!(
            "Let the client send one key of at most {} bytes, or correct the route's `key`. `oncegate try` says what \
             is wrong with a request.",
            rules.key.max_length
        ),
        Objection::ScopeMissing if rules.scope.alternatives().next().is_some() => format!(
            "Let the client send exactly one of the parts with `either:`, and each required part (`{scope}`)."
        ),
        Objection::ScopeMissing => format!(
            "Let the client send what the `scope` names (`{scope}`). If it has another credential, write both with \
             `either:`."
        ),
        Objection::Unverified if rules.webhook().is_some() => {
            "Check the secret of the route's `verifier`, and the gateway's clock.".to_owned()
        }
        Objection::Unverified => "Check the route's `verifier` with `oncegate doctor`. If the client has an API key \
            in place of a token, write both into the `scope` with `either:`."
            .to_owned(),
        // Only the API's code shows whether the first request has paid, so this proposes no release.
        Objection::KeyReused if rules.has_order_keys() => {
            "Look the order up. If its first request had paid, this was a second payment, which protection should \
             stop. Otherwise the buyer would be blocked; see docs/use-cases/pay-each-order-once.md."
                .to_owned()
        }
        Objection::KeyReused => "Let the client take a new key for each new request. If a part may change in a retry, \
            name it in `fingerprint.ignore`. The log says which part differs."
            .to_owned(),
        Objection::TooLarge => format!("Raise `max_request_body` to at least {}KiB.", bytes.div_ceil(1024)),
        Objection::Spelling => "Let the client write the path as the route does, or add this spelling to the route's \
            `match`."
            .to_owned(),
        Objection::Ambiguous => "Let the client send its real method, and a path without `//`, `..`, `;` or escapes. \
            The log has the whole path."
            .to_owned(),
        Objection::SizeOrPath => {
            "Raise `max_request_body`, or correct the client's path. The log says which.".to_owned()
        }
    }
}

/// Whether the route names this path itself, in any case of its letters. A template names each path that it matches.
fn is_own(route: &Route, path: &str) -> bool {
    let names = |own: &PathPattern| {
        !own.is_prefix()
            || own.text().trim_end_matches('/').eq_ignore_ascii_case(path.trim_end_matches('/'))
    };
    route.matching.paths.iter().any(names)
}

/// Whether a path has no mask, means itself in YAML and in a template, and doesn't end like `charges.json`, which a
/// server can take for another path.
fn is_plain(path: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"/-_.".contains(&byte);
    let last = path.rsplit('/').next().unwrap_or_default();
    path.bytes().all(is_allowed) && !last.contains('.') && PathPattern::template(path).is_ok()
}

// === impl Cures ===

impl<'a> Cures<'a> {
    pub(super) fn new(
        config: &'a Config,
        finder: &'a Finder<'a>,
        seen: &'a ByRoute<Observations>,
    ) -> Self {
        let names = config.routes.iter().map(|route| route.name.clone()).collect();
        Self { config, finder, seen, names }
    }

    /// A route that takes only these requests from `route`. `None` if there is any sign that their path pays.
    pub(super) fn unprotected_route(&mut self, route: &Route, place: &Place) -> Option<String> {
        let Place { method, path, .. } = place;
        let host = route.matching.host.as_deref();
        // If the router refuses the path, a server could read it as a protected one.
        let taker = self.finder.find(&method.parse().ok()?, host.unwrap_or_default(), path).ok()?;
        let may_pay = self.config.routes[taker].name != route.name
            || is_own(route, path)
            || self.seen.values().any(|seen| seen.may_have_had_key(path));
        if may_pay || !is_plain(path) {
            return None;
        }
        let name = self.new_name(route, path);
        let host = host.map_or_default(|host| format!("host: \"{host}\", "));
        let upstream = &self.config.upstream_of(route).name;
        Some(format!(
            "  - name: {name}\n    match: {{ {host}path: {path}, methods: [{method}] }}\n    upstream: {upstream}"
        ))
    }

    /// Like `charges-search`.
    fn new_name(&mut self, route: &Route, path: &str) -> String {
        let stem = route.name.get(..MAX_STEM).unwrap_or(&route.name);
        let plain = format!("{stem}-{}", path.rsplit('/').next().unwrap_or_default());
        let mut name = plain.clone();
        for number in 2_u32.. {
            if self.names.insert(name.clone()) {
                break;
            }
            name = format!("{plain}-{number}");
        }
        name
    }
}
