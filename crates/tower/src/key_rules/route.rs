//! The parts of one route that decide which key a request has.

use std::time::Duration;

use http::Method;
use oncegate_core::domain::CallerRule;
use oncegate_ledger::{Conflict, ConflictKind};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::paths::Paths;
use crate::{idempotency::RouteVerifier, routing::Matcher, webhook::Scheme};

// No part of a scope begins like these.
const VERIFIER: &str = "verifier:";
const ISSUER: &str = "issuer:";

/// Such a webhook has other keys than one with a signature. No verifier has this name.
const UNVERIFIED: &str = "verifier:(unverified)";

const ISSUER_CHANGED: &str = "has another `issuer`, whose callers could get the stored \
    responses (a new issuer needs a verifier with a new name)";

/// The parts of a route.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct RouteRules {
    pub(super) name: String,
    pub(super) host: Option<Box<str>>,
    #[serde(flatten)]
    pub(super) paths: Paths,
    pub(super) methods: Option<Vec<String>>,
    /// `None` if the route protects nothing.
    pub(super) keys: Option<Keys>,
    /// Whether it has `mode: watch`.
    #[serde(default)]
    pub(super) watches: bool,
    #[serde(skip)]
    pub(super) standing: Standing,
}

/// What the `mode` in this gateway's file adds to the stored fields.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Standing {
    #[default]
    AsStored,
    /// With the longest retention of responses in its namespace.
    Retired {
        completed: Duration,
    },
    Bypassed,
}

/// The parts of a route's `idempotency`, as in the file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
// The traits, in `keyless.rs`, call the derived functions.
#[serde(remote = "Self")]
pub(super) struct Keys {
    /// The methods of protected requests.
    pub(super) methods: Vec<String>,
    pub(super) header: String,
    /// Where else requests have the key. The stored form is always one text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) key_from: Option<String>,
    #[serde(skip)]
    pub(super) keyless: Option<String>,
    /// Whether it has `forward_key: replace`.
    #[serde(skip)]
    pub(super) replaced: bool,
    /// Whether this gateway's file has `keyless: none`.
    #[serde(skip)]
    pub(super) ends_keyless: bool,
    pub(super) scope: Value,
    pub(super) scope_missing: Value,
    pub(super) namespace: String,
    /// How long keys are stored at most. `None` if some wait for an operator's decision.
    #[serde(default = "default_retention")]
    pub(super) kept: Option<Duration>,
}

/// For rules that were stored before they said how long keys are kept.
#[expect(clippy::unnecessary_wraps, reason = "serde needs the type of the field")]
fn default_retention() -> Option<Duration> {
    Some(Duration::from_hours(8 * 24))
}

/// A scope as it is stored. Verifier and issuer are among its parts, and have no fields of their own.
pub(super) fn scope_of(rule: &CallerRule, verifier: Option<&RouteVerifier>) -> Value {
    if rule.is_none() {
        return "none".into();
    }
    let mut parts = rule.names();
    if let Some(name) = rule.verifier() {
        let at = if rule.claims().next().is_some() { parts.len() } else { 0 };
        parts.insert(at, format!("{VERIFIER}{name}"));
        let webhook = verifier.and_then(RouteVerifier::webhook);
        let unverified = webhook.filter(|webhook| webhook.scheme == Scheme::Unverified);
        parts.extend(unverified.map(|_| UNVERIFIED.into()));
        parts.extend(verifier.and_then(RouteVerifier::issuer).map(|url| format!("{ISSUER}{url}")));
    }
    parts.into()
}

/// Whether two stored scopes differ in more than the parts with these prefixes.
fn differ_beside(prefixes: &[&str], one: &Value, other: &Value) -> bool {
    let (Some(one), Some(other)) = (one.as_array(), other.as_array()) else { return one != other };
    let counts = |part: &&Value| {
        !prefixes.iter().any(|prefix| part.as_str().is_some_and(|text| text.starts_with(prefix)))
    };
    one.iter().filter(counts).ne(other.iter().filter(counts))
}

pub(super) fn names(methods: &[Method]) -> Vec<String> {
    methods.iter().map(ToString::to_string).collect()
}

/// Names that are no method match nothing.
pub(super) fn methods(names: &[String]) -> Vec<Method> {
    names.iter().filter_map(|name| name.parse().ok()).collect()
}

// === impl RouteRules ===

