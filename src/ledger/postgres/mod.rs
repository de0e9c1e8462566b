//! Connections to PostgreSQL, for the ledger and for the record store.

mod connect;
mod error;
mod login;
#[cfg(test)]
pub(super) mod tests;
mod url;

#[cfg(test)]
pub(super) use self::connect::config;
pub(super) use self::{
    connect::{Address, CONNECT_TIMEOUT, Task, connect},
    error::{Failure, Purpose, explained},
};
pub(crate) use self::{login::Login, url::Beside};
