//! Warns about valid settings that are usually an error.

mod admin;
mod allowed;
mod certificates;
mod keys;
mod methods;
mod name;
mod outcomes;
mod routes;
mod stores;
mod verifiers;
mod webhooks;

use std::{collections::HashSet, path::Path, time::Duration};

use self::allowed::Allowed;
pub(super) use self::name::Name;
use super::{
    model::{LedgerKindModel, Model},
    otel::{GRPC_PORT, is_local},
};
use crate::{
    domain::Secret,
    gateway::{headers::TrustedProxies, proxy::KeyedConnections},
    ledger::{
        embedded::Durability,
        zookeeper::{Ensemble, lease},
    },
    settings::{
        MAX_DIAGNOSTICS, WHOLE_FILE, Warning,
        source::{Source, Span},
        tree::{Entry, Kind, Node},
    },
};

/// Callers usually give up earlier.
const LONG_REQUEST: Duration = Duration::from_mins(10);

/// The default of many servers is a second more.
const LONG_IDLE: Duration = Duration::from_secs(4);

/// A shorter secret can be guessed from a digest that was made with it.
const MIN_SECRET_LENGTH: usize = 16;

/// A shorter lease can end during an ordinary pause of the process.
const SHORT_LEASE: Duration = Duration::from_secs(2);

/// Collects warnings and finds the places of their fields.
struct Warnings<'a> {
    tree: &'a Node,
    source: &'a Source,
    found: Vec<Warning>,
    allowed: Allowed<'a>,
}

/// The warnings about `config`, in the order of the file. `ssl_mode` is the variable `PGSSLMODE`.
pub(super) fn of(
    config: &Model,
    tree: &Node,
    source: &Source,
    ssl_mode: Option<&str>,
) -> Vec<Warning> {
    let mut warnings = Warnings { tree, source, found: Vec::new(), allowed: Allowed::of(tree) };
    warnings.secret(&["key_secret"], config.key_secret.as_ref());
    warnings.admin(config);
    warnings.fingerprints(config);
    warnings.references(tree, "");
    warnings.proxies(&config.listen.trusted_proxies);
    warnings.ledger(config);
    warnings.ssl_mode(&config.ledger, ssl_mode.unwrap_or_default());
    warnings.upstreams(config);
    warnings.tracing(config);
    warnings.certificates(config);
    warnings.routes(config);
    warnings.verifiers(config);
    let unused = warnings.allowed.unused(source);
    warnings.found.extend(unused);
    warnings.found.sort_by_key(Warning::place);
    warnings.found
}

// === impl Warnings ===

