//! Writes a [`Config`] as JSON, with all defaults and without secrets.
//!
//! This reads the model's fields, and never grows. All other settings are
//! [derived from the field table](super::extra).

use std::time::Duration;

use http::{HeaderName, Method};
use oncegate_core::{
    domain::{BodyMode, Recipe, Retention, Secret},
    settings::{Measure, Words},
    tls,
};
use oncegate_embedded::Durability;
use oncegate_ledger::Takeover;
use oncegate_tower::{
    arbiter::Responses,
    common::{Ledger, LedgerKind},
    idempotency,
    probe::Rule,
};
use oncegate_zookeeper::{self as zookeeper, Auth, record_store as records};
use serde_json::{Map, Value, json};

use super::model::{Config, ListenTls, Route, Upstream};
use crate::gateway::proxy;

/// Replaces each secret.
pub(super) const HIDDEN: &str = "<hidden>";

// === impl Config ===

impl Config {
    /// The configuration as JSON with masked secrets. Read as a file, it gives the same configuration,
    /// apart from the secrets. But its limits are then written, so they lend nothing.
    pub(crate) fn to_masked_json(&self) -> Value {
        let upstreams = self.upstreams.iter().map(|it| (it.name.to_string(), upstream(it)));
        without_nulls(json!({
            "listen": {
                "address": self.listen.address.to_string(),
                "proxy_protocol": self.listen.proxy_protocol,
                "tls": self.listen.tls.as_ref().map(listen_tls),
                "trusted_proxies": strings(&self.listen.trusted_proxies.networks),
                "proxy_headers": strings(&self.listen.trusted_proxies.headers),
                "header_timeout": duration(self.listen.limits.header_timeout),
                "body_timeout": duration(self.listen.body_timeout),
                "max_connections": self.listen.limits.max_connections,
                "max_header_size": size(self.listen.limits.max_header_size as u64),
                "http2": self.listen.http2,
                "max_connection_age": duration(self.listen.limits.max_connection_age),
            },
            "admin": {
                "address": self.admin.address.to_string(),
                "token": hidden(self.admin.token.as_ref()),
            },
            "gateway_id": self.gateway_id,
            "ledger": ledger(&self.ledger),
            "limits": {
                "max_in_flight": self.limits.max_in_flight,
                "max_in_flight_per_scope": self.limits.max_in_flight_per_scope,
                "max_waiters_per_key": self.limits.max_waiters_per_key,
                "buffered_bodies": size(self.limits.buffered_bodies),
                "buffered_bodies_per_scope": size(self.limits.buffered_bodies_per_scope),
                "replay_cache": size(self.limits.replay_cache),
                "stored_bytes": self.limits.stored.total.map(size),
                "stored_bytes_per_scope": self.limits.stored.per_scope.map(size),
            },
            "key_secret": hidden(self.key_secret.as_ref()),
            "upstreams": upstreams.collect::<Map<_, _>>(),
            "routes": self.routes.iter().map(|it| self.route(it)).collect::<Vec<_>>(),
            "drain_delay": duration(self.drain_delay),
            "drain_timeout": duration(self.drain_timeout),
            "tracing": self.tracing.as_ref().map(|tracing| {
                json!({ "otlp_endpoint": tracing.endpoint.as_ref().map(ToString::to_string) })
            }),
            "log": {
                "format": self.log.format.word(),
                "level": self.log.level.to_string().to_lowercase(),
                "keys": self.log.keys.word(),
            },
        }))
    }

    fn route(&self, route: &Route) -> Value {
        let methods = |methods: &Vec<Method>| strings(methods);
        json!({
            "name": route.name,
            "match": {
                "host": route.matching.host,
                (route.matching.path_field()): match &*route.matching.paths {
                    [only] => json!(only.text()),
                    paths => paths.iter().map(|path| json!(path.text())).collect(),
                },
                "methods": route.matching.methods.as_ref().map(methods),
            },
            "upstream": &*self.upstream_of(route).name,
            "errors": if route.has_error_pages { idempotency::section::route::HTML } else { route.errors.word() },
            "idempotency": match (&route.idempotency, &route.watched) {
                (Some(settings), _) => rules(settings, settings.mode.word()),
                (None, Some(settings)) => rules(settings, "watch"),
                (None, None) => Value::Null,
            },
            "unprotected": route.allows_unprotected.then_some("allowed"),
        })
    }
}

