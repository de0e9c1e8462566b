//! Holds a request's body back until the upstream asks for it with `100 Continue`.
//!
//! The user guarantees that the API can't act without the body. So the attempt counts as sent only from
//! the first byte of the body.

use std::sync::Arc;

use http::{HeaderMap, HeaderValue, Request, Response, StatusCode, header::EXPECT};
use oncegate_core::domain::Receipt;
use oncegate_tower::call::{Guarantee, NotSentByBalancer};

use super::{body::RequestBody, exchange::Exchange};

const CONTINUE: HeaderValue = HeaderValue::from_static("100-continue");

/// The error of a request whose time ran out while its body waited.
pub(super) const UNASKED: &str =
    "the upstream did not ask for the body in time; it may not support `Expect: 100-continue`";

/// Copies a request for the connection of `exchange`. The original can still be sent on another one.
/// `None` if it has no body in memory.
pub(super) fn holding_body(
    request: &Request<RequestBody>,
    exchange: &Arc<Exchange>,
) -> Option<Request<RequestBody>> {
    let mut copy = Request::new(request.body().held_by(exchange)?);
    copy.method_mut().clone_from(request.method());
    copy.uri_mut().clone_from(request.uri());
    copy.headers_mut().clone_from(request.headers());
    copy.headers_mut().insert(EXPECT, CONTINUE);
    let exchange = Arc::clone(exchange);
    hyper::ext::on_informational(&mut copy, move |response| {
        if response.status().as_u16() == 100 {
            exchange.asked();
        }
    });
    Some(copy)
}

/// Handles a final response that came before the body was sent. Returns `None` if the request must be
/// sent again, without `Expect`.
pub(super) fn answered_early<B>(
    receipt: Option<&HeaderValue>,
    mut response: Response<B>,
    exchange: &Exchange,
    guarantee: &Guarantee,
) -> Option<Response<B>> {
    exchange.set_last();
    match Early::of(response.status()) {
        Early::Unsupported => {
            guarantee.suspend(
                "it answered 417, so it doesn't support `Expect: 100-continue`; remove the setting",
            );
            return None;
        }
        Early::Failed => drop(response.extensions_mut().insert(NotSentByBalancer)),
        Early::Acted if !is_replay(receipt, response.headers()) => {
            exchange.count_as_sent();
            guarantee.suspend(
                "it answered with success or a redirect before it had the body, so it can act without \
                 one; remove the setting from this route",
            );
        }
        Early::Acted | Early::Refused => exchange.count_as_sent(),
    }
    Some(response)
}

/// Whether the API has answered from the request's receipt. It needs no body for that.
fn is_replay(receipt: Option<&HeaderValue>, response: &HeaderMap) -> bool {
    receipt.is_some()
        && response.get(Receipt::HEADER) == receipt
        && response.contains_key(Receipt::REPLAYED)
}

/// What a final status before the body shows.
enum Early {
    Unsupported,
    /// Nothing ran.
    Failed,
    Acted,
    /// The route's rules decide.
    Refused,
}

// === impl Early ===

impl Early {
    fn of(status: StatusCode) -> Self {
        match status.as_u16() {
            417 => Self::Unsupported,
            408 | 500..=599 => Self::Failed,
            200..=306 | 309..=399 => Self::Acted,
            _ => Self::Refused,
        }
    }
}
