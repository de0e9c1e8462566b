//! The settings of a connection to PostgreSQL, for a ledger or a record store.

use oncegate_core::{
    settings::{Field, Name, Shape, Value, Warnings, certificates},
    tls::{Files, NameCheck},
};

use super::access::{Access, NAME, check_hosts, read_access, refuse_overruled, url_text, usable};
use crate::postgres::{Beside, Login};

/// The role in PostgreSQL, unless the file names one.
const DEFAULT_ROLE: &str = "oncegate";

pub const URL: Field = Field::optional(
    "url",
    Shape::Password,
    "A URL like `postgres://user:password@host:5432/database?sslmode=verify-full`, instead of `hosts` and `database`. Use `${file:PATH}`.",
);

pub const DATABASE: Field =
    Field::default("database", "oncegate", NAME, "The name of the database.").unless("url");

pub const ROLE: Field =
    Field::default("user", DEFAULT_ROLE, NAME, "The role that the gateway uses.").unless("url");

pub const ROLE_PASSWORD: Field =
    Field::optional("password", Shape::Password, "The password of the role. Use `${file:PATH}`.");

/// Reads how to log in to PostgreSQL, for a ledger or a record store.
pub fn read_login(section: &Value<'_>) -> Option<Login> {
    let access = read_access(section);
    let Some(url) = section.get("url") else {
        let Access { hosts, user, password, tls, name_check } = access?;
        let name_check = name_check.unwrap_or_default();
        let database = section.get("database")?.text()?.to_owned();
        return Some(Login { hosts, database, user: user?, password, tls, name_check });
    };
    let text = url_text(section, &url);
    let (Access { user, password, tls, name_check, .. }, text) = access.zip(text)?;
    let beside = Beside {
        section: &section.path,
        user: user.as_deref().unwrap_or(DEFAULT_ROLE),
        password: password.clone(),
        tls: tls.clone(),
        name_check,
    };
    let login = Login::from_url(text.as_bytes(), beside);
    let login = login.map_err(|error| url.error(&error.wrong, error.right)).ok()?;
    refuse_overruled(
        section,
        user.is_some_and(|user| user != login.user),
        password.is_some() && password != login.password,
    );
    let Some(files) = &login.tls else { return Some(login) };
    check_hosts(&url, &login.hosts)?;
    // The URL can name files of its own.
    if login.tls != tls {
        certificates::check(&url, files.clone(), usable)?;
    }
    Some(login)
}

/// Other clients of PostgreSQL read the variable `PGSSLMODE`, whose value is `mode`.
pub fn warn_about_ssl_mode(
    warnings: &mut Warnings<'_>,
    path: &[&str],
    (tls, name_check): (Option<&Files>, &NameCheck),
    mode: &str,
) {
    let effect = match mode {
        "require" | "verify-ca" | "verify-full" if tls.is_none() => "connects in clear text",
        "verify-full" if *name_check == NameCheck::Skipped => "doesn't check the server's name",
        _ => return,
    };
    let text = format!(
        "the gateway ignores `PGSSLMODE={mode}`, and {effect}; write `sslmode={mode}` in the URL, or set `tls`"
    );
    warnings.warn(Name::PgSslMode, path, &text);
}
