//! However a request is framed, the upstream gets it once and with its own body, or not at all.

use oncegate_testing::{
    Client, Config, Gateway, Upstream,
    framings::{Framing, Reading, framings},
    get, post,
};
use serde_json::Value;
use tokio::io::AsyncWriteExt;

#[tokio::test]
async fn no_request_reaches_the_upstream_inside_another() {
    let upstream = Upstream::start();
    let (gateway, _home) = Gateway::start(&Config::to(upstream.address)).await;
    for (number, Framing { lines, bytes, reading }) in framings().iter().enumerate() {
        for target in ["/v1/charges", "/elsewhere"] {
            let mut request = post(&format!("k-{number}")).to(target).body("").head();
            request.truncate(request.len() - 2);
            request.extend_from_slice(format!("{lines}\r\n\r\n{bytes}").as_bytes());
            let before = upstream.count();
            let mut client = Client::connect(gateway.address).await;
            client.send_bytes(&request).await;
            client.stream.shutdown().await.unwrap();
            client.rest().await;

            // It may use the same connection to the upstream.
            let next = gateway.ask(&get("/next")).await;

            let request = String::from_utf8_lossy(&request);
            assert_eq!(next.body, b"receipt of /next for ", "{request:?}");
            let received = upstream.all().split_off(before);
            let arrived = received.iter().map(|it| (&*it.target, &*it.body));
            let own = match reading {
                Reading::Body(body) => Some((target, body.as_bytes())),
                Reading::Refused | Reading::Broken => None,
            };
            let expected = own.into_iter().chain([("/next", &b""[..])]);
            assert!(arrived.eq(expected), "{request:?}: {received:?}");
            let is_framed_once = own.is_none()
                || received[0].header("content-length").is_some()
                    != received[0].header("transfer-encoding").is_some();
            assert!(is_framed_once, "{request:?}: {received:?}");
        }
    }
}

/// A proxy in front could take that line feed for the end of the request.
#[tokio::test]
async fn a_bare_line_feed_in_trailers_is_refused() {
    let upstream = Upstream::start();
    let (gateway, _home) = Gateway::start(&Config::to(upstream.address)).await;
    for trailers in ["A: b\nC: d\r\n", "A: b\n\r\n", "\nA: b\r\n", "A: b\r\n\nC: d\r\n"] {
        for target in ["/v1/charges", "/elsewhere"] {
            let mut request = post("k").to(target).body("").head();
            request.truncate(request.len() - 2);
            let rest = format!("Transfer-Encoding: chunked\r\n\r\n3\r\nabc\r\n0\r\n{trailers}\r\n");
            request.extend_from_slice(rest.as_bytes());
            let mut client = Client::connect(gateway.address).await;

            client.send_bytes(&request).await;

            assert_eq!(client.answer().await.status, 400, "{target}: {trailers:?}");
            assert!(client.is_closed().await, "{target}: {trailers:?}");
        }
    }
    assert_eq!(gateway.ask(&post("k")).await.status, 201);
    assert_eq!(upstream.count(), 1);
}

/// Load balancers that are set to HTTPS do this every second.
#[tokio::test]
async fn clients_of_another_protocol_get_an_answer_and_leave_one_warning() {
    let upstream = Upstream::start();
    let config = Config::to(upstream.address).listen("http2: false");
    let (gateway, _home) = Gateway::start(&config).await;
    let hello = b"\x16\x03\x01\x00\xf4\x01\x00\x00\xf0\x03\x03";
    let preface = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
    for first in [&hello[..], hello, preface, preface] {
        let mut client = Client::connect(gateway.address).await;
        client.send_bytes(first).await;
        assert_eq!(client.answer().await.status, 400);
    }
    for protocol in ["TLS", "HTTP/2"] {
        let text = format!("a client speaks {protocol} to an address without it");
        let is_warning = |event: &&Value| {
            event["level"] == "WARN" && event["message"].as_str().unwrap().starts_with(&text)
        };
        gateway.logged_where(&text, |event| is_warning(&event)).await;
        assert_eq!(gateway.events().iter().filter(is_warning).count(), 1);
    }
}

#[tokio::test]
async fn a_refusal_before_the_body_arrives_announces_the_end_of_the_connection() {
    let upstream = Upstream::start();
    let (gateway, _home) = Gateway::start(&Config::to(upstream.address)).await;
    for missing in ["Idempotency-Key", "X-Api-Key"] {
        let mut client = Client::connect(gateway.address).await;
        client.send_bytes(&post("k").without(missing).head()).await;
        let refused = client.answer().await;
        assert_eq!((refused.status, refused.header("connection")), (400, Some("close")));
    }
    assert_eq!(upstream.count(), 0);
}
