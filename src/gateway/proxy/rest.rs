//! Sends the rest of a request whose response has come first, or cuts it off.
//!
//! An API that responds below 400 may still read the body. A keyed call sends it before its response
//! ends, and so within its attempt: later bytes could overlap the next one. Other calls send it in a task.

use std::{
    future::poll_fn,
    sync::Arc,
    task::{Context, Poll, Waker},
    time::Duration,
};

use http::{Response, header::CONTENT_LENGTH};
use oncegate_tower::{arbiter::Share, call::Sending};
use tokio::time::{Instant, timeout};

use super::{
    endpoints::InFlight,
    exchange::{Closing, Exchange, Stage, Upload},
    link::Link,
};

/// How long the rest of a request's body may take after the end of its response.
pub(crate) const MAX_REST: Duration = Duration::from_secs(30);

/// How long that rest may pause. A keyed call, whose client still waits, has this long for all of it.
pub(crate) const MAX_REST_PAUSE: Duration = Duration::from_secs(5);

/// The extension of a response whose call may outlive it.
#[derive(Clone)]
struct SendsOn(Arc<Exchange>);

/// Lets a call that sends on keep its `place` in `max_in_flight`. Otherwise returns the place.
pub(in crate::gateway) fn keep_place<B>(response: &mut Response<B>, place: Share) -> Option<Share> {
    let Some(SendsOn(exchange)) = response.extensions_mut().remove() else { return Some(place) };
    exchange.lock().place = Some(Box::new(place));
    None
}

/// Decides by the head of a response what happens to the unsent part of its request.
pub(super) fn decide<B>(link: &mut Link, response: &mut Response<B>) {
    let mut inner = link.exchange().lock();
    if inner.upload == Upload::Sent {
        return;
    }
    inner.is_last = true;
    if inner.gate.is_some() && inner.stage == Stage::Sent {
        let (sending, still_sends) = Sending::new();
        response.extensions_mut().insert(sending);
        inner.still_sends = Some(still_sends);
    }
    let is_accepted = response.status().is_success() || response.status().is_redirection();
    // A refusal without a length may not end before the API has the body. It is cut at that end.
    let is_refused = !is_accepted && response.headers().contains_key(CONTENT_LENGTH);
    if is_refused || inner.stage != Stage::Sent {
        inner.upload = Upload::Cut;
        drop(inner);
        // This drops the client's body. The response's body drives the connection again before it waits.
        return link.drive(&mut Context::from_waker(Waker::noop()));
    }
    // `Connection: close` makes no difference, because an API can read the body before it closes.
    inner.sends_on = is_accepted;
    if inner.sends_on && inner.gate.is_none() {
        response.extensions_mut().insert(SendsOn(Arc::clone(link.exchange())));
    }
}

/// Sends the rest of a request without a key. If the runtime drops the task, the connection is reset.
pub(super) fn spawn(mut link: Box<Link>, in_flight: InFlight) {
    tokio::spawn(async move {
        let mut written = link.exchange().written();
        link.set_deadline(Instant::now() + MAX_REST_PAUSE);
        let sending = poll_fn(|cx| {
            let polled = poll(&mut link, cx);
            if written < link.exchange().written() {
                written = link.exchange().written();
                link.set_deadline(Instant::now() + MAX_REST_PAUSE);
            }
            polled
        });
        timeout(MAX_REST, sending).await.ok();
        end_sending_on(&link, &in_flight);
    });
}

/// Sends until the request is complete, the connection fails, or its deadline or lease is over.
pub(super) fn poll(link: &mut Link, cx: &mut Context<'_>) -> Poll<()> {
    // The limits come first, because this process may have been frozen.
    if !link.exchange().may_send() || link.poll_deadline(cx).is_ready() {
        return Poll::Ready(());
    }
    link.drive(cx);
    let is_over = matches!(link.exchange().upload(), Upload::Sent | Upload::Cut);
    if is_over || link.has_ended() { Poll::Ready(()) } else { Poll::Pending }
}

/// Like [`end`], and warns if the request is cut, because its client sees a success.
pub(super) fn end_sending_on(link: &Link, in_flight: &InFlight) {
    if !end(link) {
        tracing::warn!(
            endpoint = %in_flight.address(),
            "upstream responded with success, but did not get the whole request"
        );
    }
}

/// Ends the last exchange of a connection, which must be dropped next. Returns whether the request was whole.
pub(super) fn end(link: &Link) -> bool {
    link.finish();
    let mut inner = link.exchange().lock();
    if inner.upload != Upload::Sent {
        inner.upload = Upload::Cut;
    } else if inner.sends_on {
        // The API is still reading, and a reset could overtake the last bytes.
        inner.closing = Closing::Normal;
    }
    inner.upload == Upload::Sent
}

#[cfg(test)]
mod tests {
    use http::Request;
    use tokio::{
        io::{AsyncReadExt, AsyncWriteExt},
        net::{TcpSocket, TcpStream},
        task::yield_now,
    };

    use super::*;
    use crate::gateway::proxy::{RequestBody, framing::Heads, wire::Wire};

    #[tokio::test]
    async fn a_request_is_whole_if_the_api_closes_right_after_its_last_byte() {
        let socket = TcpSocket::new_v4().unwrap();
        socket.set_recv_buffer_size(4096).unwrap();
        socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
        let listener = socket.listen(1).unwrap();
        let stream = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let (mut api, _) = listener.accept().await.unwrap();
        let mut link = Link::open(Wire::new(stream), Heads::up_to(16 * 1024)).await.unwrap();
        let body = RequestBody::full(format!("{}$", "x".repeat(30_000)).into());
        let mut request = Some(Request::post("/").body(body).unwrap());
        let (deadline, mut read) = (Instant::now() + Duration::from_hours(1), Vec::new());
        let (sent, ()) = tokio::join!(link.send(&mut request, None, deadline, None), async {
            api.read_u8().await.unwrap();
            api.write_all(b"HTTP/1.1 204 No Content\r\n\r\n").await.unwrap();
        });
        decide(&mut link, &mut sent.ok().unwrap());

        while !read.ends_with(b"$") {
            assert!(api.read_buf(&mut read).await.unwrap() > 0);
        }
        drop(api);
        yield_now().await;

        poll_fn(|cx| poll(&mut link, cx)).await;
        assert!(end(&link));
    }
}
