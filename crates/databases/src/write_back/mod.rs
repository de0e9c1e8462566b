//! What a gateway remembers, so that it notices lost writes and can repair them. **This folder keeps a failover
//! from losing a key.**
//!
//! It has the memory and the rules. The steps that use them are `check.rs`, `restore.rs` and `lost_keys.rs` in
//! `session`. With etcd or `write_back: off`, nothing is written back, and a loss stops the ledger.
//! The results of probes and the report's counts are never written back.
//!
//! | file | job |
//! |---|---|
//! | `witness.rs` | Notices a loss, because the counter in the session's row is lower than the acknowledged one. |
//! | `journal.rs` | Keeps the last changes and replayed responses within `ledger.write_back`, and finds those that a server lacks. |
//! | `merge.rs` | Decides between a lost value and the one that the store has now, also if the key may have run twice. |
//! | `known_sessions.rs` | Remembers the other gateways, so that a roll call waits for one whose session was lost, too. |
//! | `history.rs` | Remembers the servers that this gateway has left, and a loss. It returns to such a server only after `accept-loss`. |
//! | `losses.rs` | Stores what each session of a stopped ledger has lost, and sums that up for `doctor` and `accept-loss`. |

pub(crate) mod history;
pub(crate) mod journal;
pub(crate) mod known_sessions;
pub(crate) mod losses;
pub(crate) mod merge;
pub(crate) mod witness;
