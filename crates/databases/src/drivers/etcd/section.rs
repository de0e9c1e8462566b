//! The section `ledger.etcd`.

use oncegate_core::{
    section,
    settings::{
        Field, Measure, Shape, Text, Value,
        forms::{GIB, MIB},
    },
    tls::{Files, NameCheck},
};
use oncegate_ledger::{
    Password,
    section::access::{Access, HOSTS, NAME, TLS, read_access},
};

use super::known::Known;
use crate::{
    drivers::{
        fields::{is_plain, needs, read_prefix},
        section::StoreSection,
    },
    settings::{AFTER_RESTART, SESSION_TIMEOUT, SESSIONS},
};

section! {
    fn read(section, access: Access, prefix: String);

    /// How to reach the members.
    #[derive(Clone, Debug, PartialEq, Eq)]
    pub struct Settings {
        /// Each as `host:port`. Never empty.
        pub hosts: Vec<String> = Field::mandatory("hosts", HOSTS, "The client addresses of the members, in any order.") => Some(access.hosts),
        /// The start of the ledger's keys in etcd, like `/oncegate`.
        pub prefix: String = Field::default(
            "prefix",
            "/oncegate",
            Shape::Text(PREFIX),
            "The start of the ledger's keys in etcd. Gateways with the same prefix share their keys.",
        ) => Some(prefix),
        pub user: Option<String> = Field::optional("user", NAME, "The user, if etcd has authentication. Needs `password`.") => Some(access.user),
        pub password: Option<Password> = Field::optional("password", Shape::Password, "The password of `user`. Use `${file:PATH}`.") => Some(access.password),
        pub tls: Option<Files> = TLS => Some(access.tls),
        pub name_check: NameCheck => Some(access.name_check.unwrap_or_default()),
        /// The `--quota-backend-bytes` of the members.
        pub quota: u64 = Field::default(
            "quota",
            "2GiB",
            Shape::Number(Measure::Size, MIB..=1024 * GIB),
            "Must be the same as `--quota-backend-bytes` of the members. At 80% of it, requests with new keys get 503.",
        ),
        /// What the connections know about the members.
        pub known: Known => Some(Known::default()),
    }
    also [SESSIONS, SESSION_TIMEOUT, AFTER_RESTART]
}

const PREFIX: Text = Text {
    pattern: "(/[A-Za-z0-9._-]+)+",
    form: "a path like `/oncegate`, with up to 128 characters",
};

pub(crate) fn read(section: &Value<'_>) -> Option<Settings> {
    let is_step = |step: &str| !step.is_empty() && step.bytes().all(is_plain);
    let is_path = |text: &str| text.strip_prefix('/').is_some_and(|it| it.split('/').all(is_step));
    let prefix = read_prefix(section, is_path, &PREFIX.advice());
    needs(section, "user", "password");
    needs(section, "password", "user");
    Settings::read(section, read_access(section)?, prefix?)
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
}
