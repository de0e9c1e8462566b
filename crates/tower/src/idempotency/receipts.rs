//! Judges the responses of an API that records each request under its receipt.

use http::{HeaderValue, response::Parts};
use oncegate_core::domain::Receipt;

use super::response_rules::Meaning;
use crate::{arbiter::Disposition, call::Guarantee, message::headers::set_should_retry};

/// One send of a request with a receipt.
#[derive(Clone, Copy)]
pub(super) struct Receipted<'a> {
    pub(super) receipt: &'a HeaderValue,
    pub(super) guarantee: &'a Guarantee,
    /// Whether an earlier attempt may have run.
    pub(super) is_retry: bool,
    /// Whether an earlier send of this attempt has broken. The ledger doesn't know that.
    pub(super) is_resend: bool,
}

// === impl Receipted ===

impl Receipted<'_> {
    /// Removes the echo from a response, and returns whether it was the right one. Call it before the
    /// body is read: if that breaks, a server without the middleware must not get the request again.
    pub(super) fn take_echo(&self, response: &mut Parts) -> bool {
        let echo = response.headers.remove(Receipt::HEADER);
        let is_echoed = echo.is_some_and(|echo| echo == self.receipt);
        if response.status.is_success() && !is_echoed {
            self.guarantee.suspend(
                "a successful response does not repeat Idempotency-Receipt, so a server lacks the \
                 middleware, and a retry there can run twice; add it to all servers, then reload",
            );
        }
        is_echoed
    }

    /// Corrects what a response means `by_route`, and advises the client.
    pub(super) fn judge(
        &self,
        response: &mut Parts,
        is_echoed: bool,
        by_route: Meaning,
    ) -> Meaning {
        let status = response.status;
        let may_have_run = self.is_retry || self.is_resend;
        let disposition = match by_route {
            // The API would give the same response to each retry.
            _ if is_echoed && Receipt::keeps(status) => Some(Disposition::Store),
            _ if status.is_success() => None,
            // It comes from outside the middleware, or was rolled back. It says nothing about a commit.
            Meaning::Answered(Disposition::Store) if may_have_run || !Receipt::keeps(status) => {
                Some(Disposition::Unknown)
            }
            Meaning::Answered(Disposition::Release) if self.is_resend => Some(Disposition::Unknown),
            Meaning::Answered(_) | Meaning::InUse => None,
        };
        let meaning = disposition.map_or(by_route, Meaning::Answered);
        if meaning != Meaning::Answered(Disposition::Store) && self.guarantee.holds() {
            set_should_retry(&mut response.headers, true);
        }
        meaning
    }
}
