//! What the answers of an upstream mean for the key.

use std::io::Write;

use flate2::{Compression, write::GzEncoder};
use oncegate_testing::{Config, Gateway, Step, Upstream, answer, post};

/// Sends a request and a retry, for which the upstream has a different answer. Returns whether the
/// first answer was stored, the key was released or its outcome is unknown.
async fn key_state(rules: &str, status: &str, lines: &str) -> &'static str {
    key_state_with_body(rules, status, lines, b"said").await
}

async fn key_state_with_body(rules: &str, status: &str, lines: &str, body: &[u8]) -> &'static str {
    let upstream = Upstream::always(answer(status, lines, body));
    let mut config = Config::to(upstream.address);
    if !rules.is_empty() {
        config = config.rules(rules);
    }
    let (gateway, _home) = Gateway::start(&config).await;
    let first = gateway.ask(&post("k")).await;
    assert_eq!((first.status.to_string(), &*first.body), (status[..3].into(), body));
    assert!(!first.is_replay());
    upstream.now(|_| answer("200 OK", "", "again"));
    let retry = gateway.ask(&post("k")).await;
    match upstream.count() {
        2 => {
            assert_eq!((retry.status, &*retry.body), (200, &b"again"[..]));
            assert_eq!(first.header("idempotency-expires"), None);
            "released"
        }
        1 if retry.is_replay() => {
            assert_eq!(retry.lasting(), first.lasting());
            "stored"
        }
        1 => {
            assert_eq!((retry.status, retry.code()), (409, "outcome-unknown".into()));
            assert_eq!(first.header("idempotency-expires"), None);
            "unknown"
        }
        count => panic!("{count} executions"),
    }
}

#[tokio::test]
async fn the_upstreams_status_decides_about_the_key() {
    for status in [
        "200 OK",
        "302 Found",
        "400 No",
        "403 No",
        "404 No",
        "409 No",
        "422 No",
        "500 No",
        "501 No",
    ] {
        assert_eq!(key_state("", status, "").await, "stored", "{status}");
    }
    for status in ["401 No", "425 No", "429 No"] {
        assert_eq!(key_state("", status, "").await, "released", "{status}");
    }
    assert_eq!(key_state("", "503 No", "Retry-After: 1\r\n").await, "released");
    for status in ["408 No", "502 No", "503 No", "504 No", "599 No"] {
        assert_eq!(key_state("", status, "").await, "unknown", "{status}");
    }
}

#[tokio::test]
async fn the_routes_own_table_beats_the_defaults_and_a_status_beats_its_class() {
    let rules = "responses: { '404': release, '5xx': store, '502': unknown, '429': store }";
    for (status, expected) in [
        ("404 No", "released"),
        ("400 No", "stored"),
        ("503 No", "stored"),
        ("504 No", "stored"),
        ("502 No", "unknown"),
        ("429 No", "stored"),
        ("401 No", "released"),
    ] {
        assert_eq!(key_state(rules, status, "").await, expected, "{status}");
    }
    assert_eq!(key_state(rules, "503 No", "Retry-After: 1\r\n").await, "stored");
}

/// Stripe and others deduplicate by themselves. While one copy of a request runs, another copy that
/// a mesh has sent gets this answer. Stored, it would hide what happened to the payment.
#[tokio::test]
async fn an_answer_that_says_that_the_key_is_in_use_leaves_the_outcome_unknown() {
    let stripe = br#"{"error":{"code":"idempotency_key_in_use","type":"idempotency_error"}}"#;
    let acp = br#"{"type":"invalid_request","code":"idempotency_in_flight","message":"Wait."}"#;
    let mut zipped = GzEncoder::new(Vec::new(), Compression::fast());
    zipped.write_all(stripe).unwrap();
    let zipped = zipped.finish().unwrap();
    let coding = "Content-Encoding: gzip\r\n";
    let oncegate = br#"{"type":"urn:oncegate:problem:in-progress","code":"in-progress"}"#;
    for (rules, lines, body, expected) in [
        ("", "", &stripe[..], "unknown"),
        ("", "", acp, "unknown"),
        ("", "", oncegate, "unknown"),
        ("", coding, &zipped, "unknown"),
        (
            "",
            "Content-Encoding: br\r\n",
            b"\x0B\x09\x80\x7B\x22errorCode\x22\x3A\x22\x37\x30\x34\x22\x7D\x03",
            "unknown",
        ),
        ("", "Content-Encoding: br\r\n", b"\x8B\x00\x80\x7B\x7D\x03", "stored"),
        // What the gateway can't read may say so.
        ("", coding, stripe, "unknown"),
        ("", "Content-Encoding: br\r\n", &zipped, "unknown"),
        ("", "", b"\xEF\xBB\xBF{\"errorCode\":\"704\"}", "unknown"),
        ("", "Link: </keys>; rel=\"describedby\"; type=\"text/html\"\r\n", b"", "unknown"),
        ("", "", b"", "stored"),
        ("", "", br#"{"error":{"code":"lock_timeout"}}"#, "stored"),
        // Not final, even if the route stores every 409.
        ("responses: { '409': store }", "", stripe, "unknown"),
        ("max_stored_body: 9B", "", stripe, "unknown"),
        ("responses: { '409': release }", "", stripe, "released"),
    ] {
        let state = key_state_with_body(rules, "409 Conflict", lines, body).await;
        assert_eq!(state, expected, "{rules} {lines} {}", body.escape_ascii());
    }
    let adyen = br#"{"status":422,"errorCode":"704"}"#;
    assert_eq!(key_state_with_body("", "422 No", "", adyen).await, "unknown");
    assert_eq!(key_state_with_body("", "400 Bad Request", "", stripe).await, "stored");
}

#[tokio::test]
async fn a_conflict_on_a_second_attempt_is_no_answer_about_the_first() {
    let upstream = Upstream::always(vec![Step::Close]);
    let config = Config::to(upstream.address).rules("unknown_outcome: retry");
    let (gateway, _home) = Gateway::start(&config).await;
    gateway.ask(&post("k")).await;
    upstream.now(|_| answer("409 Conflict", "", "in progress over there"));
    let conflict = gateway.ask(&post("k")).await;
    assert_eq!((conflict.status, &*conflict.body), (409, &b"in progress over there"[..]));
    assert_eq!(conflict.header("idempotency-expires"), None);

    upstream.now(|_| answer("201 Created", "", "the first one's"));
    let third = gateway.ask(&post("k")).await;

    assert_eq!((third.status, third.is_replay()), (201, false));
    assert_eq!(upstream.last().header("idempotency-attempt"), Some("3"));
    assert!(gateway.ask(&post("k")).await.is_replay());
}

/// Some clients sign this header.
#[tokio::test]
async fn the_api_is_offered_the_codings_of_the_client() {
    let upstream = Upstream::start();
    let (gateway, _home) = Gateway::start(&Config::to(upstream.address)).await;
    gateway.ask(&post("k").header("Accept-Encoding", "gzip;q=0.5, br, zstd")).await;
    assert_eq!(upstream.last().header("accept-encoding"), Some("gzip;q=0.5, br, zstd"));
}
