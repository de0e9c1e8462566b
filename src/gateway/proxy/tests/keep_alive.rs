//! When connections are reused, and when a request may be sent on another one.

use std::{cell::Cell, future::pending, sync::Arc, time::Duration};

use bytes::Bytes;
use http_body::SizeHint;
use oncegate_tower::call::UpstreamError;
use rustix::net::sockopt::set_socket_linger;
use tokio::{
    runtime,
    sync::{Barrier, Notify, Semaphore},
    task::{spawn_blocking, yield_now},
};
use tokio_test::{assert_pending, task};

use super::support::*;
use crate::gateway::proxy::{RequestBody, Upstream};

/// Answers one request on each connection, closes it, and notifies the test when the gateway's side
/// has learned that.
async fn closing() -> (std::net::SocketAddr, Received, Arc<Notify>) {
    let closed = Arc::new(Notify::new());
    let notify = Arc::clone(&closed);
    let (address, received) = upstream(move |mut connection: Accepted| {
        let notify = Arc::clone(&notify);
        async move {
            connection.request().await;
            connection.ok("1").await;
            // If memory is short, Linux can send the end of a connection 200 ms after `close`. With
            // this option, `close` waits until the gateway's side has acknowledged it.
            set_socket_linger(&connection.stream, Some(Duration::from_secs(10))).unwrap();
            drop(connection);
            notify.notify_one();
        }
    })
    .await;
    (address, received, closed)
}

#[tokio::test]
async fn connections_are_reused() {
    within(async {
        let (address, received) = upstream(echo).await;
        let upstream = to(address);
        for number in 1..=5 {
            let (request, _) = keyed("/charges", "x");
            assert_eq!(text(upstream.forward(request).await).await.unwrap(), number.to_string());
        }
        assert_eq!((received.count(), received.connections()), (5, 1));
    })
    .await;
}

#[tokio::test]
async fn a_connection_that_was_closed_while_idle_is_replaced_before_the_first_byte() {
    within(async {
        let (address, received, closed) = closing().await;
        let upstream = to(address);
        for sent in 1..=20 {
            let (request, gate) = keyed("/charges", "x");
            text(upstream.forward(request).await).await.unwrap();
            assert!(gate.is_passed());
            closed.notified().await;
            assert_eq!((received.count(), received.connections()), (sent, sent));
        }
    })
    .await;
}

#[tokio::test]
async fn a_body_that_streams_survives_the_replacement_of_a_dead_connection() {
    within(async {
        let (address, received, closed) = closing().await;
        let upstream = to(address);
        for sent in 1..=20 {
            let (request, pieces) = streamed(SizeHint::with_exact(10));
            let feeding = async {
                pieces.send(Ok(Bytes::from_static(b"first"))).await.unwrap();
                pieces.send(Ok(Bytes::from_static(b"secnd"))).await.unwrap();
            };
            let (answer, ()) = tokio::join!(upstream.forward(request), feeding);
            text(answer).await.unwrap();
            closed.notified().await;
            assert_eq!(received.count(), sent);
        }
    })
    .await;
}

/// Like Python's `http.server`: takes the bytes of a body that it does not read for the next
/// request. Answers a request with its request line, and malformed ones with a 400.
async fn ignoring_bodies(mut connection: Accepted) {
    while let Some(head) = connection.head().await {
        let line = head.lines().next().unwrap();
        if line.starts_with("HEAD ") {
            connection.ok("").await;
        } else if line.split(' ').count() == 3 && line.ends_with(" HTTP/1.1") {
            connection.ok(line).await;
        } else {
            connection.write("HTTP/1.1 400 Bad\r\ncontent-length: 0\r\n\r\n").await;
        }
        if head.contains("connection: close") {
            return;
        }
    }
}

