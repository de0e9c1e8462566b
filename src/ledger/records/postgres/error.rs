//! Explains the errors of PostgreSQL, and says what to do about them.

use std::{error::Error as _, io, iter::successors};

use tokio_postgres::{Error, error::SqlState};

use crate::{
    ledger::records::StoreError,
    telemetry::Chain,
    tls::{Advice, Files, rustls_error},
};

/// What happened at `host`. Never contains a password.
pub(super) fn explained(host: &str, error: &Error) -> StoreError {
    let Some(code) = error.code() else {
        if is_read_only(error) {
            return StoreError::Unavailable(format!("{host} takes no writes"));
        }
        return StoreError::Unavailable(format!("{host}: {}", Chain(error)));
    };
    let said = error.as_db_error().map_or_else(|| error.to_string(), |it| it.message().to_owned());
    let said = format!("{host}: {said}");
    let remedy = match code {
        code if *code == SqlState::UNDEFINED_TABLE || *code == SqlState::INVALID_SCHEMA_NAME => {
            "let the owner of the database run what `oncegate records schema` prints"
        }
        code if *code == SqlState::INSUFFICIENT_PRIVILEGE => {
            "give the user the rights at the end of `oncegate records schema`"
        }
        code if *code == SqlState::INVALID_PASSWORD
            || *code == SqlState::INVALID_AUTHORIZATION_SPECIFICATION =>
        {
            "correct ledger.records.postgres.user and password, or the server's pg_hba.conf"
        }
        code if *code == SqlState::INVALID_CATALOG_NAME => {
            "correct ledger.records.postgres.database"
        }
        _ => return StoreError::Unavailable(said),
    };
    StoreError::Unusable(format!("{said}; {remedy}"))
}

/// Whether the client library gave up because it found no primary.
fn is_read_only(error: &Error) -> bool {
    let cause = error.source().and_then(|cause| cause.downcast_ref::<io::Error>());
    cause.is_some_and(|cause| {
        cause.kind() == io::ErrorKind::PermissionDenied && cause.raw_os_error().is_none()
    })
}

/// What happened when `host` was to use TLS.
pub(super) fn explained_with_tls(host: &str, error: &Error, files: &Files) -> StoreError {
    let mut sources = successors(error.source(), |error| (*error).source());
    let refused = sources.find_map(|error| rustls_error(error.downcast_ref::<io::Error>()?));
    let Some(refused) = refused else { return explained(host, error) };
    let advice = Advice {
        section: files.section.to_string(),
        name: "ledger.records.postgres.hosts".to_owned(),
        no_tls: "set `ssl = on` in its postgresql.conf".to_owned(),
        has_identity: files.identity.is_some(),
    };
    StoreError::Unavailable(format!("{host} {}", advice.tls(refused)))
}
