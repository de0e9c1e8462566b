//! Explains what the gateway would do with one request, for `check --request`.

use std::str::FromStr;

use http::{Method, Uri};
use serde_json::Value;

use crate::config::Setup;

/// A method, and a path or a URL.
#[derive(Clone, Debug)]
pub(super) struct RequestLine {
    method: Method,
    target: Uri,
}

// === impl RequestLine ===

impl FromStr for RequestLine {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let read = || {
            let (method, target) = text.trim().split_once(' ')?;
            let target =
                target.trim().parse().ok().filter(|it: &Uri| it.path().starts_with('/'))?;
            Some(Self { method: method.to_ascii_uppercase().parse().ok()?, target })
        };
        read().ok_or("write a method and a path or URL, like 'POST /v2/payments/p1/refund'")
    }
}

impl RequestLine {
    /// The route with the sources of key and caller, or why the gateway refuses the request.
    pub(super) fn explain(&self, setup: &Setup) -> Result<String, String> {
        let host = self.target.host().unwrap_or_default();
        let note = if host.is_empty() && setup.routes.iter().any(|it| it.matching.host.is_some()) {
            row("note", "routes with a `host` were skipped; write a URL to try them")
        } else {
            String::new()
        };
        let found = setup.finder().find(&self.method, host, self.target.path());
        let index = found.map_err(|refusal| row("refused", &refusal) + &note)?;
        let route = &setup.routes[index];
        let mut text = row("route", &route.name) + &row("upstream", &setup.upstream_of(route).name);
        text += &match route.idempotency.as_ref().or(route.watched.as_ref()) {
            None => row("protected", "no, the route has no `idempotency`"),
            Some(rules) if !rules.methods.contains(&self.method) => {
                row("protected", &format!("no, `match.methods` doesn't name {}", self.method))
            }
            Some(_) => protection(&setup.effective()["routes"][index]["idempotency"]),
        };
        Ok(text + &note)
    }
}

fn protection(rules: &Value) -> String {
    let protected = if rules["mode"] == "watch" {
        "no, only watched"
    } else if rules["mode"] == "bypass" {
        "no, bypassed"
    } else if rules["mode"] == "retire" {
        "only if its key is already stored"
    } else if rules["required"] == false {
        "yes, if it has a key"
    } else {
        "yes"
    };
    let (header, from) = (words(&rules["header"]), words(&rules["key"]["from"]));
    let key = if from.is_empty() { from } else { format!("{from}, or ") } + "header " + &header;
    let caller = match &rules["scope"] {
        scope if scope == "none" => "none, all callers share their keys".to_owned(),
        scope => words(scope),
    };
    row("protected", protected)
        + &row("key", &key)
        + &row("caller", &caller)
        + &rules["verifier"].as_str().map(|name| row("verifier", name)).unwrap_or_default()
        + &row("namespace", &words(&rules["namespace"]))
}

fn words(value: &Value) -> String {
    match value.as_array() {
        Some(items) => items.iter().map(words).collect::<Vec<_>>().join(" and "),
        None => value.as_str().unwrap_or_default().to_owned(),
    }
}

fn row(name: &str, value: &str) -> String {
    format!("{name:<11}{value}\n")
}
