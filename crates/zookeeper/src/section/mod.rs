//! The settings of `kind: zookeeper`, and the warnings about them.

pub(super) mod ensemble;
pub(super) mod records;

use std::{sync::Arc, time::Duration};

use oncegate_core::{
    settings::{Name, Value, Warnings},
    tls::NameCheck,
};
use oncegate_ledger::{
    Creation, Password,
    backend::Backend,
    section::{BodyLimit, Common, Section, access::are_local, postgres::warn_about_ssl_mode},
};

use self::ensemble::Ensemble;
use super::{
    lease,
    settings::{Settings, Sweep},
};
use crate::record_store::{Pace, RecordStore, Settings as RecordSettings};

/// An ensemble, and the record store to which responses move after a while.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Configured {
    pub ensemble: Ensemble,
    /// In bytes.
    pub heap: Option<u64>,
    /// From the setting `create`.
    pub creation: Creation,
    /// Whether `allow` has `zookeeper-version`.
    allows_old_servers: bool,
    /// Without its password.
    pub records: Option<Box<RecordSettings>>,
    /// Taken out of the record store's settings, so that a reload can change it.
    pub records_password: Option<Password>,
    /// For the certificates of the record store.
    records_name_check: NameCheck,
    /// A copy of the `sasl` credentials, which a reload can change.
    sasl_password: Option<Password>,
}

/// The largest `max_stored_body` with ZooKeeper, in bytes. An answer is stored in one packet, and the
/// servers accept about 1 MiB.
const MAX_ZOOKEEPER_BODY: u64 = 512 * 1024;

/// A shorter lease can end during an ordinary pause of the process.
const SHORT_LEASE: Duration = Duration::from_secs(2);

// === impl Configured ===

impl Configured {
    pub fn new(ensemble: Ensemble, mut records: Option<Box<RecordSettings>>) -> Self {
        let password = records.as_mut().and_then(|records| records.postgres.password.take());
        Self {
            sasl_password: ensemble.sasl_credentials().cloned().map(Password::new),
            ensemble,
            heap: None,
            allows_old_servers: false,
            creation: Creation::Never,
            records,
            records_password: password.map(Password::new),
            records_name_check: NameCheck::Host,
        }
    }

    /// Reads `zookeeper` and `records` of the section `ledger`. `allowed` has the items of `allow`.
    pub fn read(ledger: &Value<'_>, allowed: &[Value<'_>]) -> Option<Self> {
        let Some(section) = ledger.get("zookeeper") else {
            let right = "write a section with `servers`, like `{ servers: [zk1:2181, zk2:2181, zk3:2181] }`";
            ledger.error("`kind: zookeeper` has no `zookeeper` section", right);
            return None;
        };
        let ensemble = Ensemble::read(&section);
        let session_timeout = section.duration("session_timeout")?;
        let tick_time = section.duration("tick_time")?;
        if lease(session_timeout, tick_time).is_zero() {
            section.get("session_timeout")?.error(
                "is too short: the gateway could never rely on its locks",
                "write at least 6 ticks and at least 6 seconds, like `12s`",
            );
            return None;
        }
        let ensemble = ensemble?;
        let records = ledger.optional("records", |it| records::read(it, session_timeout))?;
        let (records, name_check) = records.unzip();
        let records_name_check = name_check.unwrap_or_default();
        let heap = section.size("heap");
        let creation = match section.flag("create") {
            Some(true) => Creation::Always,
            Some(false) | None => Creation::Never,
        };
        Some(Self {
            heap,
            allows_old_servers: allowed
                .iter()
                .any(|it| it.text() == Some(Name::ZooKeeperVersion.as_str())),
            creation,
            records_name_check,
            ..Self::new(ensemble, records.map(Box::new))
        })
    }

    /// Reading has refused its settings.
    #[cfg(not(feature = "record-store"))]
    #[expect(clippy::unused_self, reason = "with the feature, it reads the settings")]
    fn record_store(&self) -> Option<(Arc<dyn RecordStore>, Pace)> {
        None
    }

    #[cfg(feature = "record-store")]
    fn record_store(&self) -> Option<(Arc<dyn RecordStore>, Pace)> {
        let RecordSettings { postgres, pace } = self.records.as_deref()?;
        let (password, name_check) =
            (self.records_password.clone(), self.records_name_check.clone());
        Some((
            Arc::new(crate::record_store::Postgres::with_login(postgres, password, name_check)),
            *pace,
        ))
    }
}

