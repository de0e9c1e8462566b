//! Explains what the gateway would do with one request, for `check --request`.

use std::{str::FromStr, time::Duration};

use http::{Method, Uri};
use oncegate_core::{
    domain::{CallerRule, Identity},
    settings::Measure,
};
use oncegate_tower::idempotency::{
    Mode, OnLapse, Probing, Protection, Recovery, Resend, identify::KeyKind,
};

use crate::config::Setup;

/// Continues the value of a row.
const NEXT_LINE: &str = "\n           ";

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
            let (method, target) = text.trim().split_once(' ').filter(|(it, _)| *it != "curl")?;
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
            Some(rules) => {
                let text = protection(rules, route.watched.is_some()) + &row("kind", &kind(rules));
                if route.idempotency.is_none() || rules.mode == Mode::Bypass {
                    text
                } else {
                    text + &row("recovery", &recovery(rules).join(NEXT_LINE))
                }
            }
        };
        Ok(text + &note)
    }
}

fn protection(rules: &Protection, is_watched: bool) -> String {
    let protected = match rules.mode {
        _ if is_watched => "no, only watched",
        Mode::Bypass => "no, bypassed",
        Mode::Retire => "only if its key is already stored",
        Mode::Protect if rules.required => "yes",
        Mode::Protect => "yes, if it has a key",
    };
    let header = &rules.header;
    let ignores_header =
        rules.webhook().is_some() || rules.order.ignores_client_key && rules.required;
    let key = match rules.key_from.as_ref().map(|from| from.names().join(" and ")) {
        None => format!("header {header}"),
        Some(from) if ignores_header => from,
        Some(from) => format!("{from}, or header {header}"),
    };
    let caller = match (rules.scope.parts(), rules.webhook()) {
        ([], Some(_)) => "the sender that the verifier checks".to_owned(),
        ([], None) => "none, all callers share their keys".to_owned(),
        _ => parts_of(&rules.scope),
    };
    row("protected", protected)
        + &row("key", &key)
        + &row("caller", &caller)
        + &rules.verifier.as_ref().map_or_default(|verifier| row("verifier", verifier.name()))
        + &row("namespace", &rules.namespace)
}

fn parts_of(scope: &CallerRule) -> String {
    let alternatives: Vec<_> = scope.alternatives().map(Identity::as_str).collect();
    let others = scope.parts().iter().filter(|part| !part.is_alternative());
    let mut parts: Vec<_> = others.map(ToString::to_string).collect();
    if !alternatives.is_empty() {
        parts.push(format!("either {}", alternatives.join(" or ")));
    }
    parts.join(" and ")
}

fn kind(rules: &Protection) -> String {
    let usual = match KeyKind::of_route(rules) {
        KeyKind::Client => "the client's key",
        KeyKind::Order => "an order",
        KeyKind::Event => "an event",
        KeyKind::Content => "the whole request",
    };
    let falls_back = rules.order.ignores_client_key && !rules.required;
    let own = falls_back.then_some("the client's key");
    let kinds =
        [Some(usual), own, rules.keyless.as_ref().map(|_| "the whole request, by `keyless`")];
    kinds.into_iter().flatten().collect::<Vec<_>>().join(", or else ")
}

/// What follows a lost response or a lapsed lease, one sentence for each setting.
fn recovery(rules: &Protection) -> Vec<String> {
    let recovery = Recovery::of(rules);
    let time =
        |time: Duration| Measure::Duration.show(time.as_millis().try_into().unwrap_or(u64::MAX));
    let retry = match &recovery.resend {
        Resend::Never if recovery.has_probe() => "is refused until the outcome is known".to_owned(),
        Resend::Never => "is refused until an operator decides".to_owned(),
        Resend::Blindly(attempts) => format!("runs again, up to {attempts} attempts in all"),
        Resend::WithKey(_) => "is sent with the same key, within the limits of `retry`".to_owned(),
        Resend::WithReceipt { .. } => {
            "is sent with the same receipt, within the limits of `receipts`".to_owned()
        }
    };
    let mut lines = Vec::new();
    if rules.mode == Mode::Retire {
        lines.push("none for a new key; the rest is about keys that are already stored".to_owned());
    }
    lines.push(format!("after a lost response, a retry {retry}"));
    if recovery.has_probe() {
        lines.push("the probe asks the API how a request with a key has ended".to_owned());
    }
    if let Probing::Frees(_, release) = &recovery.probe {
        lines.push(format!(
            "it frees the key if the API has no such payment after {}",
            time(release.after)
        ));
    }
    let keyless = rules.keyless.as_ref().map(|keyless| ("request without a key", &keyless.policy));
    for (what, policy) in [("key", &rules.policy)].into_iter().chain(keyless) {
        let expiry = |kept| {
            format!("an undecided {what} expires after {}, and can then run again", time(kept))
        };
        lines.extend(policy.retention.unknown.map(expiry));
    }
    if recovery.expect_continue.is_some() {
        lines.push(
            "if the API refuses a request before it gets the body, the key is free".to_owned(),
        );
    }
    let lapse = match recovery.on_lapse {
        OnLapse::Abort => "the call is aborted with 503",
        OnLapse::Pause(_) => "the call goes on until the session is lost",
        OnLapse::Settle(_) => "the client gets 503, and the call goes on",
    };
    lines.push(format!("if the gateway loses contact with its ledger, {lapse}"));
    lines
}

fn row(name: &str, value: &str) -> String {
    format!("{name:<11}{value}\n")
}
