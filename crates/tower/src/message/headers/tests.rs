//! Which headers pass, end here or are added.

use std::net::IpAddr;

use http::{HeaderMap, HeaderName, HeaderValue, StatusCode, Version};
use oncegate_core::domain::FencingToken;
use proptest::prelude::*;

use super::*;

fn map(lines: &[(&'static str, &'static str)]) -> HeaderMap {
    let line = |&(name, value)| (HeaderName::from_static(name), HeaderValue::from_static(value));
    let mut headers = HeaderMap::new();
    for (name, value) in lines.iter().map(line) {
        headers.append(name, value);
    }
    headers
}

fn name(name: &'static str) -> HeaderName {
    HeaderName::from_static(name)
}

/// Proxies that set `X-User` besides the usual headers.
fn proxies() -> TrustedProxies {
    let networks = vec!["10.0.0.0/8".parse().unwrap(), "2001:db8::/32".parse().unwrap()];
    TrustedProxies { networks, headers: vec![name("x-user")] }
}

/// What the gateway does with the headers of a request before it reads key and scope.
fn receive(headers: &mut HeaderMap, is_from_proxy: bool) {
    strip_request(headers, Upgrade::Remove, &proxies());
    let identity = [name("idempotency-key"), name("x-api-key")];
    strip_forged(headers, &identity, &proxies(), is_from_proxy);
}

#[test]
fn ordinary_requests_keep_every_header() {
    let before = map(&[("host", "a"), ("accept", "*/*"), ("cookie", "a=1"), ("cookie", "b=2")]);
    for is_from_proxy in [true, false] {
        let mut after = before.clone();
        receive(&mut after, is_from_proxy);
        assert_eq!(after, before);
    }
}

#[test]
fn hop_by_hop_headers_and_those_that_connection_names_are_removed() {
    let mut headers = map(&[
        ("connection", "close, X-One ,,x-two"),
        ("connection", "X-Three"),
        ("x-one", "1"),
        ("x-two", "2"),
        ("x-two", "2"),
        ("x-three", "3"),
        ("x-four", "4"),
        ("keep-alive", "timeout=5"),
        ("proxy-connection", "keep-alive"),
        ("proxy-authorization", "Basic eA=="),
        ("proxy-authenticate", "Basic"),
        ("te", "trailers"),
        ("trailer", "x-sum"),
        ("transfer-encoding", "chunked"),
        ("upgrade", "h2c"),
        ("http2-settings", "AAMAAABkAAQAAP__"),
    ]);
    strip_request(&mut headers, Upgrade::Remove, &proxies());
    assert_eq!(headers, map(&[("x-four", "4")]));
}

#[test]
fn connection_may_not_name_what_the_upstream_needs() {
    let protected = [name("idempotency-key"), name("x-api-key")];
    for line in ["Idempotency-Key", "close, X-API-KEY", "host", "keep-alive,content-length"] {
        let headers = map(&[("connection", "close"), ("connection", line)]);
        assert!(connection_names(&headers, &protected).is_some(), "{line}");
    }
    let harmless = map(&[("connection", "keep-alive, x-api-key-2, te"), ("idempotency-key", "a")]);
    assert_eq!(connection_names(&harmless, &protected), None);
}

#[test]
fn a_connection_line_that_is_not_text_names_no_header() {
    let mut headers = map(&[("x-one", "1")]);
    let line = HeaderValue::from_bytes(b"\xff\xfe, x-one").unwrap();
    headers.insert("connection", line);
    assert_eq!(connection_names(&headers, &[name("x-one")]), Some(name("x-one")));
    strip_request(&mut headers, Upgrade::Remove, &proxies());
    assert!(headers.is_empty());
}

#[test]
fn only_websockets_are_forwarded_and_only_without_a_key() {
    let asked = [("connection", "keep-alive, Upgrade"), ("upgrade", "WebSocket")];
    let mut headers = map(&asked);
    strip_request(&mut headers, Upgrade::Websocket, &proxies());
    assert_eq!(headers, map(&[("connection", "upgrade"), ("upgrade", "WebSocket")]));

    let mut headers = map(&asked);
    strip_request(&mut headers, Upgrade::Remove, &proxies());
    assert!(headers.is_empty());

    for lines in
        [[("connection", "upgrade"), ("upgrade", "h2c")], [("upgrade", "websocket"), ("te", "x")]]
    {
        let mut headers = map(&lines);
        strip_request(&mut headers, Upgrade::Websocket, &proxies());
        assert!(headers.is_empty(), "{lines:?}");
    }
}

