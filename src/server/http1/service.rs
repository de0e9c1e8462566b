//! Passes requests from hyper to the service in effect, and notices when an answer ends.

use std::{
    cell::RefCell,
    convert::Infallible,
    pin::Pin,
    task::{Context, Poll},
};

use http::{HeaderValue, Method, Request, Response, StatusCode, header};
use http_body::{Body, Frame, SizeHint};
use hyper::{body::Incoming, service::service_fn, upgrade::OnUpgrade};
use oncegate_core::domain::UpgradeGuard;
use pin_project_lite::pin_project;
use tokio::{sync::watch, task::yield_now};
use tower::{Service, ServiceExt};

use super::progress::Progress;
use crate::server::{ClientBody, connection::Client, services::Current};

pin_project! {
    /// A response body that marks the end of the answer when it is dropped.
    #[derive(Debug)]
    pub(super) struct Answer<B> {
        #[pin]
        body: B,
        _end: End,
    }
}

/// Marks the end of the answer when dropped.
#[derive(Debug)]
struct End(Progress);

/// Wraps the latest of `services` as a service for hyper. An answer closes the connection if it
/// `is_last`.
pub(super) fn bridge<S, B>(
    services: watch::Receiver<S>,
    client: Client,
    progress: Progress,
    is_last: impl Fn() -> bool + Copy + Send,
) -> impl hyper::service::Service<
    Request<Incoming>,
    Response = Response<Answer<B>>,
    Error = Infallible,
    Future: Send,
> + Send
where
    S: Service<Request<ClientBody>, Response = Response<B>, Error = Infallible, Future: Send>,
    S: Clone + Send + Sync + 'static,
    B: Body + Send,
{
    let current = RefCell::new(Current::new(services));
    let Client { peer, connection, .. } = client;
    service_fn(move |mut request: Request<Incoming>| {
        let mut upgrade = None;
        let service = if is_framing_plain(&request) {
            progress.request_began();
            request.extensions_mut().insert(peer);
            if let Some(connection) = &connection {
                request.extensions_mut().insert(connection.clone());
            }
            if request.extensions().get::<OnUpgrade>().is_some() {
                progress.switch_requested();
                let (guard, watch) = UpgradeGuard::new();
                request.extensions_mut().insert(guard);
                upgrade = Some(watch);
            }
            Some(current.borrow_mut().get())
        } else {
            progress.refuse();
            None
        };
        let progress = progress.clone();
        async move {
            let Some(mut service) = service else {
                // The connection's task sees the refusal and drops this future.
                return std::future::pending().await;
            };
            let connects = request.method() == Method::CONNECT;
            let request = request.map(|incoming| ClientBody::http1(incoming, &progress));
            let mut response = service.ready().await?.call(request).await?;
            if progress.is_body_dropped() {
                // Lets hyper read one more piece of the body. If that isn't the end, hyper closes the
                // connection after the answer, and now it can still announce that.
                yield_now().await;
            }
            let is_upgraded = response.status() == StatusCode::SWITCHING_PROTOCOLS
                || connects && response.status().is_success();
            if is_upgraded {
                progress.hand_over(upgrade);
                // The connection's task must let hyper switch before it sees the answer.
                progress.switch_taken().await;
            } else if is_last() || progress.is_ending() {
                // The client learns it before it can send another request, so none is lost.
                let close = HeaderValue::from_static("close");
                response.headers_mut().insert(header::CONNECTION, close);
            }
            Ok(response.map(|body| Answer { body, _end: End(progress) }))
        }
    })
}

/// Whether every parser agrees on the length of the body. RFC 9112 section 6.1 allows codings other
/// than `chunked`, and several of them, but only attackers send them.
///
/// hyper refuses two lengths, and ignores a length beside a coding.
fn is_framing_plain(request: &Request<Incoming>) -> bool {
    let mut codings = request.headers().get_all(header::TRANSFER_ENCODING).iter();
    match (codings.next(), codings.next()) {
        (None, _) => true,
        (Some(coding), None) => coding.as_bytes().eq_ignore_ascii_case(b"chunked"),
        (Some(_), Some(_)) => false,
    }
}

// === impl Answer ===

impl<B: Body> Body for Answer<B> {
    type Data = B::Data;
    type Error = B::Error;

    fn poll_frame(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Self::Data>, Self::Error>>> {
        self.project().body.poll_frame(cx)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

// === impl End ===

impl Drop for End {
    fn drop(&mut self) {
        self.0.answer_ended();
    }
}
