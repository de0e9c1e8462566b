//! Shows what the reader has made of a setting, where its row can't tell: a default that depends on
//! other settings, or one spelling of several. Null leaves a setting out.

use std::time::Duration;

use http::HeaderName;
use oncegate_core::{
    domain::{Ignored, Recipe},
    settings::{Measure, Words},
    tls,
};
use oncegate_embedded::Durability;
use oncegate_ledger::Takeover;
use oncegate_tower::{
    common::LedgerKind,
    idempotency::{Protection, section::policy::MAX_ATTEMPTS},
};
use oncegate_zookeeper::Configured;
use serde_json::{Value, json};

use super::HIDDEN;
use crate::config::model::{Config, Listen, Route, Upstream};

pub(super) fn write(config: &Config, file: &mut Value) {
    file["allow"] = Value::Null;
    listen(&config.listen, &mut file["listen"]);
    file["admin"]["address"] = json!(config.admin.address.to_string());
    ledger(&config.ledger.kind, &mut file["ledger"]);
    let limits = &config.limits;
    file["limits"]["buffered_bodies_per_scope"] = size(limits.buffered_bodies_per_scope);
    file["limits"]["stored_bytes_per_scope"] = json!(limits.stored.per_scope.map(size));
    for it in &config.upstreams {
        upstream(it, &mut file["upstreams"][&*it.name]);
    }
    for (index, it) in config.routes.iter().enumerate() {
        route(it, &mut file["routes"][index]);
    }
    if config.drain_delay.is_zero() {
        file["drain_delay"] = json!("0s");
    }
    file["drain_timeout"] = duration(config.drain_timeout);
    if let Some(endpoint) = config.tracing.as_ref().and_then(|it| it.endpoint.as_ref()) {
        file["tracing"]["otlp_endpoint"] = json!(endpoint.to_string());
    }
    // The demo changes these after it has read its file.
    file["listen"]["max_connections"] = json!(config.listen.limits.max_connections);
    file["limits"]["max_in_flight"] = json!(limits.max_in_flight);
    file["log"]["level"] = json!(config.log.level.as_str().to_lowercase());
}

fn listen(listen: &Listen, section: &mut Value) {
    section["address"] = json!(listen.address.to_string());
    section["trusted_proxies"] = strings(&listen.trusted_proxies.networks);
    section["proxy_headers"] = strings(&listen.trusted_proxies.headers);
    if let Some(tls) = &listen.tls {
        identity(&tls.files, &mut section["tls"]);
        section["tls"]["min_version"] = json!(tls.rules.min_version.word());
        if tls.files.ca.is_some() {
            section["tls"]["client_certificate"] = json!(tls.rules.client_certificate.word());
        }
    }
}

/// A file can have the sections of both `embedded` and `zookeeper`, of which only one is in effect.
fn ledger(kind: &LedgerKind, section: &mut Value) {
    match kind {
        LedgerKind::Embedded(durability) => {
            section["zookeeper"] = Value::Null;
            if *durability == Durability::Memory {
                section["embedded"] = json!({ "durability": "memory" });
            }
        }
        LedgerKind::ZooKeeper(configured) => {
            section["kind"] = json!("zookeeper");
            section["embedded"] = Value::Null;
            ensemble(configured, &mut section["zookeeper"]);
            records(configured, &mut section["records"]);
        }
        LedgerKind::Shared(_) => {}
    }
}

fn ensemble(Configured { ensemble, .. }: &Configured, section: &mut Value) {
    section["servers"] = json!(ensemble.servers);
    section["root"] = json!(ensemble.root);
    section["session_timeout"] = duration(ensemble.session_timeout);
    section["tick_time"] = duration(ensemble.tick_time);
    section["sessions"] = json!(ensemble.sessions);
    section["auth"] = ensemble.auth.iter().map(|auth| auth.scheme.as_str()).collect();
}

/// These can come from the `url`.
fn records(configured: &Configured, section: &mut Value) {
    let Some(records) = &configured.records else { return };
    let (postgres, section) = (&records.postgres, &mut section["postgres"]);
    section["hosts"] = json!(postgres.hosts);
    section["database"] = json!(postgres.database);
    section["user"] = json!(postgres.user);
    section["password"] = json!(configured.records_password.as_ref().map(|_| HIDDEN));
    if let Some(files) = &postgres.tls {
        section["tls"]["ca"] = json!(files.ca);
        identity(files, &mut section["tls"]);
    }
}

