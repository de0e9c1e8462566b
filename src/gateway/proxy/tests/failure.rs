//! Errors, and what they say about the request.

use std::{assert_matches, sync::Arc, time::Duration};

use http_body_util::BodyExt;
use oncegate_ledger::Gate;
use oncegate_tower::call::UpstreamError;
use tokio::{
    sync::oneshot,
    task::coop::consume_budget,
    time::{sleep, timeout},
};

use super::{
    rig::{Kind, Rig},
    support::*,
};
use crate::gateway::proxy::Upstream;

/// The error of a keyed request to an upstream that answers with `answer` and closes.
async fn error_of(answer: &'static [u8]) -> UpstreamError {
    let (address, received) = upstream(move |mut connection: Accepted| async move {
        connection.request().await;
        tokio::io::AsyncWriteExt::write_all(&mut connection.stream, answer).await.unwrap();
    })
    .await;
    let (request, gate) = keyed("/", "x");
    let error = text(to(address).forward(request).await).await.unwrap_err();
    assert!(gate.is_passed());
    assert_eq!(received.count(), 1);
    error
}

/// A request that was sent may have run, whatever the answer looks like.
#[tokio::test]
async fn an_answer_that_is_cut_too_long_or_malformed_is_an_interruption() {
    let answers: [&[u8]; 9] = [
        b"",
        b"HTTP/1.1 20",
        b"HTTP/1.1 200 OK\r\ncontent-length: 10\r\n\r\n12345",
        b"HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\n12345",
        b"HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n5\r\n123",
        b"HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n5\r\n12345\r\n",
        b"HTTP/1.1 200 OK\r\ncontent-length: 1\r\ncontent-length: 2\r\n\r\n12",
        b"SSH-2.0-OpenSSH_9.9\r\n\r\n",
        b"HTTP/1.1 101 Switching Protocols\r\nupgrade: x\r\nconnection: upgrade\r\n\r\n",
    ];
    for answer in answers {
        let error = within(error_of(answer)).await;
        let answer = String::from_utf8_lossy(answer);
        assert!(matches!(error, UpstreamError::Interrupted(_)), "{answer:?}: {error:?}");
        assert!(error.may_have_run());
    }
}

/// The runtime gives a task 128 units for each poll.
#[tokio::test(start_paused = true)]
async fn a_busy_task_notices_bytes_beyond_a_keyed_response() {
    for spent in 124..=128 {
        let mut rig = Rig::in_memory(Kind::Protected, |_| {});
        let upstream = Arc::clone(&rig.upstream);
        let (response, mut api) = tokio::join!(upstream.forward(keyed("/", "x").0), async {
            let mut api = rig.accept().await;
            api.write("HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\n").await;
            api
        });
        api.write("123").await;
        sleep(Duration::from_millis(10)).await;

        for _ in 0..spent {
            consume_budget().await;
        }

        let read = text(response).await;
        assert!(matches!(read, Err(UpstreamError::Interrupted(_))), "{spent}: {read:?}");
    }
}

/// A probe calls the API like this, and must not judge a cut response.
#[tokio::test]
async fn bytes_beyond_an_answer_make_it_fail() {
    within(async {
        let (address, _) = upstream(|mut connection: Accepted| async move {
            connection.request().await;
            connection.write("HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\n123").await;
        })
        .await;
        let error = to(address).forward(get("/")).await.unwrap_err();
        assert!(matches!(error, UpstreamError::Interrupted(_)), "{error:?}");
    })
    .await;
    within(async {
        let (go, gone) = oneshot::channel();
        let gone = std::sync::Mutex::new(Some(gone));
        let (address, _) = upstream(move |mut connection: Accepted| {
            let gone = gone.lock().unwrap().take().unwrap();
            async move {
                connection.request().await;
                connection.write("HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\n1").await;
                gone.await.unwrap();
                connection.write("23").await;
            }
        })
        .await;
        let answer = to(address).forward(get("/")).await;
        go.send(()).unwrap();
        let error = text(answer).await.unwrap_err();
        assert!(matches!(error, UpstreamError::Interrupted(_)), "{error:?}");
    })
    .await;
}