impl Warnings<'_> {
    /// Warns about the field at `path`, which has a step for each key and each index of a list.
    fn warn(&mut self, name: Name, path: &[&str], text: &str) {
        let span = place_of(self.tree, path);
        let field = match path {
            ["routes", index, "idempotency", "response_rules", rule] => {
                format!("routes[{index}].idempotency.response_rules[{rule}]")
            }
            ["routes", index, "match", list, item] => {
                format!("routes[{index}].match.{list}[{item}]")
            }
            ["routes", index, rest @ ..] => format!("routes[{index}].{}", rest.join(".")),
            ["listen", "trusted_proxies", index] => format!("listen.trusted_proxies[{index}]"),
            ["ledger", "zookeeper", "auth", index, field] => {
                format!("ledger.zookeeper.auth[{index}].{field}")
            }
            _ => path.join("."),
        };
        self.add(name, span, &field, text);
    }

    /// Adds a warning, unless the file allows it.
    fn add(&mut self, name: Name, span: Span, field: &str, text: &str) {
        if self.allowed.takes(name) {
            return;
        }
        if self.found.len() >= MAX_DIAGNOSTICS {
            return self.skip();
        }
        let text = format!("{text} [{}]", name.as_str());
        self.found.push(Warning::new(self.source, span, field, &text));
    }

    /// Adds one last warning when the limit is reached.
    fn skip(&mut self) {
        if self.found.len() == MAX_DIAGNOSTICS {
            let text = format!(
                "there are more than {MAX_DIAGNOSTICS} warnings; these are the first found"
            );
            self.found.push(Warning::new(self.source, self.tree.span, WHOLE_FILE, &text));
        }
    }

    fn secret(&mut self, path: &[&str], secret: Option<&Secret>) {
        if secret.is_some_and(|secret| secret.expose().len() < MIN_SECRET_LENGTH) {
            self.warn(
                Name::SecretShort,
                path,
                "a secret of less than 16 characters can be guessed; write a longer one",
            );
        }
    }

    fn fingerprints(&mut self, config: &Model) {
        if config.answer_secrets.is_sealing() && config.key_secret.is_none() {
            let text = "without `key_secret`, anyone who can read the ledger can test guesses \
                        about requests; set it, with `previous_key_secret: none` if the ledger has keys";
            self.warn(Name::FingerprintsGuessable, &["answer_secrets"], text);
        }
    }

    /// Finds references without braces. They are plain text, even where a secret is expected.
    fn references(&mut self, node: &Node, path: &str) {
        match &node.kind {
            Kind::Scalar(scalar) if holds_bare_reference(&scalar.written) => {
                let text = "`$NAME` without braces is plain text; write `${NAME}` to take it from \
                            the environment";
                self.add(Name::PlainReference, node.span, path, text);
            }
            Kind::Scalar(_) | Kind::Invalid => {}
            Kind::Sequence(items) => {
                for (index, item) in items.iter().enumerate() {
                    self.references(item, &format!("{path}[{index}]"));
                }
            }
            Kind::Mapping(entries) => {
                for Entry { key, value, .. } in entries {
                    let dot = if path.is_empty() { "" } else { "." };
                    self.references(value, &format!("{path}{dot}{key}"));
                }
            }
        }
    }

    fn proxies(&mut self, proxies: &TrustedProxies) {
        for (index, network) in proxies.networks.iter().enumerate() {
            if network.prefix_len() == 0 {
                self.warn(
                    Name::TrustedProxies,
                    &["listen", "trusted_proxies", &index.to_string()],
                    "this trusts every client's `X-Forwarded-For`; name only the networks of your \
                     proxies",
                );
            }
        }
        if proxies.networks.is_empty() && !proxies.headers.is_empty() {
            self.warn(
                Name::ProxyHeaders,
                &["listen", "proxy_headers"],
                "without `trusted_proxies` these headers are removed from every request; name the \
                 networks of your proxies",
            );
        }
    }

    fn tracing(&mut self, config: &Model) {
        let Some(tracing) = &config.tracing else { return };
        let Some(url) = &tracing.endpoint else { return };
        if !url.is_secure && !tracing.headers.is_empty() && !is_local(&url.server.host) {
            self.warn(
                Name::TracingWithoutTls,
                &["tracing", "headers"],
                "others on the network can read these headers; write `https` in `otlp_endpoint`",
            );
        }
        if url.server.port == GRPC_PORT {
            self.warn(
                Name::TracingPort,
                &["tracing", "otlp_endpoint"],
                "port 4317 is usually for gRPC, but spans are sent over HTTP; write the port for \
                 HTTP, usually 4318",
            );
        }
    }

    fn ledger(&mut self, config: &Model) {
        let storage = match &config.ledger.kind {
            LedgerKindModel::Embedded(storage) => storage,
            LedgerKindModel::ZooKeeper(ensemble, records) => {
                self.ensemble(ensemble);
                return self.records(records.as_deref());
            }
            LedgerKindModel::Shared(store, options) => return self.store(store, *options),
        };
        self.warn(
            Name::LedgerEmbedded,
            &["ledger", "kind"],
            "an embedded ledger serves one gateway process; a second one would not know its keys",
        );
        if matches!(storage, Durability::Fsync { path } if path.is_relative()) {
            self.warn(
                Name::LedgerRelative,
                &["ledger", "embedded", "path"],
                "a start from another folder creates an empty ledger, and retries run again; write \
                 the absolute path of the file",
            );
        }
        if matches!(storage, Durability::Fsync { path } if is_temporary(path)) {
            self.warn(
                Name::LedgerTemporary,
                &["ledger", "embedded", "path"],
                "a reboot usually empties this folder, and retries then run again; stop the gateway \
                 and move the file to a folder like `/var/lib/oncegate`",
            );
        }
        if *storage == Durability::Memory {
            self.warn(
                Name::LedgerMemory,
                &["ledger", "embedded", "durability"],
                "a restart forgets every key; write `fsync` if a request must not run twice",
            );
        }
    }

    fn ensemble(&mut self, ensemble: &Ensemble) {
        let section = ["ledger", "zookeeper"];
        if ensemble.auth.is_empty() {
            self.warn(
                Name::ZookeeperAuth,
                &section,
                "anyone who reaches the ensemble can read and change stored answers; write `auth`",
            );
        }
        for (index, auth) in ensemble.auth.iter().enumerate() {
            if auth.credentials.expose().ends_with(b"change-me") {
                let index = index.to_string();
                self.warn(
                    Name::ZookeeperAuth,
                    &["ledger", "zookeeper", "auth", &index, "credentials"],
                    "this is the password of the public examples; take your own from the environment",
                );
            }
        }
        let servers = ensemble.servers.len();
        if servers.is_multiple_of(2) {
            let text = format!(
                "{servers} servers survive no more failures than {} do",
                servers.saturating_sub(1)
            );
            self.warn(Name::ZookeeperServers, &["ledger", "zookeeper", "servers"], &text);
        }
        let timeout = ["ledger", "zookeeper", "session_timeout"];
        let (asked, tick) = (ensemble.session_timeout, ensemble.tick_time);
        if asked < 2 * tick || asked > 20 * tick {
            self.warn(
                Name::SessionTimeout,
                &timeout,
                "by default, servers only grant sessions of 2 to 20 ticks and would change this one; \
                 write a time in that range",
            );
        }
        if lease(asked, tick) < SHORT_LEASE {
            self.warn(
                Name::SessionTimeout,
                &timeout,
                "this leaves a lease of under 2s, so requests fail after short pauses; write a longer \
                 time",
            );
        }
    }

    fn upstreams(&mut self, config: &Model) {
        let used: HashSet<_> = config.routes.iter().map(|route| route.upstream).collect();
        for (index, upstream) in config.upstreams.iter().enumerate() {
            if !used.contains(&index) {
                self.warn(
                    Name::UpstreamUnused,
                    &["upstreams", &upstream.name],
                    "no route uses this upstream",
                );
            }
            if upstream.request_timeout > LONG_REQUEST {
                self.warn(
                    Name::LongRequest,
                    &["upstreams", &upstream.name, "request_timeout"],
                    "a key stays locked while its request runs; more than 10m is unusually long",
                );
            }
            let reuses = upstream.keyed_connections == KeyedConnections::Reuse;
            if reuses && upstream.idle_timeout > LONG_IDLE {
                self.warn(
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
                 write a longer time",
                longest.name
            );
            self.warn(Name::DrainTimeout, &["drain_timeout"], &text);
        }
    }
}

