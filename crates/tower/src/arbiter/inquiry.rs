//! Asks the upstream about an unknown outcome before a retry is refused.

use std::fmt;

use http::HeaderMap;
use oncegate_core::domain::KeyId;
use oncegate_ledger::BoxFuture;

/// Finds out how unknown attempts ended, and settles their keys in the ledger.
pub trait Inquiry: fmt::Debug + Send + Sync + 'static {
    /// Asks the upstream once about `key`. `caller` holds the headers of a client's request with that key. The
    /// inquiry starts when this is called, and goes on even if the future is dropped.
    fn inquire(&self, key: KeyId, caller: &HeaderMap) -> BoxFuture<'_, Inquired>;
}

/// The result of asking the upstream about a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Inquired {
    /// The key is no longer unknown, so the caller should ask the ledger again.
    Settled,
    /// The outcome is still unknown. The gateway will ask the upstream again later.
    Open,
    /// The gateway has no way to ask about this key.
    Never,
}
