//! Decides whether a key is read before an attempt begins.

use std::sync::atomic::{AtomicUsize, Ordering};

use crate::session::MANY_STEPS;

/// How many new keys came in a row.
///
/// A key that exists must be read, to replay its response. A new key need not be, because the transaction
/// that begins it is refused if the key exists. But the changes of many keys share a transaction, and after a
/// refusal all the others must be sent again. So reads are left out only after [`MANY_STEPS`] new keys in a
/// row.
#[derive(Debug, Default)]
pub(crate) struct NewKeys(AtomicUsize);

// === impl NewKeys ===

impl NewKeys {
    pub(super) fn are_likely(&self) -> bool {
        self.0.load(Ordering::Relaxed) >= MANY_STEPS
    }

    pub(super) fn began_one(&self) {
        self.0.fetch_add(1, Ordering::Relaxed);
    }

    pub(super) fn found_existing(&self) {
        self.0.store(0, Ordering::Relaxed);
    }
}
