//! What happens to one key, from its intent to its expiry. **This folder keeps a key from running twice.**
//!
//! A request writes an *intent* before it calls the API, and later replaces that intent with its outcome. Each
//! write names the version of the row that it replaces. The writes travel in the batches of a `session`.
//!
//! | file | job |
//! |---|---|
//! | `begin.rs` | Inserts the intent, or finds out why the request may not run. Handles a lost reply to that insert. |
//! | `held.rs` | Stores the response, an unknown outcome or a release, also in a later session or after a failover. |
//! | `look.rs` | Reads a key, and finds out whether the session that holds it still lives. |
//! | `renew.rs` | Restarts the retention of a value that the store has acknowledged late. |
//! | `waiters.rs`, `poll.rs` | Let a retry wait for a running request, and wake it when the key changes. |
//! | `sweep.rs` | Deletes expired rows and the markers of releases, and counts the unknown keys. |
//! | `watch.rs` | Stores the requests of routes in shadow mode, their counts, and the probe's notes. |
//! | `page.rs` | Reads a range of rows, one page at a time. |

pub(crate) mod begin;
mod held;
pub(crate) mod look;
pub(crate) mod page;
pub(crate) mod poll;
pub(crate) mod renew;
pub(crate) mod sweep;
pub(crate) mod waiters;
pub(crate) mod watch;
