//! An API that responds before it has read the request's body.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use bytes::Bytes;
use http::Request;
use http_body::SizeHint;
use http_body_util::BodyExt;
use oncegate_core::BoxError;
use oncegate_ledger::{Gate, Lease};
use oncegate_tower::idempotency::Shared;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    sync::mpsc,
    task::yield_now,
    time::{Instant, advance, sleep, timeout},
};
use tower::ServiceExt;

use super::{rig::*, support::*};
use crate::gateway::proxy::{MAX_REST, MAX_REST_PAUSE, RequestBody};

/// The gateway's kernel takes all of it at once.
const SMALL: usize = 30_000;
const LARGE: usize = 1_000_000;

const CREATED: &str = "HTTP/1.1 201 Created\r\ncontent-length: 2\r\n\r\nok";

/// Lets all tasks run until they wait.
const MOMENT: Duration = Duration::from_millis(10);
const SECOND: Duration = Duration::from_secs(1);

type Feed = mpsc::Sender<Result<Bytes, BoxError>>;

/// A payment in chunks, and the sender of its pieces.
fn upload() -> (Request<Pieces>, Feed) {
    let (feed, pieces) = mpsc::channel(1);
    (payment(Pieces { pieces, size: SizeHint::new() }), feed)
}

#[tokio::test(start_paused = true)]
#[ignore = "is slow: run tests/run.sh"]
async fn after_a_status_below_400_the_api_gets_the_whole_body_and_no_other_request() {
    for response in [
        CREATED,
        "HTTP/1.1 204 No Content\r\n\r\n",
        "HTTP/1.1 202 Accepted\r\ncontent-length: 0\r\n\r\n",
        "HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n2\r\nok\r\n0\r\n\r\n",
        "HTTP/1.1 201 Created\r\nconnection: x, Close\r\ncontent-length: 2\r\n\r\nok",
        "HTTP/1.1 303 See Other\r\nlocation: /paid\r\ncontent-length: 0\r\n\r\n",
        "HTTP/1.1 302 Found\r\nconnection: close\r\ntransfer-encoding: chunked\r\n\r\n0\r\n\r\n",
        "HTTP/1.1 307 Temporary Redirect\r\ncontent-length: 0\r\n\r\n",
        "HTTP/1.0 200 OK\r\ncontent-length: 2\r\n\r\nok",
    ] {
        for (kind, length) in KINDS.into_iter().flat_map(|it| [(it, LARGE), (it, SMALL)]) {
            let case = format!("{kind:?}, {length} bytes, {response:?}");
            let mut rig = Rig::over_tcp(kind, |_| {});
            let (client, mut api) = rig.send(payment(bytes(length))).await;

            api.write(response).await;

            let (status, (body, is_clean)) = if kind == Kind::Protected {
                for _ in 0..100 {
                    yield_now().await;
                }
                assert!(!client.is_finished(), "it was stored before it was sent: {case}");
                let rest = api.rest().await;
                (within(client).await.unwrap().0, rest)
            } else {
                (within(client).await.unwrap().0, api.rest().await)
            };
            assert_eq!(status.to_string(), response[9..12], "{case}");
            assert_eq!((body.len(), is_clean), (length, true), "{case}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn after_a_refusal_not_even_the_kernel_sends_more() {
    for response in [
        "HTTP/1.1 429 Too Many Requests\r\ncontent-length: 2\r\n\r\nno",
        "HTTP/1.1 400 Bad Request\r\ncontent-length: 0\r\n\r\n",
        "HTTP/1.1 500 Oops\r\nconnection: close\r\ncontent-length: 2\r\n\r\nno",
    ] {
        for (kind, length) in KINDS.into_iter().flat_map(|it| [(it, LARGE), (it, SMALL)]) {
            let case = format!("{kind:?}, {length} bytes, {response:?}");
            let mut rig = Rig::over_tcp(kind, |_| {});
            let (client, mut api) = rig.send(payment(bytes(length))).await;

            api.write(response).await;

            let (status, _) = within(client).await.unwrap();
            let (body, is_clean) = api.rest().await;
            assert_eq!(status.to_string(), response[9..12], "{case}");
            assert!(body.len() < SMALL / 2 && !is_clean, "{} bytes arrived: {case}", body.len());
        }
    }
}

#[tokio::test(start_paused = true)]
async fn the_head_of_a_refusal_drops_the_clients_body() {
    let mut rig = Rig::in_memory(Kind::Unprotected, |_| {});
    let (request, feed) = upload();
    let (client, mut api) = rig.send(request).await;

    api.write("HTTP/1.1 401 Unauthorized\r\ncontent-length: 2\r\n\r\nn").await;

    timeout(SECOND, feed.closed()).await.unwrap();
    api.write("o").await;
    assert_eq!(client.await.unwrap(), (401, "no".into()));
    assert_eq!(api.rest().await.0, b"");
}

#[tokio::test(start_paused = true)]
async fn the_head_of_a_refusal_stops_a_body_that_is_in_memory() {
    let mut rig = Rig::in_memory(Kind::Protected, |_| {});
    let (client, mut api) = rig.send(payment(bytes(LARGE))).await;

    api.write("HTTP/1.1 429 Too Many Requests\r\ncontent-length: 2\r\n\r\nn").await;

    sleep(MOMENT).await;
    let read = timeout(SECOND, api.0.read_exact(&mut vec![0; LARGE])).await;
    assert!(read.is_err(), "the API got the body of a request whose key becomes free");
    api.write("o").await;
    assert_eq!(within(client).await.unwrap(), (429, "no".into()));
}

/// It may need the body for its response.
#[tokio::test(start_paused = true)]
async fn an_api_that_will_close_gets_the_body_while_its_success_is_incomplete() {
    for kind in KINDS {
        let mut rig = Rig::in_memory(kind, |_| {});
        let (client, mut api) = rig.send(payment(bytes(LARGE))).await;

        api.write("HTTP/1.1 200 OK\r\nconnection: close\r\ncontent-length: 2\r\n\r\n").await;

        sleep(MOMENT).await;
        api.0.read_exact(&mut vec![0; LARGE]).await.unwrap();
        api.write("ok").await;
        assert_eq!(client.await.unwrap(), (200, "ok".into()), "{kind:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_response_is_stored_however_sending_on_ends_and_no_byte_follows() {
    for (end, after) in [
        ("limit", MAX_REST_PAUSE),
        ("request_timeout", 2 * SECOND),
        ("drain", SECOND),
        ("close", SECOND),
    ] {
        let mut rig = Rig::in_memory(Kind::Protected, |settings| {
            if end == "request_timeout" {
                settings.request_timeout = after;
            }
        });
        let started = Instant::now();
        let (client, mut api) = rig.send(payment(bytes(LARGE))).await;
        api.write(CREATED).await;
        sleep(SECOND).await;
        assert!(!client.is_finished(), "{end}");

        let api = (end != "close").then_some(api);
        if end == "drain" {
            rig.shared.arbiter.abort();
        }

        assert_eq!(client.await.unwrap(), (201, "ok".into()), "{end}");
        assert_eq!(started.elapsed().as_secs(), after.as_secs(), "{end}");
        if let Some(mut api) = api {
            assert!(api.rest().await.0.len() < LARGE, "{end}");
        }
        let other = gateway(Kind::Protected, &rig.upstream, &Shared::for_tests(rig.ledger));
        let retry = other.oneshot(payment(bytes(LARGE))).await.unwrap();
        assert_eq!(retry.headers()["idempotent-replayed"], "true", "{end}");
    }
}

#[derive(Debug, Default)]
struct Revocable(AtomicBool);

impl Lease for Revocable {
    fn is_running(&self) -> bool {
        !self.0.load(Ordering::SeqCst)
    }
}

#[tokio::test(start_paused = true)]
async fn the_end_of_the_lease_stops_the_body_and_keeps_the_response() {
    let mut rig = Rig::in_memory(Kind::Protected, |_| {});
    let (upstream, lease) = (Arc::clone(&rig.upstream), Arc::new(Revocable::default()));
    let mut request = payment(RequestBody::full(vec![b'x'; LARGE].into()));
    request.extensions_mut().insert(Gate::new(Some(Arc::clone(&lease) as _)));
    let call = tokio::spawn(async move { text(upstream.forward(request).await).await });
    let mut api = rig.accept().await;
    api.write(CREATED).await;
    sleep(SECOND).await;
    assert!(!call.is_finished());

    lease.0.store(true, Ordering::SeqCst);

    assert!(api.rest().await.0.len() < LARGE);
    assert_eq!(call.await.unwrap().unwrap(), "ok");
}

#[tokio::test(start_paused = true)]
async fn a_refusal_that_ends_only_after_the_body_arrives_whole() {
    for kind in KINDS {
        let mut rig = Rig::in_memory(kind, |_| {});
        let (client, mut api) = rig.send(payment(bytes(LARGE))).await;

        api.write("HTTP/1.1 402 No\r\ntransfer-encoding: chunked\r\n\r\n2\r\nno\r\n").await;

        sleep(MOMENT).await;
        within(api.0.read_exact(&mut vec![0; LARGE])).await.unwrap();
        api.write("0\r\n\r\n").await;
        assert_eq!(client.await.unwrap(), (402, "no".into()), "{kind:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn an_attempt_with_a_response_too_large_to_store_ends_only_after_its_request() {
    let half = "r".repeat(100_000);
    for (status, length) in [(200, LARGE), (200, SMALL), (429, LARGE), (429, SMALL)] {
        let mut rig = Rig::over_tcp(Kind::Protected, |_| {});
        let client = tokio::spawn(rig.gateway.clone().oneshot(payment(bytes(length))));
        let mut api = rig.accept().await;

        api.write(&format!("HTTP/1.1 {status} X\r\ncontent-length: 200000\r\n\r\n{half}")).await;

        for _ in 0..1000 {
            yield_now().await;
        }
        assert!(!client.is_finished(), "{status}, {length} bytes");
        if status == 200 {
            within(api.0.read_exact(&mut vec![0; length])).await.unwrap();
        }
        let reading = async { within(client).await.unwrap().unwrap().into_body().collect().await };
        let ((), body) = tokio::join!(api.write(&half), reading);
        assert_eq!(body.unwrap().to_bytes().len(), 200_000, "{status}, {length} bytes");
        assert!(api.rest().await.0.len() < SMALL / 2, "{status}, {length} bytes");
    }
}

#[tokio::test(start_paused = true)]
async fn an_unprotected_call_keeps_its_place_until_its_body_ends_and_a_cut_shows() {
    let pause = MAX_REST_PAUSE.saturating_sub(SECOND);
    for kind in [Kind::Unprotected, Kind::Watched, Kind::Bypassed] {
        for (end, pieces, after) in [
            ("complete", 2, 2 * pause),
            // The server makes the body fail at a stop.
            ("failed", 2, 2 * pause),
            ("paused", 2, 2 * pause + MAX_REST_PAUSE),
            ("endless", u32::MAX, MAX_REST),
        ] {
            let mut rig = Rig::in_memory(kind, |_| {});
            let (request, feed) = upload();
            let (client, mut api) = rig.send(request).await;
            api.write(CREATED).await;
            assert_eq!(client.await.unwrap(), (201, "ok".into()));
            let started = Instant::now();
            tokio::spawn(async move {
                for _ in 0..pieces {
                    sleep(pause).await;
                    drop(feed.send(Ok("x".into())).await);
                }
                match end {
                    "complete" => {}
                    "failed" => drop(feed.send(Err("stopped".into())).await),
                    _ => feed.closed().await,
                }
            });

            sleep(after.saturating_sub(SECOND)).await;
            assert_eq!(rig.shared.in_flight.held(), 1, "{kind:?}, {end}");
            let (body, _) = api.rest().await;

            assert_eq!(started.elapsed().as_secs(), after.as_secs(), "{kind:?}, {end}");
            assert_eq!(rig.shared.in_flight.held(), 0, "{kind:?}, {end}");
            assert!(body.starts_with(b"1\r\nx\r\n1\r\nx\r\n"), "{kind:?}, {end}");
            assert_eq!(body.ends_with(b"0\r\n\r\n"), end == "complete", "{kind:?}, {end}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn an_api_that_reads_nothing_frees_the_place_after_one_pause() {
    let mut rig = Rig::in_memory(Kind::Unprotected, |_| {});
    let (client, mut api) = rig.send(payment(bytes(LARGE))).await;
    api.write(CREATED).await;
    client.await.unwrap();

    sleep(MAX_REST_PAUSE.saturating_sub(MOMENT)).await;
    assert_eq!(rig.shared.in_flight.held(), 1);
    sleep(2 * MOMENT).await;

    assert_eq!(rig.shared.in_flight.held(), 0);
    assert!(api.rest().await.0.len() < LARGE);
}

/// Some servers take the end of the connection for the end of the body.
#[tokio::test(start_paused = true)]
async fn a_body_that_the_client_breaks_off_ends_with_a_reset() {
    for response in ["", CREATED] {
        let mut rig = Rig::over_tcp(Kind::Unprotected, |_| {});
        let (request, feed) = upload();
        let (client, mut api) = rig.send(request).await;
        api.write(response).await;
        if !response.is_empty() {
            within(client).await.unwrap();
        }

        drop(feed.send(Err("the client is gone".into())).await);

        assert_eq!(api.rest().await, (Vec::new(), false), "{response:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_redirect_or_a_closing_success_waits_only_one_pause_for_an_api_that_reads_nothing() {
    for head in ["303 See Other", "201 Created\r\nconnection: close"] {
        let mut rig = Rig::in_memory(Kind::Protected, |_| {});
        let (client, mut api) = rig.send(payment(bytes(LARGE))).await;
        let started = Instant::now();

        api.write(&format!("HTTP/1.1 {head}\r\ncontent-length: 2\r\n\r\nok")).await;

        assert_eq!(client.await.unwrap().0.to_string(), head[..3]);
        assert_eq!(started.elapsed().as_secs(), MAX_REST_PAUSE.as_secs(), "{head}");
        assert!(api.rest().await.0.len() < LARGE, "{head}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_large_response_that_waits_for_its_request_is_bounded_in_time_and_memory() {
    for (memory, sent, status) in
        [(64 << 20, 100_000, 504), (2 << 20, 3 << 20, 502), (64 << 20, 17 << 20, 502)]
    {
        let mut rig = Rig::over_tcp(Kind::Protected, |_| {});
        rig.shared.buffered.resize(memory, memory);
        let (client, mut api) = rig.send(payment(bytes(LARGE))).await;

        api.write("HTTP/1.1 200 OK\r\ncontent-length: 99000000\r\n\r\n").await;
        // The gateway may reset the connection first.
        drop(api.0.write_all(&vec![b'r'; sent]).await);
        if status == 504 {
            for _ in 0..1000 {
                yield_now().await;
            }
            // A deadline that is missed by more would wait once again.
            advance(rig.upstream.timeout(true) + Duration::from_millis(1)).await;
        }

        assert_eq!(within(client).await.unwrap().0, status, "{sent} bytes");
        assert!(api.rest().await.0.len() < SMALL, "{sent} bytes");
        let retry = rig.gateway.oneshot(payment(bytes(LARGE))).await.unwrap();
        let problem = retry.into_body().collect().await.unwrap().to_bytes();
        assert!(String::from_utf8_lossy(&problem).contains("outcome-unknown"), "{problem:?}");
    }
}
