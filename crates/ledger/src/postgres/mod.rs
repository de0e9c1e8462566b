//! Connections to PostgreSQL, for the ledger and for the record store.

#[cfg(feature = "postgres")]
mod connect;
#[cfg(feature = "postgres")]
mod error;
mod login;
#[cfg(feature = "postgres")]
mod product;
#[cfg(all(feature = "postgres", any(test, feature = "testing")))]
#[allow(clippy::unwrap_used, reason = "tests may panic")]
pub mod servers;
mod url;

pub use self::login::Login;
pub(crate) use self::url::Beside;
#[cfg(feature = "postgres")]
pub use self::{
    connect::{Address, CONNECT_TIMEOUT, Task, config, connect, connect_at},
    error::{Explanation, Failure, Purpose, explained},
    product::ensure_postgres,
};
