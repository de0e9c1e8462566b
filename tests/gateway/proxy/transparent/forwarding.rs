//! What each value of `forwarded_headers` sends, and what the gateway says when a request can't pass.

use oncegate_testing::{Client, Config, Gateway, Upstream, answer, get, post};

use super::{OK, message::Echo};

const NAMES: [&str; 5] =
    ["x-forwarded-for", "x-forwarded-proto", "x-forwarded-host", "x-real-ip", "via"];

const TRUSTED: &str = "trusted_proxies: [127.0.0.1]";

const REMOVED: &str =
    "removed X-Forwarded-Proto and the other forwarding headers of a sender that is not trusted";

#[tokio::test]
async fn only_a_trusted_proxy_keeps_its_headers_and_files_without_keep_send_what_they_did() {
    const BY_PROXY: &str = "trusted_proxies: [127.0.0.1, 10.0.0.9], proxy_protocol: true";
    let (keep, stranger) = ("forwarded_headers: keep", "127.0.0.1|http|api.test||");
    for (listen, sender, upstream_fields, expected, warnings) in [
        (TRUSTED, "", keep, "203.0.113.7|https||203.0.113.7|", 0),
        ("", "", keep, stranger, 1),
        (
            TRUSTED,
            "",
            "",
            "203.0.113.7, 127.0.0.1|https, http|api.test|203.0.113.7|1.1 oncegate",
            0,
        ),
        ("", "", "forwarded_headers: True", "127.0.0.1|http|api.test||1.1 oncegate", 1),
        ("", "", "forwarded_headers: false", "||||", 0),
        (BY_PROXY, "TCP4 10.0.0.9 10.0.0.1 1 2", keep, "203.0.113.7|https||203.0.113.7|", 0),
        (BY_PROXY, "TCP4 192.0.2.1 10.0.0.1 1 2", keep, "192.0.2.1|http|api.test||", 1),
        (BY_PROXY, "UNKNOWN", keep, stranger, 0),
    ] {
        let upstream = Upstream::start();
        let config = Config::to(upstream.address).listen(listen).upstream(upstream_fields);
        let (gateway, _home) = Gateway::start(&config).await;
        for request in [get("/"), post("k")] {
            let request = request
                .header("X-Forwarded-For", "203.0.113.7")
                .header("X-Forwarded-Proto", "https")
                .header("X-Real-IP", "203.0.113.7");
            let mut client = Client::connect(gateway.address).await;
            if !sender.is_empty() {
                client.send_bytes(format!("PROXY {sender}\r\n").as_bytes()).await;
            }
            client.send(&request).await;
            assert_eq!(client.answer().await.status, 201);
            let received = upstream.last();
            let sent = NAMES.map(|name| received.header(name).unwrap_or_default()).join("|");
            assert_eq!(sent, expected, "{listen} {sender} {upstream_fields}");
        }
        // The log has everything before this line.
        gateway.reload().await;
        let mut logged = gateway.events();
        logged.retain(|event| event["message"] == REMOVED);
        assert_eq!(logged.len(), warnings, "{listen} {sender} {upstream_fields}");
        for warning in logged {
            let advice = warning["advice"].as_str().unwrap_or_default();
            assert_eq!(expected.split('|').next(), warning["address"].as_str());
            assert_eq!(advice.contains(r#"trusted_proxies: ["127.0.0.1"]"#), sender.is_empty());
            assert_eq!(advice.is_empty(), !sender.is_empty());
        }
    }
}

#[tokio::test]
async fn a_reload_to_keep_preserves_the_spelling_of_names_in_both_directions() {
    let api = Echo::start().await;
    let config = Config::to(api.address).upstream("forwarded_headers: true");
    let (gateway, home) = Gateway::start(&config).await;
    let request = "GET / HTTP/1.1\r\nHost: a\r\nAuthorization: Bearer a\r\n\r\n";
    for names in [["authorization", "etag"], ["Authorization", "ETag"]] {
        for (message, name) in api.exchange(gateway.address, request, OK).await.iter().zip(names) {
            assert!(message.lines.iter().any(|(spelled, _)| spelled == name), "{message:?}");
        }
        home.write(&config.clone().upstream("forwarded_headers: keep"));
        gateway.reload().await;
    }
}

#[tokio::test]
async fn a_request_that_cannot_be_forwarded_gets_its_cause_and_so_does_the_log() {
    let upstream = Upstream::start();
    let (gateway, _home) = Gateway::start(&Config::to(upstream.address)).await;
    let requests: [(&[u8], &str); 8] = [
        (b"GET /page?filter={\"secret\":1} HTTP/1.1\r\n", "percent-encoded"),
        (b"GET /caf\xe9 HTTP/1.1\r\n", "percent-encoded"),
        (b"GET /<secret> HTTP/1.1\r\n", "percent-encoded"),
        (b"GET / HTTP/1.1\r\nA secret: 1\r\n", "header line"),
        (b"GET / HTTP/1.1\r\nA: 1\r\n secret\r\n", "header line"),
        (b"POST / HTTP/1.1\r\nContent-Length: 1\r\nContent-Length: 2\r\n", "length of the body"),
        (b"POST / HTTP/1.1\r\nTransfer-Encoding: gzip\r\n", "length of the body"),
        (b"POST / HTTP/1.1\r\nTransfer-Encoding: gzip, chunked\r\n", "length of the body"),
    ];
    for (request, cause) in requests {
        let mut client = Client::connect(gateway.address).await;
        client.send_bytes(&[request, b"Host: a\r\n\r\n"].concat()).await;
        let answer = client.answer().await;
        assert_eq!((answer.status, &*answer.code()), (400, "bad-request"));
        assert!(answer.json()["detail"].as_str().unwrap().contains(cause), "{answer:?}");
        assert!(client.is_closed().await);
        let names_it = |event: &serde_json::Value| {
            event["cause"].as_str().is_some_and(|logged| logged.contains(cause))
        };
        gateway.logged_where(cause, names_it).await;
    }
    assert_eq!(upstream.count(), 0);
    assert!(!gateway.log_text().contains("secret"));
}

#[tokio::test]
async fn a_redirect_after_a_request_without_host_does_not_lead_past_the_gateway() {
    let upstream = Upstream::scripted(|received| {
        let location = format!("Location: http://{}/next\r\n", received.header("host").unwrap());
        answer("302 Found", &location, "")
    });
    let (gateway, _home) = Gateway::start(&Config::to(upstream.address)).await;
    let mut client = Client::connect(gateway.address).await;
    client.send_bytes(b"GET / HTTP/1.0\r\n\r\n").await;
    assert_eq!(client.answer().await.header("location"), Some("/next"));
    assert_eq!(upstream.last().header("host"), Some(&*upstream.address.to_string()));
}