#[tokio::test]
async fn an_answer_whose_head_is_too_large_is_an_interruption() {
    let head: &'static str = format!("HTTP/1.1 200 OK\r\nx: {}\r\n\r\n", "a".repeat(20_000)).leak();
    let error = within(error_of(head.as_bytes())).await;
    assert!(matches!(error, UpstreamError::Interrupted(_)), "{error:?}");
}

#[tokio::test]
async fn an_answer_may_have_256_header_lines() {
    within(async {
        let head =
            |lines| &*format!("HTTP/1.1 204 None\r\n{}\r\n", "x: 1\r\n".repeat(lines)).leak();
        let (address, _) = upstream(move |mut connection: Accepted| async move {
            connection.request().await;
            connection.write(head(256)).await;
        })
        .await;
        assert_eq!(to(address).forward(get("/")).await.unwrap().headers().len(), 256);
        for lines in [257, 258] {
            let error = error_of(head(lines).as_bytes()).await;
            assert!(matches!(error, UpstreamError::Interrupted(_)), "{error:?}");
        }
    })
    .await;
}

#[tokio::test]
async fn an_answer_may_end_with_its_connection() {
    within(async {
        let (address, _) = upstream(|mut connection: Accepted| async move {
            connection.request().await;
            connection.write("HTTP/1.0 200 OK\r\n\r\nto the end").await;
        })
        .await;
        assert_eq!(text(to(address).forward(get("/")).await).await.unwrap(), "to the end");
    })
    .await;
}

#[tokio::test]
async fn a_reset_within_the_answer_is_an_interruption() {
    within(async {
        let (address, _) = upstream(|mut connection: Accepted| async move {
            connection.request().await;
            connection.write("HTTP/1.1 200 OK\r\ncontent-length: 10\r\n\r\n12345").await;
            connection.reset();
        })
        .await;
        let error = text(to(address).forward(keyed("/", "x").0).await).await.unwrap_err();
        assert!(matches!(error, UpstreamError::Interrupted(_)), "{error:?}");
    })
    .await;
}

#[tokio::test]
async fn a_refused_connection_sends_nothing() {
    within(async {
        let address = refusing().await;
        let (request, gate) = keyed("/", "x");
        let error = to(address).forward(request).await.unwrap_err();
        assert!(matches!(error, UpstreamError::NotSent(_)), "{error:?}");
        assert!(!error.may_have_run());
        assert!(!gate.is_passed());
    })
    .await;
}

#[tokio::test]
async fn a_name_without_an_address_sends_nothing() {
    within(async {
        let mut settings = settings(&["127.0.0.1:1".parse().unwrap()]);
        settings.endpoints[0].host = "nowhere.invalid".to_owned();
        let (request, gate) = keyed("/", "x");
        let error = Upstream::for_tests(settings).unwrap().forward(request).await.unwrap_err();
        assert!(matches!(error, UpstreamError::NotSent(_)), "{error:?}");
        assert!(!gate.is_passed());
    })
    .await;
}

#[tokio::test]
async fn nothing_is_sent_after_the_lease_has_expired() {
    within(async {
        let (address, received) = upstream(echo).await;
        let upstream = to(address);
        // On a new connection, and on a reused one.
        for _ in 0..2 {
            let (request, gate) = keyed_with("/", "x", Gate::new(Some(Arc::new(Expired))));
            let error = upstream.forward(request).await.unwrap_err();
            assert!(matches!(error, UpstreamError::Lapsed), "{error:?}");
            assert!(!gate.is_passed());
            text(upstream.forward(get("/")).await).await.unwrap();
        }
        assert!(received.heads().iter().all(|head| head.starts_with("GET")));
    })
    .await;
}

