//! Which endpoint a request goes to.

use oncegate_tower::call::UpstreamError;

use super::support::*;
use crate::gateway::proxy::{Balance, Upstream};

#[tokio::test]
async fn endpoints_take_turns() {
    within(async {
        let (first, one) = upstream(echo).await;
        let (second, two) = upstream(echo).await;
        for balance in [Balance::RoundRobin, Balance::LeastRequests] {
            let mut settings = settings(&[first, second]);
            settings.balance = balance;
            let upstream = Upstream::for_tests(settings).unwrap();
            let (before_one, before_two) = (one.count(), two.count());
            for _ in 0..6 {
                text(upstream.forward(get("/")).await).await.unwrap();
            }
            assert_eq!((one.count() - before_one, two.count() - before_two), (3, 3));
        }
    })
    .await;
}

#[tokio::test]
async fn the_endpoint_with_the_fewest_requests_in_flight_is_chosen() {
    within(async {
        let (busy, one) = upstream(|mut connection: Accepted| async move {
            connection.request().await;
            connection.write("HTTP/1.1 200 OK\r\ncontent-length: 9\r\n\r\n1").await;
            drop(connection.ended().await);
        })
        .await;
        let (free, two) = upstream(echo).await;
        let upstream = Upstream::for_tests(settings(&[busy, free])).unwrap();
        // Its answer is still arriving, so it stays in flight.
        let held = upstream.forward(get("/")).await.unwrap();
        assert_eq!((one.count(), two.count()), (1, 0));
        for _ in 0..4 {
            text(upstream.forward(get("/")).await).await.unwrap();
        }
        assert_eq!((one.count(), two.count()), (1, 4));
        drop(held);
    })
    .await;
}

#[tokio::test]
async fn an_endpoint_that_refuses_connections_is_skipped() {
    within(async {
        let down = refusing().await;
        let (up, received) = upstream(echo).await;
        let upstream = Upstream::for_tests(settings(&[down, up])).unwrap();
        for _ in 0..10 {
            let (request, gate) = keyed("/", "x");
            text(upstream.forward(request).await).await.unwrap();
            assert!(gate.is_passed());
        }
        assert_eq!((received.count(), received.connections()), (10, 1));
    })
    .await;
}

#[tokio::test]
async fn a_request_tries_each_endpoint_once() {
    within(async {
        // Closes each connection before a byte was sent.
        let closing = |connection: Accepted| async move { connection.reset() };
        let (first, one) = upstream(closing).await;
        let (second, two) = upstream(closing).await;
        let upstream = Upstream::for_tests(settings(&[first, second, refusing().await])).unwrap();
        for _ in 0..50 {
            let (request, gate) = keyed("/", "x");
            match upstream.forward(request).await.unwrap_err() {
                UpstreamError::NotSent(_) => assert!(!gate.is_passed()),
                // The reset came after the first byte.
                UpstreamError::Interrupted(_) => assert!(gate.is_passed()),
                error @ (UpstreamError::Lapsed
                | UpstreamError::TimedOut
                | UpstreamError::RequestBody(_)) => panic!("{error:?}"),
            }
        }
        assert!(one.connections() <= 50 && two.connections() <= 50);
        assert_eq!(one.count() + two.count(), 0);
    })
    .await;
}
