//! Turns the errors of PostgreSQL into those of the record store.

use oncegate_ledger::postgres::{self, Failure, Purpose};

use crate::record_store::StoreError;

/// What happened at `host`. Never contains a password.
pub(super) fn explained(host: &str, error: &tokio_postgres::Error) -> StoreError {
    of_store(postgres::explained(Purpose::Records, host, error))
}

pub(super) fn of_store(failure: Failure) -> StoreError {
    match failure {
        Failure::Unavailable(text) | Failure::Tls(text) => {
            StoreError::Unavailable(text.to_string())
        }
        Failure::Login(text) | Failure::Unusable(text) => StoreError::Unusable(text.to_string()),
    }
}