#[test]
fn upstreams_cannot_set_the_gateways_headers() {
    let mut headers = map(&[
        ("connection", "close"),
        ("idempotency-error-source", "gateway"),
        ("idempotency-expires", "never"),
        ("set-cookie", "a=1"),
    ]);
    strip_response(&mut headers, StatusCode::OK);
    assert_eq!(headers, map(&[("set-cookie", "a=1")]));
}

#[test]
fn a_switch_of_protocols_keeps_its_name() {
    let switched = [("connection", "Upgrade"), ("upgrade", "websocket")];
    let mut headers = map(&switched);
    strip_response(&mut headers, StatusCode::SWITCHING_PROTOCOLS);
    assert_eq!(headers.get("upgrade").unwrap(), "websocket");
    assert_eq!(headers.get("connection").unwrap(), "upgrade");

    let mut headers = map(&switched);
    strip_response(&mut headers, StatusCode::OK);
    assert!(headers.is_empty());
}

#[test]
fn clients_cannot_forge_attempt_or_token_in_any_spelling() {
    for is_from_proxy in [true, false] {
        let mut headers = map(&[
            ("idempotency-attempt", "7"),
            ("idempotency_attempt", "7"),
            ("idempotency-fencing-token", "7"),
            ("idempotency_fencing-token", "7"),
            ("idempotency-fencing_token", "7"),
            ("idempotency_fencing_token", "7"),
            ("idempotency-key", "a"),
            ("idempotency-attempts", "7"),
        ]);
        receive(&mut headers, is_from_proxy);
        assert_eq!(headers, map(&[("idempotency-key", "a"), ("idempotency-attempts", "7")]));

        add_attempt(&mut headers, 2, FencingToken::new(u64::MAX));
        assert_eq!(headers.get(IDEMPOTENCY_ATTEMPT).unwrap(), "2");
        assert_eq!(headers.get(IDEMPOTENCY_FENCING_TOKEN).unwrap(), "18446744073709551615");
    }
}

/// Everything that only proxies may say, as they spell it.
const FROM_PROXIES: [(&str, &str); 6] = [
    ("forwarded", "for=1.1.1.1"),
    ("x-forwarded-for", "1.1.1.1"),
    ("x-forwarded-port", "443"),
    ("x-forwarded-user", "alice"),
    ("x-real-ip", "1.1.1.1"),
    ("x-user", "alice"),
];

/// See CVE-2024-45410 for what such a `Connection` line did in Traefik.
#[test]
fn connection_cannot_remove_what_trusted_proxies_say() {
    let mut headers = map(&FROM_PROXIES);
    headers.insert(REQUEST_ID, HeaderValue::from_static("7"));
    let before = headers.clone();
    for (name, _) in FROM_PROXIES {
        headers.append("connection", HeaderValue::from_str(&name.to_uppercase()).unwrap());
    }
    headers.append("connection", HeaderValue::from_static("close, x-request-id"));
    receive(&mut headers, true);
    assert_eq!(headers, before);
}

#[test]
fn only_trusted_proxies_may_say_who_their_client_is() {
    let mut headers = map(&FROM_PROXIES);
    headers.insert("x-forwarder", HeaderValue::from_static("kept"));
    receive(&mut headers, false);
    assert_eq!(headers, map(&[("x-forwarder", "kept")]));
}

#[test]
fn other_spellings_of_guarded_headers_are_removed_from_every_request() {
    let kept = map(&[("idempotency-key", "a"), ("x-api-key", "b"), ("my_own", "c")]);
    for is_from_proxy in [true, false] {
        let mut headers = kept.clone();
        for alias in [
            "x_forwarded_for",
            "x-forwarded_for",
            "x_forwarded-proto",
            "x.forwarded.host",
            "client.cert",
            "idempotency.key",
            "x_real_ip",
            "x_user",
            "idempotency_key",
            "x_api-key",
        ] {
            headers.append(alias, HeaderValue::from_static("forged"));
        }
        receive(&mut headers, is_from_proxy);
        assert_eq!(headers, kept);
    }
}

#[test]
fn a_header_that_is_configured_with_an_underscore_is_the_one_that_passes() {
    let proxies = TrustedProxies { headers: vec![name("x_user")], ..proxies() };
    let both = map(&[("x_user", "1"), ("x-user", "2"), ("api_key", "3"), ("api-key", "4")]);
    let mut headers = both.clone();
    strip_forged(&mut headers, &[name("api_key")], &proxies, true);
    assert_eq!(headers, map(&[("x_user", "1"), ("api_key", "3")]));
    let mut headers = both;
    strip_forged(&mut headers, &[name("api_key")], &proxies, false);
    assert_eq!(headers, map(&[("api_key", "3")]));
}

