//! Joins two features into a route, writes its file, and says what the manual promises for it.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::Write,
    time::Duration,
};

use super::features::{Duty, Feature, Naming};

#[derive(Clone, Debug)]
pub(super) struct Route {
    pub(super) features: [&'static Feature; 2],
    settings: BTreeMap<&'static str, &'static str>,
}

/// What identifies a payment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Key,
    Order,
    Event,
    /// With `keyless`.
    Content,
    /// Nothing does, and the route forwards the request anyway.
    Unprotected,
}

/// These two are the values in the rows.
pub(super) const WINDOW: Duration = Duration::from_secs(6);
pub(super) const RELEASE_AFTER: Duration = Duration::from_secs(8);

pub(super) const SESSION_TIMEOUT: Duration = Duration::from_secs(3);

/// Nothing listens at these addresses, and nothing connects to them.
const FILE: &str = r#"listen: { address: "127.0.0.1:8080" }
admin: { address: "127.0.0.1:9090" }
allow: [admin-without-token, keyless-bytes, keyless-scope, order-scope, scope-forgeable]
ledger: { kind: redis, timeout: 1s, redis: { hosts: ["127.0.0.1:1"], sessions: 1, session_timeout: 3s } }
key_secret: Qm7vXc2LpR9sKd4WnYt6HbZa8JfEu3Gi
upstreams: { api: { endpoints: ["http://127.0.0.1:2"], request_timeout: 4s } }
routes:
  - name: pay
    match: { path: ["/v1/{cart}/pay", "/v2/{cart}/pay"] }
    upstream: api
    idempotency:
"#;

/// Whether `name` is the setting `section`, or one below it.
pub(super) fn is_within(name: &str, section: &str) -> bool {
    name.strip_prefix(section).is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
}

// === impl Route ===

impl Route {
    /// `None` if the features are variants of one setting.
    pub(super) fn of(features: [&'static Feature; 2]) -> Option<Self> {
        let mut route = Self { features, settings: BTreeMap::new() };
        for (name, value) in features.iter().flat_map(|feature| feature.settings) {
            if !route.is(name, value) && !route.add(name, value) {
                return None;
            }
        }
        for (name, value) in features.iter().flat_map(|feature| feature.needs).copied().flatten() {
            route.add(name, value);
        }
        if !route.is_webhook() {
            route.add("scope", "[X-Account]");
        }
        if !route.has("scope") {
            route.settings.remove("probe.caller");
        }
        Some(route)
    }

    /// Returns whether the setting was free.
    fn add(&mut self, name: &'static str, value: &'static str) -> bool {
        let is_free = !self.has(name) && !self.settings.keys().any(|own| is_within(name, own));
        if is_free {
            self.settings.insert(name, value);
        }
        is_free
    }

    /// The route from which an operator reloads into this one.
    pub(super) fn earlier(&self) -> Self {
        let mut settings = self.settings.clone();
        if let Some(scope) = settings.remove("previous_scope") {
            settings.insert("scope", scope);
            // Neither goes with that scope.
            settings.remove("replay_cookies");
            settings.remove("verifier");
            if self.has("probe") {
                settings.insert("probe.caller", "/token");
            }
        }
        if settings.remove("previous_key").is_some() {
            settings.retain(|name, _| !is_within(name, "key"));
        }
        if matches!(self.mode(), "retire" | "bypass") {
            settings.remove("mode");
        }
        Self { features: self.features, settings }
    }

    pub(super) fn name(&self) -> String {
        self.features.map(|feature| feature.name).join(" + ")
    }

    pub(super) fn file(&self) -> String {
        let (mut text, mut sections) = (FILE.to_owned(), Vec::new());
        for (name, value) in &self.settings {
            let mut path: Vec<_> = name.split('.').collect();
            let field = path.pop().unwrap();
            let open = path.iter().zip(&sections).take_while(|(new, old)| new == old).count();
            for (depth, section) in path.iter().enumerate().skip(open) {
                writeln!(text, "      {}{section}:", "  ".repeat(depth)).unwrap();
            }
            writeln!(text, "      {}{field}: {value}", "  ".repeat(path.len())).unwrap();
            sections = path;
        }
        text.extend(self.features.map(|feature| feature.file));
        text
    }

    pub(super) fn has(&self, section: &str) -> bool {
        self.settings.keys().any(|name| is_within(name, section))
    }

    pub(super) fn is(&self, name: &str, value: &str) -> bool {
        self.settings.get(name) == Some(&value)
    }

    pub(super) fn asks(&self, duty: Duty) -> bool {
        self.features.iter().any(|feature| feature.api.contains(&duty))
    }

    pub(super) fn mode(&self) -> &'static str {
        self.settings.get("mode").unwrap_or(&"protect")
    }

    pub(super) fn key_header(&self) -> &'static str {
        self.settings.get("header").unwrap_or(&"Idempotency-Key")
    }

    pub(super) fn is_webhook(&self) -> bool {
        self.has("verifier")
    }

    pub(super) fn has_order_in_path(&self) -> bool {
        self.is("key.from", "path:cart")
    }

    /// Whether it sends the retry of an unknown key without a receipt.
    pub(super) fn retries(&self) -> bool {
        if self.has("unknown_outcome") {
            !self.is("unknown_outcome", "reject")
        } else {
            self.is_webhook()
        }
    }

    pub(super) fn clients(&self) -> BTreeSet<Naming> {
        let added = self.features.iter().flat_map(|feature| feature.clients).copied();
        let usual = (!self.has("key.from")).then_some(Naming::Header);
        // Each path has a cart.
        added
            .chain(usual)
            .filter(|naming| naming.has_order() || !self.has_order_in_path())
            .collect()
    }

    /// `None` if the route refuses this client.
    pub(super) fn kind(&self, naming: Naming) -> Option<Kind> {
        let has_from = self.has("key.from");
        let has_order = has_from && naming.has_order();
        let is_optional = self.is("required", "false");
        let has_key = naming.has_header() && (!has_from || is_optional && !self.is_webhook());
        if self.is_webhook() && (has_order || has_key) {
            Some(Kind::Event)
        } else if has_order && (self.is("key.client_key", "ignore") || self.has_order_in_path()) {
            Some(Kind::Order)
        } else if has_order || has_key {
            Some(Kind::Key)
        } else if self.has("keyless") {
            Some(Kind::Content)
        } else {
            is_optional.then_some(Kind::Unprotected)
        }
    }
}

impl PartialEq for Route {
    fn eq(&self, other: &Self) -> bool {
        self.settings == other.settings
    }
}

// === impl Naming ===

impl Naming {
    pub(super) fn has_order(self) -> bool {
        matches!(self, Self::Source | Self::Both | Self::NewKeys)
    }

    pub(super) fn has_header(self) -> bool {
        matches!(self, Self::Header | Self::Both | Self::NewKeys)
    }
}