#[tokio::test]
async fn a_body_that_the_upstream_ignores_is_never_part_of_another_request() {
    within(async {
        let (address, received) = upstream(ignoring_bodies).await;
        let upstream = to(address);
        for method in ["GET", "HEAD", "OPTIONS", "DELETE", "PURGE"] {
            let mut request = get("/read");
            *request.method_mut() = method.parse().unwrap();
            *request.body_mut() =
                RequestBody::from(Bytes::from_static(b"POST /hidden HTTP/1.1\r\n\r\n"));
            text(upstream.forward(request).await).await.unwrap();
            let (mut request, _) = keyed("/charges", "");
            assert_eq!(
                text(upstream.forward(request).await).await.unwrap(),
                "POST /charges HTTP/1.1"
            );
            request = get("/other");
            assert_eq!(text(upstream.forward(request).await).await.unwrap(), "GET /other HTTP/1.1");
        }
        assert!(!received.heads().iter().any(|head| head.contains("hidden")));
    })
    .await;
}

#[tokio::test]
async fn keyed_requests_share_connections_only_with_keyed_requests() {
    within(async {
        let (address, received) = upstream(echo).await;
        let upstream = to(address);
        for number in 1..=3 {
            for request in [keyed("/", "x").0, get("/")] {
                let answer = text(upstream.forward(request).await).await.unwrap();
                assert_eq!(answer, number.to_string());
            }
        }
        assert_eq!((received.count(), received.connections()), (6, 2));
    })
    .await;
}

#[tokio::test]
async fn a_connection_on_which_surplus_bytes_arrived_is_not_reused() {
    within(async {
        let (address, received) = upstream(|mut connection: Accepted| async move {
            connection.request().await;
            connection.ok("1").await;
            connection.write("HTTP/1.1 200 OK\r\ncontent-length: 6\r\n\r\nforged").await;
            assert_eq!(connection.request().await, None);
        })
        .await;
        let upstream = to(address);
        for _ in 0..5 {
            match text(upstream.forward(get("/")).await).await {
                Ok(body) => assert_eq!(body, "1"),
                // The surplus arrived together with the answer.
                Err(error) => assert!(matches!(error, UpstreamError::Interrupted(_)), "{error:?}"),
            }
        }
        assert_eq!(received.connections(), 5);
    })
    .await;
}

/// hyper's pooled client sends such requests again by default (hyperium/hyper-util#150), which a
/// payment switch met in production (juspay/hyperswitch#3426).
#[tokio::test]
async fn a_request_that_was_lost_on_a_reused_connection_is_not_sent_again() {
    within(async {
        let script = |mut connection: Accepted| async move {
            connection.request().await;
            connection.ok("1").await;
            connection.request().await;
        };
        let (first, one) = upstream(script).await;
        let (second, two) = upstream(script).await;
        let upstream = Upstream::for_tests(settings(&[first, second])).unwrap();
        for _ in 0..2 {
            text(upstream.forward(keyed("/", "x").0).await).await.unwrap();
        }
        assert_eq!((one.count(), two.count()), (1, 1));

        let (request, gate) = keyed("/", "x");
        let error = upstream.forward(request).await.unwrap_err();
        assert!(matches!(error, UpstreamError::Interrupted(_)), "{error:?}");
        assert!(gate.is_passed());
        assert_eq!(one.count() + two.count(), 3);
        assert_eq!(one.connections() + two.connections(), 2);
    })
    .await;
}

#[tokio::test]
async fn a_request_that_was_lost_on_a_new_connection_is_not_sent_again() {
    within(async {
        let (address, received) = upstream(|mut connection: Accepted| async move {
            connection.request().await;
        })
        .await;
        for request in [keyed("/", "x").0, get("/")] {
            let error = to(address).forward(request).await.unwrap_err();
            assert!(matches!(error, UpstreamError::Interrupted(_)), "{error:?}");
        }
        assert_eq!((received.count(), received.connections()), (2, 2));
    })
    .await;
}

