//! The settings of a ledger in an ensemble.

use std::{sync::Arc, time::Duration};

use crate::ledger::CurrentRules;
use crate::{
    domain::{Clock, Secret},
    ledger::records::{Pace, RecordStore},
    tls,
};

#[derive(Clone, Debug)]
pub struct Settings {
    pub ensemble: Ensemble,
    /// How long a `begin` waits for a usable session. An end waits as long as its lease runs.
    pub timeout: Duration,
    /// The name of this process, with a random suffix.
    pub gateway: Arc<str>,
    pub clock: Clock,
    pub sweep: Sweep,
    /// All gateways of a root must agree on them.
    pub key_rules: CurrentRules,
    /// Without a store, completed records stay in the ensemble until they expire.
    pub records: Option<(Arc<dyn RecordStore>, Pace)>,
}

/// The servers, and how to use them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Ensemble {
    /// Each as `host:port`. Never empty.
    pub servers: Vec<String>,
    /// The path that has all nodes of one deployment below it. It does not end with a slash.
    pub root: String,
    /// The timeout to ask for. The servers may give another one.
    pub session_timeout: Duration,
    /// The servers' tick time. Half of it shortens the lease.
    pub tick_time: Duration,
    /// How many sessions the keys are spread over, at least 1.
    pub sessions: usize,
    /// Credentials, all of which are presented. With any of them, nodes are closed to others.
    pub auth: Vec<Auth>,
    /// Without TLS, others on the network can read the stored answers.
    pub tls: Option<tls::Files>,
}

/// Credentials of this gateway.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Auth {
    /// Usually `digest`, `sasl`, `kerberos` or `x509`.
    pub scheme: String,
    /// For `digest` and `sasl`, `user:password`. Empty for `kerberos` and `x509`.
    pub credentials: Secret,
}

/// How fast the elected gateway deletes expired records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Sweep {
    /// From the end of one pass to the beginning of the next.
    pub interval: Duration,
    /// How many keys may be read per second.
    pub rate: u32,
}

// === impl Ensemble ===

impl Ensemble {
    pub(super) fn has(&self, scheme: &str) -> bool {
        self.auth.iter().any(|auth| auth.scheme == scheme)
    }

    pub(crate) fn sasl_credentials(&self) -> Option<&Secret> {
        self.auth.iter().find(|auth| auth.scheme == Auth::SASL).map(|auth| &auth.credentials)
    }

    /// Keeps only the user. Unlike the password, it decides who owns the nodes.
    pub(crate) fn forget_sasl_password(&mut self) {
        for auth in self.auth.iter_mut().filter(|auth| auth.scheme == Auth::SASL) {
            let user = auth.credentials.expose().split(|byte| *byte == b':').next();
            auth.credentials = Secret::new(user.unwrap_or_default());
        }
    }
}

// === impl Auth ===

impl Auth {
    pub(crate) const DIGEST: &'static str = "digest";
    pub(crate) const SASL: &'static str = "sasl";
    pub(crate) const KERBEROS: &'static str = "kerberos";
    pub(crate) const X509: &'static str = "x509";
}

// === impl Sweep ===

impl Default for Sweep {
    fn default() -> Self {
        Self { interval: Duration::from_mins(5), rate: 500 }
    }
}
