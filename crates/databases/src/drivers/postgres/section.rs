//! The section `ledger.postgres`.

use oncegate_core::{
    section,
    settings::{Field, Warnings},
    tls::Files,
};
use oncegate_ledger::{
    Password,
    postgres::Login,
    section::{
        access::{HOSTS, TLS},
        postgres::{DATABASE, ROLE, ROLE_PASSWORD, URL, read_login, warn_about_ssl_mode},
    },
};

use crate::{
    drivers::section::StoreSection,
    settings::{AFTER_RESTART, SESSION_TIMEOUT, SESSIONS},
};

section! {
    fn read(section);

    /// How to reach the servers.
    #[derive(Clone, Debug, PartialEq, Eq)]
    pub struct Settings {
        pub login: Login = URL; Field::mandatory(
            "hosts",
            HOSTS,
            "The primary and its standbys, in any order. The gateway uses the one that accepts writes. Leave it out with `url`.",
        )
        .unless("url"); DATABASE; ROLE; ROLE_PASSWORD; TLS => read_login(section),
    }
    also [SESSIONS, SESSION_TIMEOUT, AFTER_RESTART]
}

impl StoreSection for Settings {
    fn tls(&self) -> Option<&Files> {
        self.login.tls.as_ref()
    }

    fn password_mut(&mut self) -> Option<&mut Password> {
        self.login.password.as_mut()
    }

    /// PostgreSQL refuses other machines unless its operator has let them in.
    fn is_anonymous(&self) -> bool {
        false
    }

    fn tls_remedy(&self) -> &'static str {
        "write `tls`, or `sslmode=verify-full` in the URL"
    }

    fn warn(&self, warnings: &mut Warnings<'_>, ssl_mode: &str) {
        let tls = (self.tls(), &self.login.name_check);
        warn_about_ssl_mode(warnings, &["ledger", "postgres"], tls, ssl_mode);
    }
}
