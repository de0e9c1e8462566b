//! Responses that are longer than their `Content-Length`, with and without TLS to the API.

use oncegate_testing::{
    Client, Config, Gateway, Home, Step, Upstream, answer, certificates::Authority, post,
};

use crate::proxy::server;

/// Bytes that the next request could take for its response.
const SURPLUS: &str = "HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nother";

/// No body, one that comes with its head, and one that takes several reads.
const LENGTHS: [usize; 3] = [0, 5, 40_000];

async fn start(ca: Option<&Authority>) -> (Upstream, Gateway, Home) {
    let mut upstream = Upstream::start();
    let mut config = Config::to(upstream.address)
        .route("name: watched, match: { path_prefix: /watched }, idempotency: { scope: [X-Api-Key], mode: watch }")
        .route("name: bypassed, match: { path_prefix: /bypassed }, idempotency: { scope: [X-Api-Key], mode: bypass }");
    if let Some(ca) = ca {
        upstream = upstream.secure(server(&ca.sign("api", "IP:127.0.0.1"), None));
        config = config.upstream(&format!("tls: {{ ca: '{}' }}", ca.certificate().display()));
    }
    // Only a reused connection could give the surplus to the next request.
    config.upstream.insert_str(0, "keyed_connections: reuse, ");
    let (gateway, home) = Gateway::start(&config).await;
    (upstream, gateway, home)
}

fn declare_only(length: usize, upstream: &Upstream) {
    let body = "x".repeat(length);
    let text = format!("HTTP/1.1 201 Created\r\nContent-Length: {length}\r\n\r\n{body}{SURPLUS}");
    upstream.now(move |_| vec![Step::Write(text.clone().into())]);
}

async fn next_gets_its_own_response(client: &mut Client, target: &str, upstream: &Upstream) {
    let connections = upstream.connections();
    upstream.now(|_| answer("201 Created", "", "its own"));
    client.send(&post(&format!("next-{connections}")).to(target)).await;
    assert_eq!(client.answer().await.body, b"its own", "{target}");
    assert_eq!(upstream.connections(), connections + 1, "{target}");
}

async fn cause_is_logged(gateway: &Gateway) {
    let cause = "longer than its Content-Length";
    gateway.logged_where(cause, |event| event["message"].to_string().contains(cause)).await;
}

#[tokio::test]
async fn without_protection_the_client_gets_the_declared_bytes_and_nobody_gets_the_rest() {
    for ca in [None, Some(Authority::new())] {
        let (upstream, gateway, _home) = start(ca.as_ref()).await;
        let mut client = Client::connect(gateway.address).await;
        for target in ["/plain", "/watched", "/bypassed"] {
            for length in LENGTHS {
                declare_only(length, &upstream);

                client.send(&post(&format!("k-{length}")).to(target)).await;

                let response = client.answer().await;
                assert_eq!((response.status, response.body.len()), (201, length), "{target}");
                next_gets_its_own_response(&mut client, target, &upstream).await;
            }
        }
        cause_is_logged(&gateway).await;
    }
}

#[tokio::test]
async fn a_protected_call_with_too_many_bytes_fails_and_the_log_names_the_cause() {
    for ca in [None, Some(Authority::new())] {
        for length in LENGTHS {
            let (upstream, gateway, _home) = start(ca.as_ref()).await;
            declare_only(length, &upstream);

            assert_eq!(gateway.ask(&post("k")).await.code(), "upstream-interrupted");

            cause_is_logged(&gateway).await;
            assert_eq!(gateway.ask(&post("k")).await.code(), "outcome-unknown");
            assert_eq!(upstream.executions("k"), 1);
            let mut client = Client::connect(gateway.address).await;
            next_gets_its_own_response(&mut client, "/v1/charges", &upstream).await;
        }
    }
}
