//! Why a request got no answer, and whether the upstream may have run it.

use oncegate_core::BoxError;

/// Why an upstream gave no complete answer.
#[derive(Debug, thiserror::Error)]
pub enum UpstreamError {
    /// No address was healthy or accepted a connection, or every connection ended before a byte was
    /// sent.
    #[error("no byte of the request was sent")]
    NotSent(#[source] BoxError),
    /// The key's lease had expired before the first byte, so nothing was sent.
    #[error("the lease on the key expired before the first byte was sent")]
    Lapsed,
    /// After bytes were sent, the connection broke, or the answer was cut, too long or not HTTP.
    #[error("the call failed after bytes were sent")]
    Interrupted(#[source] BoxError),
    /// After bytes were sent, the answer took too long.
    #[error("the upstream did not answer in time")]
    TimedOut,
    /// The client's body failed while it was forwarded, maybe after bytes were sent.
    #[error("the client's body failed while it was forwarded")]
    RequestBody(#[source] BoxError),
}

/// Marks an answer that proves that the request reached no server, or that its body did not.
#[derive(Clone, Copy, Debug)]
pub struct NotSentByBalancer;

// === impl UpstreamError ===

impl UpstreamError {
    /// Whether the upstream may have received a byte.
    ///
    /// The match has no wildcard, so that a new variant must answer this question.
    pub fn may_have_run(&self) -> bool {
        match self {
            Self::NotSent(_) | Self::Lapsed => false,
            Self::Interrupted(_) | Self::TimedOut | Self::RequestBody(_) => true,
        }
    }

    /// The value of the error's attribute in traces.
    pub const fn label(&self) -> &'static str {
        match self {
            Self::NotSent(_) => "not_sent",
            Self::Lapsed => "lapsed",
            Self::Interrupted(_) => "interrupted",
            Self::TimedOut => "timed_out",
            Self::RequestBody(_) => "request_body",
        }
    }
}
