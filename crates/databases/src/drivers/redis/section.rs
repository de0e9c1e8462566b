//! The section `ledger.redis`.

use oncegate_core::{
    section,
    settings::{Field, Measure, Name, Shape, Text, Value, Warnings, Words, certificates},
    tls::{Files, NameCheck, Side},
    words,
};
use oncegate_ledger::{
    Password,
    section::{
        access::{
            Access, HOSTS, NAME, TLS, check_hosts, read_access, refuse_overruled, url_text, usable,
        },
        postgres::URL,
    },
};

use super::url::Url;
use crate::{
    drivers::{
        fields::{is_plain, needs, read_prefix},
        section::StoreSection,
    },
    settings::{AFTER_RESTART, AfterRestart, SESSION_TIMEOUT, SESSIONS},
};

section! {
    fn read(section, access: Access, prefix: String, database: u16);

    /// How to reach the servers.
    #[derive(Clone, Debug, PartialEq, Eq)]
    pub struct Settings {
        /// Each as `host:port`. Never empty.
        pub hosts: Vec<String> = Field {
            about: "A URL like `rediss://user:password@host:6379/0`, instead of `hosts`. `redis://` is without TLS. Use `${file:PATH}`.",
            ..URL
        }; Field::mandatory(
            "hosts",
            HOSTS,
            "The primary and its replicas, in any order. The gateway uses the one that accepts writes. Leave it out with `url`.",
        )
        .unless("url") => Some(access.hosts),
        /// The start of the names of the ledger's keys in Redis.
        pub prefix: String = Field::default(
            "prefix",
            "oncegate",
            Shape::Text(PREFIX),
            "The start of the names of the ledger's keys in Redis. Gateways with the same prefix share their keys. A cluster with one shard needs a hash tag, like `\"{oncegate}\"`.",
        ) => Some(prefix),
        pub database: u16 => Some(database),
        pub user: Option<String> = Field::optional("user", NAME, "The ACL user, if it is not the default one. Needs `password`.") => Some(access.user),
        pub password: Option<Password> = Field::optional("password", Shape::Password, "The password. Use `${file:PATH}`.") => Some(access.password),
        pub tls: Option<Files> = TLS => Some(access.tls),
        pub name_check: NameCheck => Some(access.name_check.unwrap_or_default()),
        /// How many replicas must have a batch before it counts as stored.
        pub min_replicas: usize = Field::default(
            "min_replicas",
            "0",
            Shape::Number(Measure::Count, 0..=16),
            "How many replicas must have a write before the gateway relies on it.",
        ),
        pub durability: Durability = Field::default(
            "durability",
            "fsync",
            Shape::OneOf(Durability::WORDS),
            "With `fsync`, the gateway uses only a server that syncs each write to disk and evicts nothing. With `unchecked` it uses any server, also one that forbids `CONFIG`.",
        ),
    }
    also [
        SESSIONS,
        SESSION_TIMEOUT,
        Field {
            about: "What happens if a gateway dies around a failover. With `verify`, protected requests get 503 until you run `oncegate doctor` and then `oncegate ledger accept-loss`. With `trust`, the others continue, and its last keys can run again. That needs `min_replicas` of 1 or more.",
            ..AFTER_RESTART
        },
    ]
}

/// What the gateway requires of the server's settings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Durability {
    /// It syncs each write to its disk, and evicts nothing.
    Fsync,
    Unchecked,
}

words!(Durability { Fsync = "fsync", Unchecked = "unchecked" });

const PREFIX: Text = Text {
    pattern: r"[A-Za-z0-9._:-]{1,128}|[A-Za-z0-9._:-]*\{[A-Za-z0-9._:-]+\}[A-Za-z0-9._:-]*",
    form: "up to 128 letters, digits, dots, colons, underscores and dashes, and at most one hash tag like `\"{pay}\"`",
};

pub(crate) fn read(section: &Value<'_>) -> Option<Settings> {
    let trusts = section.choice("after_restart") == Some(AfterRestart::Trust);
    if trusts && section.count("min_replicas") == Some(0) {
        section.get("after_restart")?.error(
            "`trust` is not safe while no replica has to confirm a write",
            "write `min_replicas: 1`, or `verify`",
        );
    }
    let is_name = |text: &str| text.bytes().all(|byte| is_plain(byte) || byte == b':');
    let is_prefix = |text: &str| match text
        .split_once('{')
        .and_then(|(start, rest)| Some((start, rest.split_once('}')?)))
    {
        Some((start, (tag, end))) => !tag.is_empty() && [start, tag, end].into_iter().all(is_name),
        None => is_name(text),
    };
    let prefix = read_prefix(section, is_prefix, &PREFIX.advice());
    let (access, database) = if let Some(url) = section.get("url") {
        with_url(section, &url, read_access(section))?
    } else {
        needs(section, "user", "password");
        (read_access(section)?, 0)
    };
    Settings::read(section, access, prefix?, database)
}

/// Adds what the URL of Redis says. Also returns its database.
fn with_url(section: &Value<'_>, url: &Value<'_>, access: Option<Access>) -> Option<(Access, u16)> {
    let (given, text) = access.zip(url_text(section, url))?;
    let read =
        Url::read(text.as_bytes()).map_err(|error| url.error(&error.wrong, error.right)).ok()?;
    let (user, password) =
        (read.user.or(given.user.clone()), read.password.or(given.password.clone()));
    refuse_overruled(section, user != given.user, password != given.password);
    let tls = given.tls.or_else(|| {
        let section = format!("{}.tls", section.path).into();
        read.has_tls.then_some(Files { section, side: Side::Client, ca: None, identity: None })
    });
    if let Some(files) = &tls {
        check_hosts(url, &read.hosts)?;
        certificates::check(url, files.clone(), usable)?;
    }
    if let Some(what) = given.name_check.as_ref().and_then(|it| it.lacks_ca(tls.as_ref())) {
        section.get("tls")?.error(
            &format!("has no `ca`, which is needed {what}"),
            "write the path of your CA there",
        );
        return None;
    }
    if user.is_some() && password.is_none() {
        url.error(
            "has a user, but no password",
            "write it like `redis://:password@host`, or set `password`",
        );
        return None;
    }
    Some((Access { hosts: read.hosts, user, password, tls, ..given }, read.database))
}

impl StoreSection for Settings {
    fn tls(&self) -> Option<&Files> {
        self.tls.as_ref()
    }

    fn password_mut(&mut self) -> Option<&mut Password> {
        self.password.as_mut()
    }

    fn is_anonymous(&self) -> bool {
        self.password.is_none()
    }

    fn risk_of_trust(&self) -> &'static str {
        "keys can run twice: those of a dead gateway within the replication lag, and all during a \
         partition that leaves a primary with a replica on each side; write `verify` unless all \
         routes have receipts"
    }

    fn warn(&self, warnings: &mut Warnings<'_>, _ssl_mode: &str) {
        if self.durability == Durability::Unchecked {
            warnings.warn(
                Name::LedgerUnchecked,
                &["ledger", "redis", "durability"],
                "a server that doesn't sync each write, or evicts keys, can lose keys, and their \
                 retries can run again; write `fsync` if the server allows `CONFIG`",
            );
        }
    }
}