fn ledger(ledger: &Ledger) -> Value {
    let (kind, section, store) = match &ledger.kind {
        LedgerKind::Embedded(Durability::Fsync { path }) => {
            ("embedded", json!({ "durability": "fsync", "path": path.display().to_string() }), None)
        }
        LedgerKind::Embedded(Durability::Memory) => {
            ("embedded", json!({ "durability": "memory" }), None)
        }
        LedgerKind::ZooKeeper(configured) => {
            let ensemble = &configured.ensemble;
            let section = json!({
                "servers": ensemble.servers,
                "root": ensemble.root,
                "session_timeout": duration(ensemble.session_timeout),
                "tick_time": duration(ensemble.tick_time),
                "sessions": ensemble.sessions,
                "auth": schemes(&ensemble.auth),
                "tls": ensemble.tls.as_ref().map(tls),
            });
            ("zookeeper", section, records(configured))
        }
        // Its section is derived from the field table.
        LedgerKind::Shared(store) => (store.driver().kind(), Value::Null, None),
    };
    json!({ "kind": kind, "timeout": duration(ledger.timeout), kind: section, "records": store })
}

fn records(ledger: &zookeeper::Configured) -> Option<Value> {
    let records::Settings { postgres, pace } = ledger.records.as_deref()?;
    Some(json!({
        "postgres": {
            "hosts": postgres.hosts,
            "database": postgres.database,
            "user": postgres.user,
            "password": ledger.records_password.as_ref().map(|_| HIDDEN),
            "connections": postgres.connections,
            "tls": postgres.tls.as_ref().map(tls),
        },
        "timeout": duration(postgres.timeout),
        "overlap": duration(pace.overlap),
        "max_waiting": pace.max_waiting,
        "move": pace.moves,
    }))
}

fn upstream(upstream: &Upstream) -> Value {
    let base = &upstream.rewrite.base_path;
    let scheme = if upstream.tls.is_some() { "https" } else { "http" };
    json!({
        "endpoints": upstream.endpoints.iter().map(|it| format!("{scheme}://{it}{base}")).collect::<Vec<_>>(),
        "balance": upstream.balance.word(),
        "tls": upstream.tls.as_ref().map(upstream_tls),
        "connect_timeout": duration(upstream.connect_timeout),
        "request_timeout": duration(upstream.request_timeout),
        "idle_timeout": duration(upstream.idle_timeout),
        "stream_timeout": duration(upstream.stream_timeout),
        "keyed_connections": upstream.keyed_connections.word(),
        "not_sent_header": upstream.not_sent_header.as_ref().map(HeaderName::as_str),
        "health": upstream.health.as_ref().map(|check| json!({
            "path": check.path.as_str(),
            "host": check.host,
            "status": check.status.to_string(),
            "interval": duration(check.interval),
            "timeout": duration(check.timeout),
        })),
    })
}

fn upstream_tls(settings: &proxy::Tls) -> Value {
    let mut section = tls(&settings.files);
    section["server_name"] = json!(settings.server_name);
    section["min_version"] = json!(settings.min_version.as_str());
    section
}

fn listen_tls(settings: &ListenTls) -> Value {
    let mut section = tls(&settings.files);
    section["min_version"] = json!(settings.rules.min_version.as_str());
    section["client_ca"] = section["ca"].take();
    if settings.files.ca.is_some() {
        section["client_certificate"] = json!(settings.rules.client_certificate.word());
    }
    section
}

fn rules(rules: &idempotency::Protection, mode: &str) -> Value {
    let policy = &rules.policy;
    json!({
        "mode": mode,
        "header": rules.header.as_str(),
        "required": rules.required,
        "scope": (rules.webhook().is_none() || !rules.scope.parts().is_empty()).then(|| {
            if rules.scope.is_none() { json!("none") } else { json!(rules.scope.names()) }
        }),
        "scope_missing": if rules.scope.anonymous { "anonymous" } else { "reject" },
        "namespace": &*rules.namespace,
        "key": {
            "from": rules.key_from.as_ref().map(|from| {
                if from.is_joined() { json!(from.names()) } else { json!(from.to_text()) }
            }),
            "max_length": rules.key.max_length,
            "format": rules.key.format.word(),
        },
        "fingerprint": fingerprint(&rules.recipe),
        "in_progress": match rules.wait {
            Some(wait) => json!({ "wait": duration(wait) }),
            None => json!("reject"),
        },
        "unknown_outcome": match policy.takeover {
            Takeover::Never => json!("reject"),
            Takeover::UpTo(attempts) => json!({ "retry": { "attempts": attempts.min(idempotency::section::policy::MAX_ATTEMPTS) } }),
        },
        "on_session_loss": match (policy.settles_within, rules.pauses_within) {
            (Some(_), _) => "settle",
            (None, Some(_)) => "pause",
            (None, None) => "abort",
        },
        "retention": retention(policy.retention),
        "max_request_body": size(rules.max_request_body),
        "max_stored_body": size(rules.max_stored_body),
        "responses": responses(&policy.responses),
        "store_key": if rules.keeps_name { json!("always") } else { json!(rules.store_key) },
        "probe": rules.probe.as_deref().map(probe),
        "forward_key": if rules.order.replaces_key { "replace" } else if rules.forward_key { "pass" } else { "strip" },
        "replay_header": rules.replay_header.as_str(),
        "drop_headers": strings(&rules.drop_headers),
    })
}

