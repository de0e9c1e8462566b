//! Reads how a route treats keyed requests.

use std::{sync::Arc, time::Duration};

use http::{Method, StatusCode};

use super::{
    fingerprint,
    headers::{read_dropped, read_for_keys, read_own},
    key, policy, probe, receipts, references,
    responses::{read_echoed, read_rules},
    scope, verifiers, webhook,
};
use crate::{
    config::model::{Model, UpstreamModel},
    gateway::{
        ErrorFormat, Guarantee, Matcher, NamedVerifier,
        idempotency::{OpensGate, Protection},
    },
    settings::Value,
};

/// What the rules of a route take from the route itself.
pub(super) struct RouteParts<'a> {
    /// The default namespace.
    pub(super) name: &'a str,
    /// `None` if it has errors.
    pub(super) matching: Option<&'a Matcher>,
    pub(super) errors: ErrorFormat,
    /// `None` if it has errors.
    pub(super) upstream: Option<&'a UpstreamModel>,
    /// `None` if one has errors.
    pub(super) verifiers: Option<&'a [NamedVerifier]>,
    /// That of the ledger.
    pub(super) longest_lease: Duration,
}

pub(super) fn read(rules: &Value<'_>, route: &RouteParts<'_>) -> Option<Protection> {
    let header = rules.get("header").and_then(|header| read_for_keys(&header));
    let scope = webhook::caller(rules).or_else(|| scope::read(rules, header.as_ref()));
    let verifier = verifiers::of_route(rules, route.verifiers, scope.as_ref());
    let sender = verifier.iter().flatten().find(|it| it.webhook().is_some());
    let scope = scope.map(|it| if let Some(by) = sender { it.verified_by(by.name()) } else { it });
    let namespace = match rules.get("namespace") {
        Some(namespace) => namespace.name(),
        None => Some(route.name.to_owned()),
    };
    let (key, key_from) = (key::read(rules), key::read_place(rules));
    let fingerprint = rules
        .get("fingerprint")
        .and_then(|fingerprint| fingerprint::read(&fingerprint, header.as_ref()));
    let wait = rules.get("in_progress").and_then(|policy| {
        if policy.is_section() {
            return policy.duration("wait").map(Some);
        }
        (policy.text()? == "reject").then_some(None)
    });
    let policy = policy::read(rules, sender.is_some(), route.upstream);
    let replay_header = rules.get("replay_header").and_then(|header| read_own(&header));
    if let (Some(header), Some(replay), Some(field)) =
        (&header, &replay_header, rules.get("replay_header"))
        && header == replay
    {
        field.error("is the header of the key", "name another one");
    }
    let drop_headers = match rules.get("drop_headers") {
        Some(headers) => headers.each(read_dropped),
        None => Some(Vec::new()),
    };
    let verified_by = verifier.as_ref().map(Option::as_ref);
    receipts::check(rules, sender.is_some());
    let references = references::read(rules, scope.as_ref(), verified_by);
    let probe_options = probe::read_options(
        rules,
        references.as_ref().and_then(Option::as_deref),
        route.matching,
        route.upstream,
        route.longest_lease,
    );
    let probe = match rules.get("probe") {
        Some(probe) => {
            probe::read(&probe, rules, route.matching, route.upstream, scope.as_ref()).map(Some)
        }
        None => Some(None),
    };
    let (response_rules, echo_headers) = (read_rules(rules), read_echoed(rules));
    let reused_status = rules.get("reused_status").and_then(|it| read_reused_status(&it));
    let mut recipe = fingerprint?;
    let matching = route.matching?;
    // A route for one host has one authority, which clients may write with or without a port.
    recipe.authority &= matching.host.is_none();
    Some(Protection {
        route: route.name.into(),
        header: header?,
        key_from: key_from?,
        required: rules.flag("required")?,
        scope: scope?,
        verifier: verifier?,
        namespace: namespace?.into(),
        methods: matching.methods.clone().unwrap_or_else(|| vec![Method::POST, Method::PATCH]),
        key: key?,
        recipe: Arc::new(recipe),
        policy: Arc::new(policy?),
        wait: wait?,
        max_request_body: rules.size("max_request_body")?,
        max_stored_body: rules.size("max_stored_body")?,
        // A probe needs the key to ask about it.
        store_key: rules.flag("store_key")? || rules.get("probe").is_some(),
        probe: probe?,
        probe_options: probe_options?,
        expect_continue: guarantee(rules, route.name, "expect_continue"),
        receipts: guarantee(rules, route.name, "receipts"),
        references: references?,
        forward_key: rules.word("forward_key", &[("pass", true), ("strip", false)])?,
        replay_header: replay_header?,
        drop_headers: drop_headers?,
        echo_headers: echo_headers?,
        response_rules: response_rules?,
        errors: route.errors,
        reused_status,
        opens_gate: OpensGate::Service,
        previous: None,
        basis: None,
    })
}

/// Others would tell clients to renew their credentials, or that the payment has failed.
fn read_reused_status(status: &Value<'_>) -> Option<StatusCode> {
    match status.text()? {
        known @ ("400" | "409" | "422") => known.parse().ok(),
        _ => status.is_not("has another meaning", "write 400, 409 or 422"),
    }
}

fn guarantee(rules: &Value<'_>, route: &str, setting: &'static str) -> Option<Guarantee> {
    rules.flag(setting)?.then(|| Guarantee::new(route, setting))
}

/// Refuses scopes that need certificates if no client has one.
pub(super) fn certificates_for_scopes(file: &Value<'_>, config: &Model) {
    if config.listen.tls.as_ref().is_some_and(|tls| tls.files.ca.is_some()) {
        return;
    }
    let fields = file.get("routes").map(|routes| routes.items()).unwrap_or_default();
    for (route, field) in config.routes.iter().zip(fields) {
        let Some(rules) = &route.idempotency else { continue };
        let previous = rules.previous.as_ref().map(|it| ("previous_scope", &it.scope));
        let mut scopes = [("scope", &rules.scope)].into_iter().chain(previous);
        let needing = scopes.find(|(_, scope)| scope.certificate_names().next().is_some());
        if let Some(scope) = needing.and_then(|(name, _)| field.get("idempotency")?.get(name)) {
            scope.error(
                "needs certificates of clients, but `listen.tls.client_ca` is missing",
                "write the authorities that sign them there",
            );
        }
    }
}