#[tokio::test]
#[ignore = "is slow: run tests/run.sh"]
async fn an_upstream_that_does_not_answer_in_time_may_have_run_the_request() {
    within(async {
        let (address, received) = upstream(|mut connection: Accepted| async move {
            connection.request().await;
            connection.ended().await.unwrap_err();
        })
        .await;
        let mut settings = settings(&[address]);
        settings.request_timeout = Duration::from_secs(3);
        let upstream = Upstream::for_tests(settings).unwrap();
        let (request, gate) = keyed("/", "x");
        let both = async { tokio::join!(upstream.forward(request), upstream.forward(get("/"))) };
        // The timers of one runtime fire in order, however late.
        let answers = timeout(Duration::from_millis(5500), both).await.unwrap();
        for answer in <[_; 2]>::from(answers) {
            let error = answer.unwrap_err();
            assert!(matches!(error, UpstreamError::TimedOut), "{error:?}");
        }
        assert!(gate.is_passed());
        assert_eq!(received.count(), 2);
    })
    .await;
}

#[tokio::test]
#[ignore = "is slow: run tests/run.sh"]
async fn the_time_of_a_keyed_request_ends_with_the_last_byte_of_the_answer() {
    within(async {
        let (address, _) = upstream(|mut connection: Accepted| async move {
            connection.request().await;
            connection.write("HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n").await;
            // Regular pieces don't extend the time.
            let mut pause = tokio::time::interval(Duration::from_millis(10));
            while connection.stream.try_write(b"1\r\nx\r\n").is_ok() {
                pause.tick().await;
            }
        })
        .await;
        let mut settings = settings(&[address]);
        settings.request_timeout = Duration::from_millis(2500);
        settings.stream_timeout = Duration::from_millis(2500);
        let upstream = Upstream::for_tests(settings).unwrap();
        let with_key = async { text(upstream.forward(keyed("/", "x").0).await).await };
        // Without a key, only a pause of `stream_timeout` ends the answer.
        let without_key = async {
            let mut body = upstream.forward(get("/")).await.unwrap().into_body();
            let longer = async { while body.frame().await.unwrap().is_ok() {} };
            timeout(Duration::from_secs(3), longer).await
        };
        let (with_key, without_key) = tokio::join!(with_key, without_key);
        assert_matches!(with_key, Err(UpstreamError::TimedOut));
        without_key.unwrap_err();
    })
    .await;
}

#[tokio::test]
async fn an_unkeyed_answer_that_pauses_for_too_long_fails() {
    within(async {
        let (address, _) = upstream(|mut connection: Accepted| async move {
            connection.request().await;
            connection.write("HTTP/1.1 200 OK\r\ncontent-length: 9\r\n\r\n123").await;
            drop(connection.ended().await);
        })
        .await;
        let mut settings = settings(&[address]);
        settings.stream_timeout = Duration::from_millis(50);
        let answer = Upstream::for_tests(settings).unwrap().forward(get("/")).await;
        assert_matches!(text(answer).await, Err(UpstreamError::TimedOut));
    })
    .await;
}

#[tokio::test]
async fn dropping_a_keyed_call_resets_its_connection() {
    within(async {
        let (ended_sender, ended) = oneshot::channel();
        let ended_sender = std::sync::Mutex::new(Some(ended_sender));
        let (arrived, arrival) = oneshot::channel();
        let arrived = std::sync::Mutex::new(Some(arrived));
        let (address, _) = upstream(move |mut connection: Accepted| {
            let ended_sender = ended_sender.lock().unwrap().take().unwrap();
            let arrived = arrived.lock().unwrap().take().unwrap();
            async move {
                connection.request().await;
                arrived.send(()).unwrap();
                ended_sender.send(connection.ended().await).unwrap();
            }
        })
        .await;
        let upstream = to(address);
        let (request, gate) = keyed("/", "x");
        tokio::select! {
            answer = upstream.forward(request) => panic!("{answer:?}"),
            arrived = arrival => arrived.unwrap(),
        }
        assert!(gate.is_passed());
        let error = ended.await.unwrap().unwrap_err();
        assert_eq!(error.kind(), std::io::ErrorKind::ConnectionReset);
    })
    .await;
}
