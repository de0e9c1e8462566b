//! Finds what a configuration needs from the place where it runs.

use std::{collections::BTreeSet, net::IpAddr, time::Duration};

use oncegate_core::settings::tree::{self, Kind, Node};
use oncegate_tower::common::LedgerKind;

use crate::{config::Setup, init::recipe::FirstStore};

/// What a stop takes after the ledger has closed.
const STOP_MARGIN: Duration = Duration::from_secs(5);

#[derive(Debug, Default)]
pub(super) struct Needs {
    /// Those of the upstreams, the verifiers and the ledger.
    pub(super) hosts: BTreeSet<String>,
    /// The environment variables that have no default.
    pub(super) variables: BTreeSet<String>,
    /// The file with an issuer's keys.
    pub(super) jwks: Option<String>,
    pub(super) is_shared: bool,
    /// A gateway starts without a ledger, and waits for it.
    pub(super) waits_for_ledger: bool,
    /// The file is that of `--production`.
    pub(super) is_production: bool,
    pub(super) port: u16,
    pub(super) stop_timeout: Duration,
}

// === impl Needs ===

impl Needs {
    pub(super) fn of(text: &str, setup: &Setup) -> Self {
        let backend = setup.plan().backend();
        Self {
            hosts: backend.servers().iter().flat_map(|server| hosts(server)).collect(),
            is_shared: backend.is_shared(),
            waits_for_ledger: backend.is_shared()
                && !matches!(setup.ledger.kind, LedgerKind::ZooKeeper(_)),
            port: setup.listen.address.port(),
            stop_timeout: setup.plan().drain + setup.ledger.timeout + STOP_MARGIN,
            ..Self::default()
        }
        .with(text)
    }

    /// Like [`of`](Self::of), before the file's secrets exist. Only `hosts` is complete.
    pub(super) fn before_secrets(text: &str, store: Option<&FirstStore>) -> Self {
        let hosts = store.into_iter().flat_map(|store| hosts(&store.address)).collect();
        Self { hosts, ..Self::default() }.with(text)
    }

    fn with(mut self, text: &str) -> Self {
        if let Ok(file) = tree::parse(text) {
            self.add("", &file);
        }
        self
    }

    /// A host that means the container itself.
    pub(super) fn local_host(&self) -> Option<&str> {
        self.hosts.iter().map(String::as_str).find(|host| is_local(host))
    }

    fn add(&mut self, field: &str, node: &Node) {
        match &node.kind {
            Kind::Scalar(scalar) => {
                let text = &scalar.written;
                self.variables.extend(variables(text));
                match (field, text.contains("://")) {
                    ("endpoints" | "url" | "issuer" | "jwks", true) => {
                        self.hosts.extend(hosts(text));
                    }
                    ("jwks", false) => self.jwks = Some(text.clone()),
                    _ => {}
                }
            }
            Kind::Sequence(items) => items.iter().for_each(|item| self.add(field, item)),
            Kind::Mapping(entries) => {
                // With `jwks`, the issuer is only a name. `require` has claims, not settings.
                let has_keys = entries.iter().any(|it| it.key == "jwks");
                for entry in entries {
                    let is_text = field == "require" || (has_keys && entry.key == "issuer");
                    self.add(if is_text { "" } else { &entry.key }, &entry.value);
                }
            }
            Kind::Invalid => {}
        }
    }
}

/// The hosts of a URL, or of servers with commas between them.
pub(super) fn hosts(address: &str) -> impl Iterator<Item = String> {
    let rest = address.split_once("://").map_or(address, |(_, rest)| rest);
    let authority = rest.split(['/', '?']).next().unwrap_or_default();
    let servers = authority.rsplit('@').next().unwrap_or_default();
    servers.split(',').map(|server| {
        let server = server.trim();
        let host = match server.strip_prefix('[') {
            Some(address) => address.split(']').next(),
            None => server.split(':').next(),
        };
        host.unwrap_or_default().to_ascii_lowercase()
    })
}

pub(super) fn is_local(host: &str) -> bool {
    match host.parse::<IpAddr>().map(|address| address.to_canonical()) {
        Ok(address) => address.is_loopback() || address.is_unspecified(),
        Err(_) => host.trim_end_matches('.').rsplit('.').next() == Some("localhost"),
    }
}

/// The names of each `${NAME}`.
fn variables(text: &str) -> Vec<String> {
    let is_name = |name: &&str| name.bytes().all(|it| it.is_ascii_alphanumeric() || it == b'_');
    let text = text.replace("$${", "");
    let names = text.split("${").skip(1).filter_map(|rest| Some(rest.split_once('}')?.0));
    names.filter(is_name).map(str::to_owned).collect()
}
