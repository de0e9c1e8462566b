//! Warns about valid settings that are usually an error.

mod admin;
mod certificates;
mod forms;
mod keep;
mod methods;
mod providers;
mod resends;
mod routes;
mod verifiers;

use std::{collections::HashSet, time::Duration};

use oncegate_core::settings::{
    Findings, Name, Shape, Warnings, is_local, source::Source, tree::Node,
};
use oncegate_tower::{common::LedgerKind, message::headers::TrustedProxies};

use super::{fields, model::Config, otel::GRPC_PORT};
use crate::gateway::proxy::KeyedConnections;

/// Callers usually give up earlier.
const LONG_REQUEST: Duration = Duration::from_mins(10);

/// The default of many servers is a second more.
const LONG_IDLE: Duration = Duration::from_secs(4);

const NO_HEAP: &str = "the keys can fill ZooKeeper's heap, which also stops its other users; write \
    the smallest server's heap, less what they need, into `ledger.zookeeper.heap` (docs/guide/set-up-zookeeper.md)";

/// The warnings and dangers of `config`, in the order of the file. `ssl_mode` is the variable `PGSSLMODE`.
pub(super) fn of(
    config: &Config,
    tree: &Node,
    source: &Source,
    ssl_mode: Option<&str>,
) -> Findings {
    let mut warnings = Warnings::new(tree, source);
    warnings.invisible(&Shape::Section(fields::FILE));
    warnings.bare_references(&Shape::Section(fields::FILE));
    admin::admin(&mut warnings, config);
    config.plan().warn(&mut warnings, ssl_mode.unwrap_or_default());
    proxies(&mut warnings, &config.listen.trusted_proxies);
    upstreams(&mut warnings, config);
    tracing(&mut warnings, config);
    certificates::certificates(&mut warnings, config);
    routes::routes(&mut warnings, config);
    providers::providers(&mut warnings, config);
    verifiers::verifiers(&mut warnings, config);
    warnings.finish()
}

/// What `check` prints as notes.
pub(super) fn suggestions(config: &Config, tree: &Node, source: &Source) -> Vec<String> {
    let file = Warnings::new(tree, source);
    let mut all = forms::suggestions(config, &file);
    all.extend(providers::suggestions(config));
    all.extend(resends::suggestions(config));
    all.extend(keep::suggestion(config, tree, source));
    if matches!(&config.ledger.kind, LedgerKind::ZooKeeper(it) if it.heap.is_none()) {
        all.push(NO_HEAP.to_owned());
    }
    all
}

fn proxies(warnings: &mut Warnings<'_>, proxies: &TrustedProxies) {
    for (index, network) in proxies.networks.iter().enumerate() {
        if network.prefix_len() == 0 {
            warnings.warn(
                Name::TrustedProxies,
                &["listen", "trusted_proxies", &index.to_string()],
                "this trusts every client's `X-Forwarded-For`; name only the networks of your \
                     proxies",
            );
        }
    }
    if proxies.networks.is_empty() && !proxies.headers.is_empty() {
        warnings.warn(
            Name::ProxyHeaders,
            &["listen", "proxy_headers"],
            "without `trusted_proxies` these headers are removed from every request; name the \
                 networks of your proxies",
        );
    }
}

fn tracing(warnings: &mut Warnings<'_>, config: &Config) {
    let Some(tracing) = &config.tracing else { return };
    let Some(url) = &tracing.endpoint else { return };
    if !url.is_secure && !tracing.headers.is_empty() && !is_local(&url.server.host) {
        warnings.warn(
            Name::TracingWithoutTls,
            &["tracing", "headers"],
            "others on the network can read these headers; write `https` in `otlp_endpoint`",
        );
    }
    if url.server.port == GRPC_PORT {
        warnings.warn(
            Name::TracingPort,
            &["tracing", "otlp_endpoint"],
            "port 4317 is usually for gRPC, but spans are sent over HTTP; write the port for \
                 HTTP, usually 4318",
        );
    }
}

fn upstreams(warnings: &mut Warnings<'_>, config: &Config) {
    let used: HashSet<_> = config.routes.iter().map(|route| route.upstream).collect();
    for (index, upstream) in config.upstreams.iter().enumerate() {
        if !used.contains(&index) {
            warnings.warn(
                Name::UpstreamUnused,
                &["upstreams", &upstream.name],
                "no route uses this upstream",
            );
        }
        if upstream.request_timeout > LONG_REQUEST {
            warnings.warn(
                Name::LongRequest,
                &["upstreams", &upstream.name, "request_timeout"],
                "a key stays locked while its request runs; more than 10m is unusually long",
            );
        }
        let reuses = upstream.keyed_connections == KeyedConnections::Reuse;
        if reuses && upstream.idle_timeout > LONG_IDLE {
            warnings.warn(
                Name::UpstreamIdle,
                &["upstreams", &upstream.name, "idle_timeout"],
                "many servers close idle connections after 5s, and a request that is sent at \
                     that moment makes its key unknown; write 4s or less, or make sure that this \
                     server waits longer",
            );
        }
    }
    let longest = config.upstreams.iter().max_by_key(|upstream| upstream.request_timeout);
    if let Some(longest) = longest.filter(|it| config.drain_timeout <= it.request_timeout) {
        let text = format!(
            "a shutdown would abort requests that `upstreams.{}.request_timeout` still allows; \
                 write a longer time, or leave it out",
            longest.name
        );
        warnings.warn(Name::DrainTimeout, &["drain_timeout"], &text);
    }
}