/// Judges by the name alone, because `check` often runs on another machine than the gateway.
fn is_temporary(path: &Path) -> bool {
    ["/dev/shm", "/run", "/tmp", "/var/run"].iter().any(|folder| path.starts_with(folder))
}

/// Whether the text has a shell reference such as `$NAME`. A `$` inside a word doesn't count: that
/// is more likely a part of a random secret.
fn holds_bare_reference(written: &str) -> bool {
    written.match_indices('$').any(|(at, _)| {
        let is_start = !written[..at].ends_with(|last: char| last.is_alphanumeric());
        is_start && written[at + 1..].starts_with(|first: char| first.is_ascii_uppercase())
    })
}

/// The node at `path`, and the place to point at.
fn find<'a>(tree: &'a Node, path: &[&str]) -> Option<(&'a Node, Span)> {
    path.iter().try_fold((tree, tree.span), |(node, _), step| match &node.kind {
        Kind::Mapping(entries) => {
            let entry = entries.iter().find(|entry| entry.key == *step)?;
            Some((&entry.value, entry.span()))
        }
        Kind::Sequence(items) => {
            let item = items.get(step.parse::<usize>().ok()?)?;
            Some((item, item.span))
        }
        Kind::Scalar(_) | Kind::Invalid => None,
    })
}

/// The place of the field at `path`, or of the innermost section around it that the file has.
fn place_of(tree: &Node, path: &[&str]) -> Span {
    let parts = (0..=path.len()).rev();
    let found = parts.into_iter().find_map(|length| find(tree, &path[..length]));
    found.map_or(tree.span, |(_, span)| span)
}
