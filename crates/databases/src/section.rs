//! The settings of `kind: postgres`, `redis` and `etcd`, and the warnings about them.

use std::{sync::Arc, time::Duration};

use oncegate_core::settings::{
    Field, Measure, Name, Shape, Value, Warnings,
    forms::{GIB, MIB},
};
use oncegate_ledger::{
    Password,
    backend::Backend,
    section::{BodyLimit, Common, Section, access::are_local},
};

use super::{
    drivers::{self, section::StoreSection},
    settings::{AfterRestart, MAX_STORED_BODY, Options, Settings},
    store::Driver,
};

/// A database, and how its gateways use it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Configured {
    pub database: Database,
    pub options: Options,
}

/// The database of a shared ledger.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Database {
    #[cfg(feature = "postgres")]
    Postgres(drivers::postgres::Settings),
    #[cfg(feature = "redis")]
    Redis(drivers::redis::Settings),
    #[cfg(feature = "etcd")]
    Etcd(drivers::etcd::Settings),
}

/// Evaluates an expression with the settings of whichever database it is.
macro_rules! each {
    ($database:expr, $settings:ident => $then:expr) => {
        match $database {
            #[cfg(feature = "postgres")]
            Database::Postgres($settings) => $then,
            #[cfg(feature = "redis")]
            Database::Redis($settings) => $then,
            #[cfg(feature = "etcd")]
            Database::Etcd($settings) => $then,
        }
    };
}

/// The kinds of ledger whose failovers can lose writes.
const WRITE_BACK_KINDS: [&str; 2] = ["postgres", "redis"];

pub const WRITE_BACK: Field = Field::default(
    "write_back",
    "64MiB",
    Shape::AnyOf(&[Shape::OneOf(&["off"]), Shape::Number(Measure::Size, MIB..=16 * GIB)]),
    "With `kind: postgres` or `redis`: the memory for the last changes of keys. The gateway writes them back if a failover loses them. With `off`, any loss stops the ledger.",
)
.only_for(&WRITE_BACK_KINDS);

/// Refuses `write_back` in the section `ledger` of a `kind` that has no use for it.
pub fn refuse_write_back(ledger: &Value<'_>, kind: &str) {
    if let Some(field) = ledger.named("write_back").filter(|_| !WRITE_BACK_KINDS.contains(&kind)) {
        field.error("only works with `kind: postgres` or `redis`", "leave it out");
    }
}

// === impl Configured ===

impl Configured {
    /// Reads the part of the section `ledger` that `kind` names.
    pub fn read(ledger: &Value<'_>, kind: &str) -> Option<Self> {
        let (read, example): (fn(&Value<'_>) -> Option<Database>, _) = match kind {
            #[cfg(feature = "postgres")]
            "postgres" => (
                |it| drivers::postgres::Settings::read(it).map(Database::Postgres),
                "{ url: \"${DATABASE_URL}\" }",
            ),
            #[cfg(feature = "redis")]
            "redis" => {
                (|it| drivers::redis::read(it).map(Database::Redis), "{ hosts: [redis:6379] }")
            }
            #[cfg(feature = "etcd")]
            "etcd" => (|it| drivers::etcd::read(it).map(Database::Etcd), "{ hosts: [etcd:2379] }"),
            _ => return None,
        };
        let Some(section) = ledger.get(kind) else {
            let wrong = format!("`kind: {kind}` has no `{kind}` section");
            ledger.error(&wrong, &format!("write one like `{kind}: {example}`"));
            return None;
        };
        let database = read(&section)?;
        let write_back = match ledger.get("write_back").filter(|_| WRITE_BACK_KINDS.contains(&kind))
        {
            Some(size) if size.text()? != "off" => {
                size.number(Measure::Size)?.try_into().unwrap_or(usize::MAX)
            }
            Some(_) | None => 0,
        };
        Some(Self { database, options: Options::read(&section, write_back)? })
    }

    /// Connects to nothing yet.
    pub fn driver(&self) -> Arc<dyn Driver> {
        each!(&self.database, settings => Arc::new(settings.clone()))
    }
}

impl Section for Configured {
    fn backend(&self, common: Common) -> Box<dyn Backend> {
        Box::new(Settings::new(self.driver(), self.options, common))
    }

    fn session_timeout(&self) -> Option<Duration> {
        Some(self.options.session_timeout)
    }

    fn body_limit(&self) -> Option<BodyLimit> {
        Some(BodyLimit {
            bytes: MAX_STORED_BODY as u64,
            wrong: "is too large: this kind of ledger can't store such a response",
            right: format!("write {}KiB or less", MAX_STORED_BODY / 1024),
        })
    }

    fn place_of_rules(&self) -> Option<&'static str> {
        Some("the ledger")
    }

    fn warn(&self, warnings: &mut Warnings<'_>, ssl_mode: &str) {
        let store: &dyn StoreSection = each!(&self.database, settings => settings as _);
        let (kind, is_remote) = (store.kind(), !are_local(store.servers()));
        if is_remote && store.tls().is_none() {
            let right = store.tls_remedy();
            let text = format!("others on the network can read the stored responses; {right}");
            warnings.warn(Name::LedgerWithoutTls, &["ledger", kind], &text);
        }
        if is_remote && store.is_anonymous() && store.tls().is_none_or(|tls| tls.identity.is_none())
        {
            warnings.refuse(
                Name::LedgerAuth,
                &["ledger", kind],
                "anyone who reaches the servers can read and change stored responses; write \
                 `password`, or a client certificate in `tls`",
            );
        }
        store.warn(warnings, ssl_mode);
        if self.options.after_restart == AfterRestart::Trust {
            let path = ["ledger", kind, "after_restart"];
            warnings.warn(Name::LedgerTrust, &path, store.risk_of_trust());
        }
        store.tls().inspect(|files| warnings.certificates(files));
    }

    fn passwords_mut(&mut self) -> Vec<&mut Password> {
        each!(&mut self.database, settings => settings.password_mut()).into_iter().collect()
    }
}