fn upstream(upstream: &Upstream, section: &mut Value) {
    let base = &upstream.rewrite.base_path;
    let scheme = if upstream.tls.is_some() { "https" } else { "http" };
    section["endpoints"] =
        upstream.endpoints.iter().map(|it| format!("{scheme}://{it}{base}")).collect();
    section["request_timeout"] = duration(upstream.request_timeout);
    section["keyed_connections"] = json!(upstream.keyed_connections.word());
    section["not_sent_header"] = json!(upstream.not_sent_header.as_ref().map(HeaderName::as_str));
    if let Some(tls) = &upstream.tls {
        section["tls"]["server_name"] = json!(tls.server_name);
        section["tls"]["min_version"] = json!(tls.min_version.word());
    }
    if let Some(check) = &upstream.health {
        section["health"]["path"] = json!(check.path.as_str());
        section["health"]["host"] = json!(check.host);
        section["health"]["status"] = json!(check.status.to_string());
        section["health"]["timeout"] = duration(check.timeout);
    }
}

fn route(route: &Route, section: &mut Value) {
    let matching = &route.matching;
    section["match"]["host"] = json!(matching.host);
    section["match"]["methods"] = json!(matching.methods.as_deref().map(strings));
    if let Some(prefixes) = section["match"].get_mut("path_prefix") {
        *prefixes = match &*matching.paths {
            [only] => json!(only.text()),
            paths => paths.iter().map(|path| json!(path.text())).collect(),
        };
    }
    if let Some(rules) = route.idempotency.as_ref().or(route.watched.as_ref()) {
        protection(rules, &mut section["idempotency"]);
    }
}

fn protection(rules: &Protection, section: &mut Value) {
    section["header"] = json!(rules.header.as_str());
    section["replay_header"] = json!(rules.replay_header.as_str());
    section["drop_headers"] = strings(&rules.drop_headers);
    section["namespace"] = json!(&*rules.namespace);
    if !rules.scope.parts().is_empty() {
        section["scope"] = json!(rules.scope.names());
    } else if rules.webhook().is_some() {
        section["scope"] = Value::Null;
    }
    fingerprint(&rules.recipe, &mut section["fingerprint"]);
    if let Takeover::UpTo(attempts) = rules.policy.takeover {
        let within = &section["unknown_outcome"].take()["retry"]["within"];
        section["unknown_outcome"]["retry"] =
            json!({ "attempts": attempts.min(MAX_ATTEMPTS), "within": within });
    }
    section["on_session_loss"] = json!(match (rules.policy.settles_within, rules.pauses_within) {
        (Some(_), _) => "settle",
        (None, Some(_)) => "pause",
        (None, None) => "abort",
    });
    if section["responses"].is_null() {
        section["responses"] = json!({});
    }
    section["circuit_breaker"] = json!(rules.circuit_breaker.is_some());
    if !rules.keeps_name {
        section["store_key"] = json!(rules.store_key);
    }
    if let Some(probe) = &rules.probe {
        section["probe"]["host"] = json!(probe.host.to_str().ok().filter(|it| !it.is_empty()));
        // Their shape is a text, but they are usually credentials.
        section["probe"]["headers"] =
            probe.headers.iter().map(|(name, _)| (name.as_str(), HIDDEN)).collect();
    }
}

fn fingerprint(recipe: &Recipe, section: &mut Value) {
    let ignored: Vec<_> = recipe.ignored.iter().map(Ignored::as_str).collect();
    section["ignore"] =
        json!((section["body"] == "json" || !ignored.is_empty()).then_some(ignored));
    section["headers"] = strings(&recipe.headers);
    // A route for a single host doesn't compare it either.
    section["host"] = json!(if recipe.authority { "compare" } else { "ignore" });
}

fn identity(files: &tls::Files, section: &mut Value) {
    if let Some(identity) = &files.identity {
        section["certificate"] = json!(identity.certificate);
        section["private_key"] = json!(identity.private_key);
    }
}

fn duration(duration: Duration) -> Value {
    json!(Measure::Duration.show(u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)))
}

fn size(bytes: u64) -> Value {
    json!(Measure::Size.show(bytes))
}

fn strings<T: ToString>(values: &[T]) -> Value {
    values.iter().map(ToString::to_string).collect()
}
