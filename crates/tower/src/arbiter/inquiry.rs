//! Asks the upstream about an unknown outcome before a retry is refused.

use std::fmt;

use http::HeaderMap;
use oncegate_core::domain::KeyId;
use oncegate_ledger::BoxFuture;

/// Finds out how unknown attempts ended, and settles their keys in the ledger.
pub trait Inquiry: fmt::Debug + Send + Sync + 'static {
    /// Asks once about `key`. `caller` are the headers of a request with it. The question begins at
    /// once, and goes on if the future is dropped.
    fn inquire(&self, key: KeyId, caller: &HeaderMap) -> BoxFuture<'_, Inquired>;
}

/// The result of a question.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Inquired {
    /// The ledger may have an answer by now.
    Settled,
    /// The outcome is still unknown. It will be asked again.
    Open,
    /// The gateway has no way to ask about this key.
    Never,
}
