//! Reads a `postgres://` URL, as hosting services hand it out.
//!
//! The parser of `tokio-postgres` refuses `verify-full` and `sslrootcert`, and quotes its input.

#[cfg(test)]
mod tests;

use std::path::PathBuf;

use oncegate_core::{
    domain::Secret,
    tls::{Files, IdentityFiles, NameCheck, Side},
};

use super::login::Login;
use crate::{
    Password,
    url::{Form, Url, UrlError, decoded, mistake},
};

/// The other settings in the section of a URL.
#[derive(Debug)]
pub(crate) struct Beside<'a> {
    /// Like `ledger.postgres`.
    pub(crate) section: &'a str,
    /// Used if the URL has none, like `password`.
    pub(crate) user: &'a str,
    pub(crate) password: Option<Password>,
    pub(crate) tls: Option<Files>,
    /// `None` if `tls` has neither `server_name` nor `verify`.
    pub(crate) name_check: Option<NameCheck>,
}

/// The parameters after the `?`.
#[derive(Default)]
struct Parameters {
    user: Option<String>,
    password: Option<String>,
    database: Option<String>,
    mode: Option<String>,
    binds_channel: bool,
    ca: Option<String>,
    certificate: Option<String>,
    private_key: Option<String>,
}

const FORM: Form = Form {
    product: "PostgreSQL",
    schemes: &["postgres", "postgresql"],
    default_port: "5432",
    right: "write it like `postgres://user:password@host:5432/database?sslmode=require`",
};

/// They tune other clients, and change neither the database nor who can read the connection.
const IGNORED: [&str; 19] = [
    "application_name",
    "client_encoding",
    "connect_timeout",
    "connection_limit",
    "fallback_application_name",
    "keepalives",
    "keepalives_count",
    "keepalives_idle",
    "keepalives_interval",
    "load_balance_hosts",
    "pgbouncer",
    "pool_timeout",
    "schema",
    "sslnegotiation",
    "supa",
    "target_session_attrs",
    "tcp_user_timeout",
    "uselibpqcompat",
    "workaround",
];

// === impl Login ===

impl Login {
    /// Reads a URL that has no settings beside it. The user is empty if the URL names none.
    pub fn parse(url: &str, source: &str) -> Result<Self, UrlError> {
        let beside =
            Beside { section: source, user: "", password: None, tls: None, name_check: None };
        Self::from_url(url.as_bytes(), beside)
    }

    pub(crate) fn from_url(url: &[u8], beside: Beside<'_>) -> Result<Self, UrlError> {
        let Url { user, password, hosts, database, query, .. } = FORM.split(url)?;
        let parameters = Parameters::read(query)?;
        let tls = parameters.tls(beside.section, beside.tls)?;
        let name_check = parameters.name_check(tls.as_ref(), beside.name_check)?;
        let user = parameters.user.or(decoded(user)?).unwrap_or_else(|| beside.user.to_owned());
        let password = parameters.password.or(decoded(password)?);
        Ok(Self {
            hosts,
            database: parameters.database.or(decoded(database)?).unwrap_or_else(|| user.clone()),
            user,
            password: password
                .map(|it| Password::new(Secret::new(it.into_bytes())))
                .or(beside.password),
            tls,
            name_check,
        })
    }
}

// === impl Parameters ===