fn probe(rule: &Rule) -> Value {
    let answers = rule.answers.iter().map(|answer| {
        let when = answer.when.iter().map(|(pointer, value)| (pointer.to_string(), json!(value)));
        json!({ "when": when.collect::<Map<_, _>>(), "status": answer.status.as_u16() })
    });
    let headers = rule.headers.iter().map(|(name, _)| (name.to_string(), json!(HIDDEN)));
    json!({
        "request": format!("GET {}", rule.target),
        "host": rule.host.to_str().ok().filter(|host| !host.is_empty()),
        "headers": headers.collect::<Map<_, _>>(),
        "list": rule.list,
        "key": rule.key,
        "caller": rule.caller,
        "created": rule.created,
        "answers": answers.collect::<Vec<_>>(),
        "every": duration(rule.every),
    })
}

fn fingerprint(recipe: &Recipe) -> Value {
    let body = match recipe.mode() {
        BodyMode::Raw => "raw",
        BodyMode::Json { .. } => "json",
        BodyMode::Form => "form",
        BodyMode::Multipart => "multipart",
        BodyMode::None => "none",
    };
    let ignored: Vec<&str> = recipe.ignored().collect();
    let ignored = (body == "json" || !ignored.is_empty()).then_some(ignored);
    json!({
        "body": body,
        "ignore": ignored,
        "headers": strings(&recipe.headers),
        // A route for a single host doesn't compare it either.
        "host": if recipe.authority { "compare" } else { "ignore" },
    })
}

fn retention(retention: Retention) -> Value {
    let unknown = retention.unknown.map_or_else(|| "never".to_owned(), duration);
    json!({ "completed": duration(retention.completed), "unknown": unknown })
}

fn responses(responses: &Responses) -> Value {
    let exact = responses.statuses.iter().map(|(status, it)| (status.as_str().to_owned(), it));
    let classes = responses.classes.iter().map(|(class, it)| (format!("{class}xx"), it));
    exact.chain(classes).map(|(name, it)| (name, json!(it.word()))).collect::<Map<_, _>>().into()
}

fn hidden(secret: Option<&Secret>) -> Option<&'static str> {
    secret.map(|_| HIDDEN)
}

fn duration(duration: Duration) -> String {
    if duration.is_zero() {
        return "0s".to_owned();
    }
    Measure::Duration.show(u64::try_from(duration.as_millis()).unwrap_or(u64::MAX))
}

fn size(bytes: u64) -> String {
    Measure::Size.show(bytes)
}

fn tls(files: &tls::Files) -> Value {
    let identity = files.identity.as_ref();
    json!({
        "ca": files.ca,
        "certificate": identity.map(|identity| &identity.certificate),
        "private_key": identity.map(|identity| &identity.private_key),
    })
}

/// Only the schemes, because the credentials are secret.
fn schemes(auth: &[Auth]) -> Vec<&str> {
    auth.iter().map(|auth| auth.scheme.as_str()).collect()
}

fn strings<T: ToString>(values: &[T]) -> Value {
    values.iter().map(ToString::to_string).collect()
}

/// Leaves out the fields that are not set.
fn without_nulls(value: Value) -> Value {
    match value {
        Value::Object(members) => {
            let set = members.into_iter().filter(|(_, value)| !value.is_null());
            set.map(|(name, value)| (name, without_nulls(value))).collect::<Map<_, _>>().into()
        }
        Value::Array(values) => values.into_iter().map(without_nulls).collect(),
        other @ (Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_)) => other,
    }
}
