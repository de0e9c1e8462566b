//! What the protocol stores, and how it talks to a database. The code for each database is in `drivers`.
//!
//! | file | job |
//! |---|---|
//! | `contract.rs` | Says what a driver must offer: rows with versions, and batches that name their server and guards. |
//! | `rows.rs` | Has the stored format of each row, including the *head*, which says whether the ledger is stopped. |
//! | `value.rs` | Converts between the row of a key and its state. Defines the *marker*, which stands for a release. |
//! | `connection.rs` | Calls a store within a time limit, and reads and writes the head. |
//! | `successor.rs` | Follows a server's name to its new address, without a failed call. |
//! | `invariants.rs` | Has the rules that each batch obeys, for debug assertions. |

pub(crate) mod connection;
mod contract;
mod invariants;
pub(crate) mod rows;
mod successor;
pub(crate) mod value;

#[cfg(any(test, feature = "testing", feature = "postgres", feature = "redis"))]
pub(crate) use self::contract::MAX_GROWN_CHANGES;
pub(crate) use self::contract::{
    ALONE, Applied, Batch, Change, ChangeResult, Driver, Expect, MAX_BATCH_BYTES, MAX_CHANGES,
    MAX_LOGIN, MAX_PAGE, Mark, Range, Row, Scan, Standby, Status, Store, StoreError, server_name,
};
