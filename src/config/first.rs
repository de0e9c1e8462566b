//! Writes a first configuration file.

use std::path::Path;

use oncegate_core::settings::Environment;
use oncegate_tower::routing::pattern::PathPattern;

use super::{
    first_site::FirstSite, first_value::quoted, first_verifier::FirstVerifier, path_pattern,
    setup::Setup,
};

/// What a first configuration needs to know.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FirstConfig {
    /// The URL of the API.
    pub upstream: String,
    /// The path of the requests that must not run twice.
    pub path: String,
    /// The header that identifies the caller.
    pub caller: String,
}

// === impl FirstConfig ===

impl FirstConfig {
    /// The text of the file, with a ledger in the folder from which the gateway starts.
    pub fn text(&self) -> String {
        self.text_in(FirstSite::embedded(Path::new(".")), None)
    }

    /// The text of the file, for this `site`.
    pub(crate) fn text_in(&self, site: FirstSite<'_>, verifier: Option<&FirstVerifier>) -> String {
        let (head, name) = (site.head(&self.upstream, ""), self.route());
        let matching = self.matching();
        let (caller, usage, verifiers) = match verifier {
            Some(it) => (self.scope(), format!("{}\n      ", FirstVerifier::USE), it.text()),
            None => (quoted(&self.caller), String::new(), String::new()),
        };
        let others = if self.path.trim_end_matches('/').is_empty() { "" } else { OTHERS };
        format!(
            "{head}  \
  # {NEEDS_KEY}
  - name: {name}
    match: {{ {matching} }}
    upstream: api
    idempotency:
      {usage}scope: [{caller}] # each caller has keys of its own
      namespace: {name} # stays the same if you rename the route
      store_key: true # shows operators the key of a payment that needs a decision
{others}{verifiers}"
        )
    }

    /// The items of `scope`, if commas separate the parts of the caller.
    pub(super) fn scope(&self) -> String {
        self.caller.split(',').map(|part| quoted(part.trim())).collect::<Vec<_>>().join(", ")
    }

    /// What is wrong with the answers, and what to write.
    pub fn mistake(&self, environment: &dyn Environment) -> Option<String> {
        self.mistake_with(FirstSite::embedded(Path::new(".")), None, environment)
    }

    pub(crate) fn mistake_with(
        &self,
        site: FirstSite<'_>,
        verifier: Option<&FirstVerifier>,
        environment: &dyn Environment,
    ) -> Option<String> {
        match Setup::parse("", self.text_in(site, verifier).as_bytes(), environment)
            .and_then(Setup::strict)
        {
            Ok(loaded) => {
                let path = loaded.config.routes.first()?.matching.paths.first()?;
                let advice =
                    if path.is_prefix() { path_pattern::ADVICE } else { path_pattern::IN_TEMPLATE };
                path_pattern::is_pattern(&path.filled("1")).then(|| advice.to_owned())
            }
            Err(errors) => errors.first().map(|error| error.text().to_owned()),
        }
    }

    /// The field of `match`. A path without placeholders also takes everything below it.
    pub(super) fn matching(&self) -> String {
        let is_template = PathPattern::template(&self.path).is_ok_and(|it| it.has_placeholder());
        format!("{}: {}", if is_template { "path" } else { "path_prefix" }, quoted(&self.path))
    }

    /// The last fixed part of the path, if it can be the name of a route.
    fn route(&self) -> &str {
        let mut parts = self.path.trim_end_matches('/').rsplit('/');
        let last = parts.find(|part| !part.starts_with(['{', ':'])).unwrap_or_default();
        let is_name = last.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-');
        let is_free = !matches!(last, "" | "everything-else") && !last.starts_with('-');
        if is_name && is_free && last.len() <= 64 { last } else { "protected" }
    }
}

pub(super) const NEEDS_KEY: &str =
    "Each POST and PATCH needs an Idempotency-Key. A retry gets the answer of the first request.";

pub(super) const OTHERS: &str = "  \
  # All other requests are only forwarded.
  - name: everything-else
    match: { path_prefix: / }
    upstream: api
";

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::config::render_errors;

    const FOLDER: &str = "/srv/a, b #${C}";

    fn first([upstream, path, caller]: [&str; 3]) -> FirstConfig {
        FirstConfig { upstream: upstream.into(), path: path.into(), caller: caller.into() }
    }

    fn load(first: &FirstConfig) -> Setup {
        let text = first.text_in(FirstSite::embedded(Path::new(FOLDER)), None);
        let loaded = Setup::parse("x.yaml", text.as_bytes(), &BTreeMap::new());
        loaded.unwrap_or_else(|errors| panic!("{}\n{}", render_errors(&errors), first.text()))
    }

    #[test]
    fn a_first_configuration_protects_the_path_and_has_no_warnings() {
        for (path, name) in [
            ("/v1/charges", "charges"),
            ("/v1/charges/", "charges"),
            ("/", "protected"),
            ("/caf%C3%A9", "protected"),
            ("/a/everything-else", "protected"),
            ("/true", "true"),
            ("/2024", "2024"),
            ("/v1/payments/{id}/refund", "refund"),
            ("/v1/orders/:id", "orders"),
        ] {
            let Setup { config, warnings, .. } =
                load(&first(["https://api.example.com:8443", path, "X-Api-Key"]));
            assert!(warnings.is_empty(), "{path}: {warnings:?}");
            assert_eq!(config.routes[0].name, name, "{path}");
            assert!(format!("{:?}", config.ledger).contains(FOLDER));
            assert!(config.routes[0].idempotency.is_some());
            assert_eq!(config.routes.len(), if path == "/" { 1 } else { 2 });
        }
    }

    #[test]
    fn a_wrong_answer_is_explained_and_never_becomes_another_setting() {
        let good = ["http://127.0.0.1:9000", "/v1/charges", "X-Api-Key"];
        assert_eq!(first(good).mistake(&BTreeMap::new()), None);
        for (index, wrong) in [
            (0, "127.0.0.1:9000"),
            (0, "http://a\"], tls: {"),
            (0, ""),
            (1, "v1/charges"),
            (1, "/v1/*"),
            (1, "/v1/{id}/[kind]"),
            (1, "/a }\n    upstream: b"),
            (2, "X Api Key"),
            (2, "X-Api-Key, none"),
            (2, ""),
        ] {
            let mut answers = good;
            answers[index] = wrong;
            let mistake = first(answers).mistake(&BTreeMap::new());
            assert!(mistake.is_some_and(|text| text.contains("; ")), "{wrong}");
        }
    }
}