impl RouteRules {
    pub(super) fn matching(&self) -> Matcher {
        Matcher {
            host: self.host.clone(),
            paths: self.paths.0.clone(),
            methods: self.methods.as_deref().map(methods),
        }
    }

    /// The requests that get its `keys`.
    pub(super) fn keyed(&self, keys: &Keys) -> Matcher {
        Matcher { methods: Some(methods(&keys.methods)), ..self.matching() }
    }

    pub(super) fn is_retired(&self) -> bool {
        matches!(self.standing, Standing::Retired { .. })
            || self.keys.as_ref().is_some_and(|keys| keys.kept == Some(Duration::ZERO))
    }

    /// `None` if it creates no keys.
    pub(super) fn new_keys(&self) -> Option<&Keys> {
        self.keys.as_ref().filter(|_| !self.is_retired())
    }

    pub(super) fn shares_namespace(&self, other: &Self) -> bool {
        let both = self.keys.as_ref().zip(other.keys.as_ref());
        both.is_some_and(|(own, other)| own.namespace == other.namespace)
    }

    /// Whether `other` protects the same requests, or more paths, and gives them the same keys.
    pub(super) fn gives_the_keys_of(&self, other: &Self) -> bool {
        let (Some(own), Some(others)) = (&self.keys, &other.keys) else { return false };
        let same_requests = self.host == other.host
            && self.methods == other.methods
            && self.paths.are_among(&other.paths)
            && own.methods == others.methods;
        same_requests && own.changes(other).is_empty()
    }
}

// === impl Keys ===

impl Keys {
    fn has(&self, method: &Method) -> bool {
        self.methods.iter().any(|name| name == method.as_str())
    }

    /// Only a webhook's scope begins with its verifier.
    pub(super) fn is_webhook(&self) -> bool {
        self.scope[0].as_str().is_some_and(|part| part.starts_with(VERIFIER))
    }

    /// Whether these keys are stored as long as the `others`, or longer.
    pub(super) fn are_kept_as_long_as(&self, others: &Self) -> bool {
        self.kept.is_none_or(|own| others.kept.is_some_and(|others| own >= others))
    }

    /// The methods of these keys that `now` matches and does not protect.
    pub(super) fn methods_lost_at(&self, now: &RouteRules) -> Vec<Method> {
        let (mut lost, matching) = (methods(&self.methods), now.matching());
        lost.retain(|name| matching.has_method(name) && !now.keys.iter().any(|new| new.has(name)));
        lost
    }

    /// What `now` changes for requests with these keys that it takes.
    pub(super) fn changes_for_requests(&self, now: &RouteRules) -> Vec<Conflict> {
        let mut changes = self.changes(now);
        if changes.is_empty() && !self.methods_lost_at(now).is_empty() {
            changes.push(Conflict::other("has other `methods`"));
        }
        changes
    }

    /// What `now` changes about these keys.
    pub(super) fn changes(&self, now: &RouteRules) -> Vec<Conflict> {
        let Some(now) = &now.keys else {
            let lost =
                if now.watches { "has `mode: watch`" } else { "no longer has `idempotency`" };
            return vec![Conflict::new(ConflictKind::LostProtection, lost)];
        };
        let other_parts = differ_beside(&[VERIFIER, ISSUER], &self.scope, &now.scope);
        let other_ids = differ_beside(&[ISSUER], &self.scope, &now.scope);
        // Before, a request without the header had no key. But a webhook then ignores its header.
        let other_source =
            (self.key_from.is_some() || now.is_webhook()) && self.key_from != now.key_from;
        let other = ConflictKind::Other;
        let fields = [
            (other, "has another `header`", self.header_name() != now.header_name()),
            (other, "has another `key.from`", other_source),
            (ConflictKind::Scope, "has another `scope`", other_parts),
            (other, "has another `verifier`", other_ids && !other_parts),
            (other, "has another `namespace`", self.namespace != now.namespace),
            (other, "has another `scope_missing`", self.scope_missing != now.scope_missing),
            (ConflictKind::Issuer, ISSUER_CHANGED, !other_ids && self.scope != now.scope),
        ];
        let changed = fields.into_iter().filter(|(.., changed)| *changed);
        changed
            .map(|(kind, change, _)| Conflict::new(kind, change))
            .chain(self.client_key_change(now).map(Conflict::other))
            .chain(self.keyless_change(now).map(Conflict::other))
            .collect()
    }
}