#[test]
fn proxies_are_trusted_by_their_network() {
    for address in ["10.1.2.3", "::ffff:10.1.2.3", "2001:db8::1"] {
        assert!(proxies().contain(address.parse().unwrap()), "{address}");
    }
    for address in ["192.0.2.1", "::ffff:192.0.2.1", "::1"] {
        assert!(!proxies().contain(address.parse().unwrap()), "{address}");
    }
}

#[test]
fn the_clients_address_scheme_and_host_are_appended_to_what_proxies_said() {
    let mut headers = map(&[
        ("host", "inner"),
        ("x-forwarded-for", "1.1.1.1"),
        ("x-forwarded-for", "2.2.2.2, 3.3.3.3"),
        ("x-forwarded-proto", "https"),
    ]);
    add_forwarded(&mut headers, "::ffff:10.1.2.3".parse().unwrap(), false);
    let expected = map(&[
        ("host", "inner"),
        ("x-forwarded-for", "1.1.1.1, 2.2.2.2, 3.3.3.3, 10.1.2.3"),
        ("x-forwarded-proto", "https, http"),
        ("x-forwarded-host", "inner"),
    ]);
    assert_eq!(headers, expected);
}

#[test]
fn the_gateway_is_the_last_entry_of_via() {
    let mut headers = map(&[("via", "1.1 first")]);
    add_via(&mut headers, Version::HTTP_11);
    add_via(&mut headers, Version::HTTP_10);
    let lines: Vec<_> = headers.get_all("via").iter().collect();
    assert_eq!(lines, ["1.1 first", "1.1 oncegate", "1.0 oncegate"]);
}

#[test]
fn a_good_request_id_is_kept_and_any_other_is_replaced() {
    let headers = map(&[("x-request-id", "order/7!")]);
    assert_eq!(read_request_id(&headers), "order/7!");

    let longest: &str = &"a".repeat(128);
    let long: &str = &"a".repeat(129);
    let mut headers = HeaderMap::new();
    headers.insert(REQUEST_ID, longest.parse().unwrap());
    assert_eq!(read_request_id(&headers), longest);
    for bad in ["", "two words", long] {
        headers.insert(REQUEST_ID, bad.parse().unwrap());
        assert_eq!(read_request_id(&headers).len(), 32, "{bad:?}");
    }
    let two = map(&[("x-request-id", "a"), ("x-request-id", "b")]);
    assert_eq!(read_request_id(&two).len(), 32);
}

#[test]
fn stored_answers_lack_headers_about_one_message_or_moment() {
    let headers = map(&[
        ("location", "/charges/1"),
        ("link", "<a>"),
        ("link", "<b>"),
        ("etag", "\"1\""),
        ("content-encoding", "gzip"),
        ("content-type", "application/json"),
        ("content-length", "12"),
        ("transfer-encoding", "chunked"),
        ("connection", "x-debug"),
        ("x-debug", "1"),
        ("set-cookie", "session=1"),
        ("set-cookie", "b=2"),
        ("www-authenticate", "Basic"),
        ("date", "Thu, 01 Jan 1970 00:00:00 GMT"),
        ("server", "upstream"),
        ("idempotency-error-source", "gateway"),
        ("idempotency-expires", "never"),
        ("idempotent-replayed", "true"),
        ("oncegate-next-hop", "forged"),
        ("x-trace", "7"),
    ]);
    let stored = storable(headers, &name("idempotent-replayed"), &[name("x-trace")]);
    let expected = map(&[
        ("location", "/charges/1"),
        ("link", "<a>"),
        ("link", "<b>"),
        ("etag", "\"1\""),
        ("content-encoding", "gzip"),
        ("content-type", "application/json"),
    ]);
    assert_eq!(stored, expected);
}

proptest! {
    #[test]
    fn an_address_is_written_in_its_usual_form(address: IpAddr) {
        let mut headers = HeaderMap::new();
        add_forwarded(&mut headers, address, false);
        let written = headers["x-forwarded-for"].to_str().unwrap();
        prop_assert_eq!(written, address.to_canonical().to_string());
    }

    /// Headers that `Connection` does not name arrive byte for byte and in order.
    #[test]
    fn stripping_changes_nothing_else(
        values in prop::collection::vec(prop::collection::vec(0x80_u8..=0xff, 0..8), 0..6),
        options in "[a-z ,\\-]{0,40}",
    ) {
        let mut headers = HeaderMap::new();
        for value in &values {
            headers.append("x0-kept", HeaderValue::from_bytes(value).unwrap());
        }
        headers.append("connection", options.parse().unwrap());
        strip_request(&mut headers, Upgrade::Websocket, &proxies());
        let kept: Vec<_> = headers.get_all("x0-kept").iter().map(HeaderValue::as_bytes).collect();
        prop_assert_eq!(kept, values);
        prop_assert!(!headers.contains_key("connection"));
    }
}