impl Parameters {
    fn read(query: &str) -> Result<Self, UrlError> {
        let mut read = Self::default();
        for (parameter, number) in query.split('&').filter(|it| !it.is_empty()).zip(1..) {
            let (name, value) = parameter.split_once('=').unwrap_or((parameter, ""));
            let value = decoded(value)?;
            match (name, value.as_deref().unwrap_or_default()) {
                ("user", _) => read.user = value,
                ("password", _) => read.password = value,
                ("dbname", _) => read.database = value,
                ("sslmode", _) => read.mode = value,
                ("ssl", "true") => read.mode = Some("require".to_owned()),
                ("sslrootcert", _) => read.ca = value,
                ("sslcert", _) => read.certificate = value,
                ("sslkey", _) => read.private_key = value,
                ("channel_binding", binding) => read.binds_channel = binding == "require",
                ("gssencmode", "disable" | "prefer") => {}
                ("gssencmode", _) => {
                    let wrong = "asks for GSSAPI encryption, which is not supported";
                    return Err(mistake(wrong, "write `sslmode=verify-full` instead"));
                }
                // Neon needs this only from clients that don't send the host's name with TLS.
                ("options", it) if it.starts_with("endpoint=") && !it.contains(' ') => {}
                ("options", _) => {
                    let right = "leave it out, and use `ALTER ROLE … SET`";
                    return Err(mistake(
                        "has the parameter `options`, which poolers refuse",
                        right,
                    ));
                }
                _ if IGNORED.contains(&name) => {}
                _ => {
                    let wrong = format!("has an unknown parameter in position {number}");
                    return Err(mistake(
                        wrong,
                        "leave it out; docs/stores/postgres.md lists the others",
                    ));
                }
            }
        }
        Ok(read)
    }

    /// If the URL and the section differ, the one that checks a name wins, or it is an error.
    fn name_check(
        &self,
        tls: Option<&Files>,
        given: Option<NameCheck>,
    ) -> Result<NameCheck, UrlError> {
        let check = match (self.mode.as_deref(), given) {
            (Some("verify-full"), Some(NameCheck::Skipped)) => {
                let wrong = "has `sslmode=verify-full`, but `tls` has `verify: ca`";
                return Err(mistake(wrong, "keep only one of them"));
            }
            (Some("verify-ca"), None) => NameCheck::Skipped,
            (_, given) => given.unwrap_or_default(),
        };
        match check.lacks_ca(tls) {
            Some(what) => {
                let right = "write the path of your CA into `sslrootcert` or `tls.ca`";
                Err(mistake(format!("names no CA, which is needed {what}"), right))
            }
            None => Ok(check),
        }
    }

    /// TLS always verifies the server, and is never given up if a server refuses it.
    fn tls(&self, section: &str, given: Option<Files>) -> Result<Option<Files>, UrlError> {
        let identity = match (&self.certificate, &self.private_key) {
            (Some(certificate), Some(private_key)) => Some(IdentityFiles {
                certificate: certificate.into(),
                private_key: private_key.into(),
            }),
            (None, None) => None,
            _ => return Err(mistake("has only one of `sslcert` and `sslkey`", "write both")),
        };
        let has_files = self.ca.is_some() || identity.is_some();
        let is_implied = given.is_some() || has_files || self.binds_channel;
        match (self.mode.as_deref(), is_implied) {
            (None | Some("disable"), false) => return Ok(None),
            (Some("require" | "verify-ca" | "verify-full"), _)
            | (None | Some("allow" | "prefer"), true) => {}
            (Some("disable"), true) => {
                let wrong = "has `sslmode=disable`, but other settings need TLS";
                return Err(mistake(wrong, "write `sslmode=require`, or leave those out"));
            }
            (Some(_), _) => {
                let wrong = "has an `sslmode` that is not supported";
                return Err(mistake(wrong, "write `sslmode=require` or `sslmode=disable`"));
            }
        }
        let ca = self.ca.as_ref().filter(|ca| *ca != "system").map(PathBuf::from);
        let Some(given) = given else {
            let section = format!("{section}.tls").into();
            return Ok(Some(Files { section, side: Side::Client, ca, identity }));
        };
        if (self.ca.is_some() && given.ca.is_some())
            || (identity.is_some() && given.identity.is_some())
        {
            return Err(mistake("names a file that `tls` names, too", "keep only one of them"));
        }
        Ok(Some(Files { ca: given.ca.or(ca), identity: given.identity.or(identity), ..given }))
    }
}