impl Section for Configured {
    fn backend(&self, common: Common) -> Box<dyn Backend> {
        let Common { timeout, gateway, clock, mut key_rules, .. } = common;
        key_rules.password.clone_from(&self.sasl_password);
        key_rules.set_heap(self.heap);
        Box::new(Settings {
            ensemble: self.ensemble.clone(),
            timeout,
            gateway,
            clock,
            sweep: Sweep::default(),
            creation: self.creation,
            allows_old_servers: self.allows_old_servers,
            key_rules,
            records: self.record_store(),
        })
    }

    fn session_timeout(&self) -> Option<Duration> {
        Some(self.ensemble.session_timeout)
    }

    fn resumes_sessions(&self) -> bool {
        true
    }

    fn body_limit(&self) -> Option<BodyLimit> {
        self.records.is_none().then(|| BodyLimit {
            bytes: MAX_ZOOKEEPER_BODY,
            wrong: "is too large: ZooKeeper can't store such a response",
            right: "write 512KiB or less, or use `ledger.records`".to_owned(),
        })
    }

    fn place_of_rules(&self) -> Option<&'static str> {
        Some("ZooKeeper")
    }

    fn warn(&self, warnings: &mut Warnings<'_>, ssl_mode: &str) {
        warn_about(warnings, &self.ensemble);
        self.ensemble.tls.iter().for_each(|files| warnings.certificates(files));
        let Some(postgres) = self.records.as_ref().map(|records| &records.postgres) else { return };
        let (path, tls) = (["ledger", "records", "postgres"], postgres.tls.as_ref());
        if tls.is_none() && !are_local(&postgres.hosts) {
            let text = "others on the network can read the stored responses; write `tls`";
            warnings.warn(Name::RecordsWithoutTls, &path, text);
        }
        warn_about_ssl_mode(warnings, &path, (tls, &self.records_name_check), ssl_mode);
        tls.inspect(|files| warnings.certificates(files));
    }

    fn passwords_mut(&mut self) -> Vec<&mut Password> {
        self.records_password.iter_mut().chain(&mut self.sasl_password).collect()
    }

    fn forget_reloadable(&mut self) {
        self.heap = None;
        self.allows_old_servers = false;
        self.ensemble.forget_sasl_password();
    }
}

fn warn_about(warnings: &mut Warnings<'_>, ensemble: &Ensemble) {
    let section = ["ledger", "zookeeper"];
    let mut unprotected = |path: &[&str], text: &str| {
        if are_local(&ensemble.servers) {
            warnings.warn(Name::ZookeeperAuth, path, text);
        } else {
            // Gateways with the old identity can't read what the others write.
            let text = format!(
                "{text}. If gateways have used this root, stop them all first, and follow \
                 docs/stores/zookeeper-reference.md#change-the-identity"
            );
            warnings.refuse(Name::ZookeeperAuth, path, &text);
        }
    };
    if ensemble.auth.is_empty() {
        let text =
            "anyone who reaches the ensemble can read and change stored responses; write `auth`";
        unprotected(&section, text);
    }
    for (index, auth) in ensemble.auth.iter().enumerate() {
        if auth.credentials.expose().ends_with(b"change-me") {
            let index = index.to_string();
            unprotected(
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
        warnings.warn(Name::ZookeeperServers, &["ledger", "zookeeper", "servers"], &text);
    }
    let timeout = ["ledger", "zookeeper", "session_timeout"];
    let (asked, tick) = (ensemble.session_timeout, ensemble.tick_time);
    if asked < 2 * tick || asked > 20 * tick {
        warnings.warn(
            Name::SessionTimeout,
            &timeout,
            "by default, servers only grant sessions of 2 to 20 ticks and would change this one; \
                 write a time in that range",
        );
    }
    if lease(asked, tick) < SHORT_LEASE {
        warnings.warn(
            Name::SessionTimeout,
            &timeout,
            "this leaves a lease of under 2s, so requests fail after short pauses; write a longer \
                 time",
        );
    }
}