#[tokio::test]
async fn an_idle_connection_moves_to_the_thread_that_uses_it() {
    within(async {
        let (address, received) = upstream(echo).await;
        let upstream = Arc::new(to(address));
        let other = Arc::clone(&upstream);
        let used = spawn_blocking(move || {
            let runtime = runtime::Builder::new_current_thread().enable_all().build().unwrap();
            runtime.block_on(async { text(other.forward(get("/")).await).await.unwrap() })
        });
        assert_eq!(used.await.unwrap(), "1");
        // The runtime that watched the connection has ended.
        assert_eq!(text(upstream.forward(get("/")).await).await.unwrap(), "2");
        assert_eq!(received.connections(), 1);
    })
    .await;
}

#[tokio::test]
async fn connections_that_are_idle_for_too_long_are_closed() {
    within(async {
        let gone = Arc::new(Notify::new());
        let notify = Arc::clone(&gone);
        let (address, received) = upstream(move |mut connection: Accepted| {
            let notify = Arc::clone(&notify);
            async move {
                while connection.request().await.is_some() {
                    connection.ok("1").await;
                }
                notify.notify_one();
            }
        })
        .await;
        let mut settings = settings(&[address]);
        settings.idle_timeout = Duration::from_millis(20);
        let upstream = Upstream::for_tests(settings).unwrap();
        for sent in 1..=3 {
            text(upstream.forward(get("/")).await).await.unwrap();
            // The pool closes it without another request.
            gone.notified().await;
            assert_eq!(received.connections(), sent);
        }
    })
    .await;
}

#[tokio::test]
async fn a_connection_that_was_idle_for_too_long_is_not_reused_even_if_it_is_still_open() {
    within(async {
        let (address, received) = upstream(echo).await;
        let mut settings = settings(&[address]);
        // Nothing waits between the requests, so the pool has no time to close it.
        settings.idle_timeout = Duration::ZERO;
        let upstream = Upstream::for_tests(settings).unwrap();
        for sent in 1..=3 {
            text(upstream.forward(get("/")).await).await.unwrap();
            assert_eq!(received.connections(), sent);
        }
    })
    .await;
}

#[tokio::test]
async fn the_number_of_idle_connections_is_bounded() {
    within(async {
        let gone = Arc::new(Semaphore::new(0));
        let notify = Arc::clone(&gone);
        let all_here = Arc::new(Barrier::new(4));
        let (address, received) = upstream(move |mut connection: Accepted| {
            let (notify, all_here) = (Arc::clone(&notify), Arc::clone(&all_here));
            async move {
                connection.request().await;
                all_here.wait().await;
                connection.ok("1").await;
                connection.request().await;
                notify.add_permits(1);
            }
        })
        .await;
        let mut settings = settings(&[address]);
        settings.max_idle = 1;
        let upstream = Upstream::for_tests(settings).unwrap();
        let one = || Box::pin(async { text(upstream.forward(get("/")).await).await.unwrap() });
        tokio::join!(one(), one(), one(), one());
        gone.acquire_many(3).await.unwrap().forget();
        assert_eq!((received.connections(), gone.available_permits()), (4, 0));
    })
    .await;
}

#[tokio::test]
async fn a_request_does_not_wake_the_task_that_used_the_connection_before() {
    within(async {
        let (address, received) = upstream(echo).await;
        let upstream = to(address);
        let is_done = Cell::new(false);
        let mut first = task::spawn(async {
            text(upstream.forward(get("/")).await).await.unwrap();
            is_done.set(true);
            pending::<()>().await;
        });
        while !is_done.get() {
            assert_pending!(first.poll());
            yield_now().await;
        }
        // Its own request may have woken it once more.
        assert_pending!(first.poll());

        let second = text(upstream.forward(get("/")).await).await.unwrap();

        assert_eq!((&*second, received.connections()), ("2", 1));
        assert!(!first.is_woken());
    })
    .await;
}
