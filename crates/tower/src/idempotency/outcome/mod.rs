//! Step 5 of a request's [path](super::path): decides what the end of a send means for the key, and what
//! the client is told about retries.
//!
//! [`decide`] is pure. Its test is a table.

#[cfg(test)]
mod tests;

use http::StatusCode;
use oncegate_core::domain::Receipt;

use super::response_rules::Meaning;
use crate::arbiter::Disposition::{Release, Store, Unknown};

/// How a send has ended.
#[derive(Clone, Copy, Debug)]
pub(super) enum SendResult {
    Response {
        head: HeadFacts,
        /// What the route's `response_rules` and `responses` say.
        by_route: Meaning,
        /// Whether the API has declined the payment, and all attempts were sent under the same UUID of
        /// `forward_key: replace`.
        is_decline: bool,
    },
    /// The body of the response broke, or came too late.
    Broken(HeadFacts),
    /// The client gets an error of the gateway, and its request may have run.
    Refused {
        /// Whether the request's intent has a resend mark, which records that the request carried its receipt
        /// or key. Without the mark, the API might not recognise a retry, so the route can't rely on the
        /// receipt or key.
        is_marked: bool,
        /// Whether the arbiter expects that a retry can still get a response: through another attempt, through
        /// the probe, or because the call is still running.
        can_settle: bool,
    },
}

/// The head of a response, and the sends before it.
#[derive(Clone, Copy, Debug)]
pub(super) struct HeadFacts {
    pub(super) status: StatusCode,
    pub(super) source: ResponseSource,
    /// Whether an earlier attempt may have run.
    pub(super) is_retry: bool,
    /// Whether the connection broke during an earlier send of this attempt. The ledger doesn't record single
    /// sends, so only this module can take that one into account.
    pub(super) is_resend: bool,
}

/// Where a response comes from, as far as the gateway can see.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct ResponseSource {
    /// A load balancer says that it has not sent the request on.
    pub(super) is_unsent: bool,
    /// The response repeats the receipt, so it comes from within the API's middleware.
    pub(super) is_echoed: bool,
}

/// What the route can rely on.
#[derive(Clone, Copy, Debug)]
pub(super) struct Terms {
    pub(super) resends: Resends,
    pub(super) has_probe: bool,
}

/// What makes it safe to send the retry of an unknown key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Resends {
    /// No retry is sent, or the route accepts a second run.
    WithoutGuarantee,
    WithKey,
    WithReceipt {
        /// False once a successful response has lacked the echo, which shows that a server has no receipt
        /// middleware.
        holds: bool,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct KeyDecision {
    pub(super) fate: Fate,
    /// Whether a retry can get a response. `None` leaves that to the API's headers, or to the refusal that follows.
    pub(super) should_retry: Option<bool>,
}

/// What becomes of the key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fate {
    /// The API has responded, and the `Meaning` decides about the key. Even after `Release`, the ledger frees
    /// the key only if no earlier attempt may have run.
    Answered(Meaning),
    /// The API has declined the payment, and its decision covers all attempts of the key. So the key is freed.
    Declined,
    NotSent,
    /// The request may have run, and nothing more is known.
    Lost,
}

pub(super) fn decide(result: SendResult, Terms { resends, has_probe }: Terms) -> KeyDecision {
    let has_receipts = matches!(resends, Resends::WithReceipt { .. });
    let (fate, should_retry) = match result {
        SendResult::Response { head, by_route, is_decline } => {
            let fate = of_response(head, by_route, is_decline, resends);
            let is_resent = matches!(resends, Resends::WithReceipt { holds: true });
            (fate, (is_resent && fate != Fate::Answered(Meaning::Answered(Store))).then_some(true))
        }
        SendResult::Broken(head) if head.source.is_unsent => (Fate::NotSent, None),
        // A success without the echo means that a server without the middleware has run the request, so a retry
        // would run it again. The status is stored as the cause of the unknown outcome, and no gateway resends
        // a key whose cause is a successful status.
        SendResult::Broken(head)
            if has_receipts && !head.source.is_echoed && head.status.is_success() =>
        {
            (Fate::Answered(Meaning::Answered(Unknown)), Some(has_probe))
        }
        SendResult::Broken(_) => (Fate::Lost, None),
        SendResult::Refused { is_marked, can_settle } => match resends {
            Resends::WithReceipt { holds: false } if is_marked => (Fate::Lost, Some(has_probe)),
            // Whether a retry can get a response depends on the number of attempts, which `can_settle` takes
            // from the ledger.
            Resends::WithReceipt { .. } | Resends::WithKey | Resends::WithoutGuarantee => {
                (Fate::Lost, Some(can_settle))
            }
        },
    };
    KeyDecision { fate, should_retry }
}

/// The order of the arms matters, because several can match the same response.
fn of_response(head: HeadFacts, by_route: Meaning, is_decline: bool, resends: Resends) -> Fate {
    let HeadFacts { status, source: ResponseSource { is_unsent, is_echoed }, is_retry, is_resend } =
        head;
    let has_receipts = matches!(resends, Resends::WithReceipt { .. });
    let is_limited = resends != Resends::WithoutGuarantee;
    let is_kept = Receipt::keeps(status);
    // With receipts, the first arm below handles the responses that the API has committed. Any other failure comes
    // from outside the middleware, or its transaction was rolled back. In both cases, it does not show whether
    // another send has committed.
    let is_failure = has_receipts && !status.is_success();
    // An echoed 5xx means that the API's handler ran and was rolled back. The handler may have called its
    // payment provider before it failed, and a rollback doesn't undo that.
    let may_have_run = is_retry || is_echoed && status.is_server_error();
    let disposition = match if is_unsent { Meaning::Answered(Release) } else { by_route } {
        // The API has committed this response with the receipt, and would give it to each retry.
        _ if is_echoed && is_kept => Store,
        Meaning::InUse => return Fate::Answered(Meaning::InUse),
        Meaning::Answered(Store) if is_failure && (is_retry || is_resend || !is_kept) => Unknown,
        Meaning::Answered(Release) if is_failure && is_resend => Unknown,
        Meaning::Answered(Release) if is_unsent => Release,
        // All attempts were sent under the same key, and the API repeats its decision for that key. So this
        // decline also shows that no earlier attempt has paid.
        Meaning::Answered(Release) if is_decline && resends == Resends::WithKey => {
            return Fate::Declined;
        }
        // The ledger counts a released attempt as unsent, and unsent attempts don't count towards the limit for
        // resends. This attempt must count, so it ends as unknown.
        Meaning::Answered(Release) if is_limited && may_have_run => Unknown,
        Meaning::Answered(disposition) => disposition,
    };
    Fate::Answered(Meaning::Answered(disposition))
}
