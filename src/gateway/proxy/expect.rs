//! Holds a request's body back until the upstream asks for it with `100 Continue`.
//!
//! The user guarantees that the handler fails if the body is missing or cut off. The attempt still counts
//! as sent from its head. Only the upstream can undo that, by turning it away before a 100 and the body.

use std::sync::Arc;

use http::{HeaderMap, HeaderValue, Request, Response, header::EXPECT};
use oncegate_core::domain::Receipt;
use oncegate_tower::call::{Guarantee, NotSentByBalancer};

use super::{body::RequestBody, exchange::Exchange};

const CONTINUE: HeaderValue = HeaderValue::from_static("100-continue");

const UNSUPPORTED: &str =
    "it answered 417, so it doesn't support `Expect: 100-continue`; remove the setting";
const ACTED: &str = "it answered with success or a redirect before it had the body, so it can act \
                     without one; remove the setting from this route";
const FAILED: &str = "it answered 500 before it asked for the body, so its handler may run without \
                      one; check the handler, or remove the setting from this route";
const NEVER_ASKED: &str = "it answered with success or a redirect and never sent `100 Continue`, so \
                           it ignores `Expect` or the body; remove the setting from this route";

/// Copies a request for the connection of `exchange`. The original can still be sent on another one.
/// `None` if its body is blank, or not in memory.
pub(super) fn holding_body(
    request: &Request<RequestBody>,
    exchange: &Arc<Exchange>,
) -> Option<Request<RequestBody>> {
    let mut copy = Request::new(request.body().held_by(exchange)?);
    copy.method_mut().clone_from(request.method());
    copy.uri_mut().clone_from(request.uri());
    copy.headers_mut().clone_from(request.headers());
    copy.extensions_mut().clone_from(request.extensions());
    copy.headers_mut().insert(EXPECT, CONTINUE);
    let exchange = Arc::clone(exchange);
    hyper::ext::on_informational(&mut copy, move |response| {
        if response.status().as_u16() == 100 {
            exchange.asked();
        }
    });
    Some(copy)
}

/// Handles the final response to a request with `Expect`. Returns `None` if the request must be sent
/// again, without `Expect`.
pub(super) fn answered<B>(
    receipt: Option<&HeaderValue>,
    mut response: Response<B>,
    exchange: &Exchange,
    guarantee: &Guarantee,
) -> Option<Response<B>> {
    let (is_early, is_asked) = (!exchange.is_invited(), exchange.is_asked());
    if is_early {
        exchange.set_last();
    } else if is_asked {
        return Some(response);
    }
    match response.status().as_u16() {
        200..=306 | 309..=399 if !is_replay(receipt, response.headers()) => {
            guarantee.suspend(if is_early { ACTED } else { NEVER_ASKED });
        }
        417 if !is_asked => {
            guarantee.suspend(UNSUPPORTED);
            if is_early {
                exchange.declined();
                return None;
            }
        }
        500 if is_early && !is_asked => guarantee.suspend(FAILED),
        502 | 503 if is_early && !is_asked => {
            exchange.declined();
            response.extensions_mut().insert(NotSentByBalancer);
        }
        _ => {}
    }
    Some(response)
}

/// Whether the API has answered from the request's receipt. It needs no body for that.
fn is_replay(receipt: Option<&HeaderValue>, response: &HeaderMap) -> bool {
    receipt.is_some()
        && response.get(Receipt::HEADER) == receipt
        && response.contains_key(Receipt::REPLAYED)
}

#[cfg(test)]
mod tests {
    use std::{
        sync::atomic::{AtomicBool, Ordering},
        time::Duration,
    };

    use oncegate_ledger::{Gate, Lease};
    use tokio::{
        io::{AsyncReadExt, AsyncWriteExt},
        net::{TcpListener, TcpStream},
        time::Instant,
    };

    use oncegate_tower::call::UpstreamError;

    use super::*;
    use crate::gateway::proxy::{
        framing::Heads,
        link::{Failure, Link},
        rest,
        wire::Wire,
    };

    /// Expires after the first question.
    #[derive(Debug, Default)]
    struct Brief(AtomicBool);

    impl Lease for Brief {
        fn is_running(&self) -> bool {
            !self.0.swap(true, Ordering::SeqCst)
        }
    }

    #[tokio::test]
    async fn a_held_body_is_not_sent_on_after_a_success() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let stream = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let (mut server, _) = listener.accept().await.unwrap();
        let mut link = Link::open(Wire::new(stream), Heads::up_to(16 * 1024)).await.unwrap();
        let request = Request::post("/").body(RequestBody::full("a=5".into())).unwrap();
        let mut copy = holding_body(&request, link.exchange());
        let (deadline, mut read) = (Instant::now() + Duration::from_hours(1), Vec::new());
        let (sent, ()) = tokio::join!(link.send(&mut copy, None, deadline, None), async {
            server.read_buf(&mut read).await.unwrap();
            server.write_all(b"HTTP/1.1 204 No Content\r\n\r\n").await.unwrap();
        });

        rest::decide(&mut link, &mut sent.ok().unwrap());

        assert!(!link.exchange().lock().sends_on && !link.is_reusable());
        drop(link);
        assert!(server.read_to_end(&mut read).await.is_err() && read.ends_with(b"\r\n\r\n"));
    }

    #[tokio::test]
    async fn without_its_lease_a_held_body_stays_and_the_head_counts_as_sent() {
        for reply in ["", "HTTP/1.1 100 Continue\r\n\r\n"] {
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            let stream = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
            let (mut server, _) = listener.accept().await.unwrap();
            let mut link = Link::open(Wire::new(stream), Heads::up_to(16 * 1024)).await.unwrap();
            let request = Request::post("/").body(RequestBody::full("a=5".into())).unwrap();
            let mut copy = holding_body(&request, link.exchange());
            let gate = Gate::new(Some(Arc::new(Brief::default())));
            let deadline = Instant::now() + Duration::from_secs(1);
            let mut read = Vec::new();

            let (sent, ()) =
                tokio::join!(link.send(&mut copy, Some(gate.clone()), deadline, None), async {
                    server.read_buf(&mut read).await.unwrap();
                    server.write_all(reply.as_bytes()).await.unwrap();
                });
            drop(link);
            server.read_to_end(&mut read).await.ok();

            assert!(matches!(sent, Err(Failure::Final(UpstreamError::Interrupted(_)))));
            assert!(gate.is_passed() && read.ends_with(b"\r\n\r\n"));
        }
    }
}
