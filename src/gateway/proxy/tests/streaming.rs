//! Bodies that stream.

use std::{
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    task::{Context, Poll},
    time::Duration,
};

use bytes::Bytes;
use http::Request;
use http_body::{Body, Frame, SizeHint};
use http_body_util::BodyExt;
use oncegate_core::BoxError;
use oncegate_tower::call::UpstreamError;
use tokio::{io::AsyncWriteExt, sync::oneshot, time::timeout};

use super::support::*;
use crate::gateway::proxy::{RequestBody, Upstream};

const PIECE: usize = 64 * 1024;

/// A body that never ends and counts the bytes that were read.
struct Endless {
    piece: Bytes,
    taken: Arc<AtomicUsize>,
}

impl Body for Endless {
    type Data = Bytes;
    type Error = BoxError;

    fn poll_frame(
        self: Pin<&mut Self>,
        _cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, BoxError>>> {
        self.taken.fetch_add(PIECE, Ordering::SeqCst);
        Poll::Ready(Some(Ok(Frame::data(self.piece.clone()))))
    }
}

#[tokio::test]
async fn a_stream_of_unknown_length_is_sent_in_chunks() {
    within(async {
        let (address, received) = upstream(|mut connection: Accepted| async move {
            connection.head().await;
            let body = connection.until(b"0\r\n\r\n").await;
            connection.ok(&format!("{} bytes", body.len())).await;
        })
        .await;
        let upstream = to(address);
        let (request, pieces) = streamed(SizeHint::new());
        let feeding = async move {
            pieces.send(Ok(Bytes::from_static(b"one"))).await.unwrap();
            pieces.send(Ok(Bytes::from_static(b"two"))).await.unwrap();
        };
        let (answer, ()) = tokio::join!(upstream.forward(request), feeding);
        assert_eq!(text(answer).await.unwrap(), "21 bytes");
        assert!(received.heads()[0].contains("transfer-encoding: chunked\r\n"));
        assert!(!received.heads()[0].contains("content-length"));
    })
    .await;
}

#[tokio::test]
async fn a_get_may_have_a_body_of_unknown_length() {
    within(async {
        let (address, _) = upstream(|mut connection: Accepted| async move {
            connection.head().await;
            connection.until(b"0\r\n\r\n").await;
            connection.ok("whole").await;
        })
        .await;
        let (mut request, pieces) = streamed(SizeHint::new());
        *request.method_mut() = http::Method::GET;
        let feeding = async move { pieces.send(Ok(Bytes::from_static(b"x"))).await.unwrap() };
        let upstream = to(address);
        let (answer, ()) = tokio::join!(upstream.forward(request), feeding);
        assert_eq!(text(answer).await.unwrap(), "whole");
    })
    .await;
}

#[tokio::test]
async fn a_slow_upstream_slows_down_the_client() {
    within(async {
        let (address, _) = upstream(|mut connection: Accepted| async move {
            connection.head().await;
            std::future::pending::<()>().await;
        })
        .await;
        let mut settings = settings(&[address]);
        settings.request_timeout = Duration::from_millis(200);
        let taken = Arc::new(AtomicUsize::new(0));
        let piece = Bytes::from(vec![0; PIECE]);
        let body = RequestBody::stream(Endless { piece, taken: Arc::clone(&taken) });
        let request = Request::post("/").header("host", "a").body(body).unwrap();
        let error = Upstream::for_tests(settings).unwrap().forward(request).await.unwrap_err();
        assert!(matches!(error, UpstreamError::TimedOut), "{error:?}");
        // Not much more than the kernel's buffers hold.
        assert!(taken.load(Ordering::SeqCst) < 64 * 1024 * 1024);
    })
    .await;
}

#[tokio::test]
async fn a_slow_client_slows_down_the_upstream() {
    within(async {
        let (stalled, at) = oneshot::channel();
        let stalled = std::sync::Mutex::new(Some(stalled));
        let (address, _) = upstream(move |mut connection: Accepted| {
            let stalled = stalled.lock().unwrap().take().unwrap();
            async move {
                connection.request().await;
                connection.write("HTTP/1.1 200 OK\r\n\r\n").await;
                let mut sent = 0_usize;
                let piece = vec![0; PIECE];
                let wait = Duration::from_millis(200);
                while timeout(wait, connection.stream.write_all(&piece)).await.is_ok() {
                    sent += PIECE;
                }
                stalled.send(sent).unwrap();
            }
        })
        .await;
        let mut body = to(address).forward(get("/")).await.unwrap().into_body();
        body.frame().await.unwrap().unwrap();
        assert!(at.await.unwrap() < 64 * 1024 * 1024);
    })
    .await;
}

#[tokio::test]
async fn an_answer_before_the_end_of_the_request_is_forwarded_and_ends_the_connection() {
    within(async {
        let (address, received) = upstream(|mut connection: Accepted| async move {
            let number = connection.number;
            connection.head().await;
            connection.ok(&number.to_string()).await;
            drop(connection.ended().await);
        })
        .await;
        let upstream = to(address);
        for number in 1..=3 {
            let (request, pieces) = streamed(SizeHint::with_exact(1000));
            pieces.send(Ok(Bytes::from_static(b"only a part"))).await.unwrap();
            let answer = upstream.forward(request).await;
            assert_eq!(text(answer).await.unwrap(), number.to_string());
            drop(pieces);
        }
        assert_eq!((received.count(), received.connections()), (3, 3));
    })
    .await;
}

#[tokio::test]
async fn a_client_whose_body_breaks_off_is_no_failure_of_the_upstream() {
    within(async {
        let (address, _) = upstream(|mut connection: Accepted| async move {
            connection.head().await;
            drop(connection.ended().await);
        })
        .await;
        let (request, pieces) = streamed(SizeHint::with_exact(1000));
        let feeding = async move {
            pieces.send(Ok(Bytes::from_static(b"a part"))).await.unwrap();
            pieces.send(Err("the client is gone".into())).await.unwrap();
        };
        let upstream = to(address);
        let (answer, ()) = tokio::join!(upstream.forward(request), feeding);
        let error = answer.unwrap_err();
        assert!(matches!(error, UpstreamError::RequestBody(_)), "{error:?}");
    })
    .await;
}

#[tokio::test]
#[ignore = "is slow: run tests/run.sh"]
async fn a_long_upload_does_not_use_up_the_time_for_the_answer() {
    within(async {
        let (address, _) = upstream(|mut connection: Accepted| async move {
            connection.request().await;
            connection.ok("done").await;
        })
        .await;
        let mut settings = settings(&[address]);
        settings.request_timeout = Duration::from_secs(3);
        let upstream = Upstream::for_tests(settings).unwrap();
        let (request, pieces) = streamed(SizeHint::with_exact(10));
        let feeding = async move {
            let mut pause = tokio::time::interval(Duration::from_millis(400));
            for _ in 0..10 {
                pause.tick().await;
                pieces.send(Ok(Bytes::from_static(b"x"))).await.unwrap();
            }
        };
        let (answer, ()) = tokio::join!(upstream.forward(request), feeding);
        assert_eq!(text(answer).await.unwrap(), "done");
    })
    .await;
}
