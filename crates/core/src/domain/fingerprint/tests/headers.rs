//! Repeated lines of `Authorization`, and version 5, which also compares the headers that a recipe
//! doesn't list.

use http::header::AUTHORIZATION;

use super::*;
use crate::domain::{KeyId, Part};

type Lines<'a> = &'a [(&'static str, &'a str)];

fn comparing(body: BodyMode) -> Arc<Recipe> {
    let listed = ["accept", "x-absent"].map(HeaderName::from_static);
    Arc::new(Recipe::new(body, listed.into(), true).with_other_headers())
}

fn sent(lines: Lines<'_>) -> Subject {
    lines.iter().fold(subject("body"), |subject, (name, value)| with(subject, name, value))
}

fn are_equal(one: Lines<'_>, other: Lines<'_>) -> bool {
    same(&comparing(BodyMode::Raw), &sent(one), &sent(other))
}

#[test]
fn a_retry_with_equal_lines_of_authorization_matches_a_digest_of_one_line_or_of_all_its_lines() {
    let recipe = Arc::new(Recipe::new(BodyMode::Raw, vec![AUTHORIZATION], true));
    let (ann, bob) = (("authorization", "ann"), ("authorization", "bob"));
    let cases: [(Lines<'_>, Lines<'_>, bool); 8] = [
        (&[ann], &[("authorization", "ann, ann")], true),
        (&[ann], &[("authorization", "ann, bob")], false),
        (&[ann], &[ann, ann, ann], true),
        (&[ann, ann], &[ann, ann], true),
        (&[ann], &[ann, bob], false),
        (&[ann], &[ann, ann, bob], false),
        (&[ann], &[bob, bob], false),
        (&[], &[ann, ann], false),
    ];
    for (first, retry, is_equal) in cases {
        let (stored, request) = (sent(first).fingerprint(&recipe), sent(retry));
        let own = request.with_one_authorization(&recipe).unwrap_or_else(|| request.clone());
        let is_retry = own.fingerprint(&recipe).is_retry_of(&stored, &request);
        assert_eq!((is_retry, request.matches(&stored)), (is_equal, is_equal), "{retry:?}");
    }
}

#[test]
fn a_name_always_counts_and_a_value_only_if_it_is_a_word() {
    for value in ["", "validate", "7f3a"] {
        assert!(!are_equal(&[], &[("x-step", value)]), "{value}");
    }
    for (one, other, is_equal) in [
        ("validate", "pay", false),
        ("validate", "step2", false),
        ("", "step2", false),
        ("aaaaaaaaaaaaaaaa", "bbbbbbbbbbbbbbbb", false),
        ("aaaaaaaaaaaaaaaaa", "bbbbbbbbbbbbbbbbb", true),
        ("a1", "b2", true),
        ("1", "bbbbbbbbbbbbbbbbb", true),
    ] {
        assert_eq!(are_equal(&[("x-step", one)], &[("x-step", other)]), is_equal, "{one} {other}");
    }
    assert!(!are_equal(&[("accept", "a1")], &[("accept", "b2")]), "it is listed");
    let stored = sent(&[]).outline(&comparing(BodyMode::Raw));
    let outline = sent(&[("x-step", "pay")]).outline(&comparing(BodyMode::Raw));
    assert_eq!(stored.difference(&outline), Part::Headers);
}

#[test]
fn the_order_of_names_and_the_joining_of_lines_make_no_difference() {
    assert!(are_equal(&[("x-a", "a"), ("x-b", "b")], &[("x-b", "b"), ("x-a", "a")]));
    // The last pair is a word only without the space.
    for (one, other) in [("a", "b"), ("a", "1"), ("a", ""), ("aaaaaaaa", "bbbbbbb")] {
        for (name, comma) in [("x-a", ","), ("x-a", ", "), ("accept", ","), ("accept", ", ")] {
            let line = [one, comma, other].concat();
            assert!(are_equal(&[(name, one), (name, other)], &[(name, &line)]), "{name}: {line}");
        }
    }
    assert!(!are_equal(&[("x-a", "a"), ("x-a", "b")], &[("x-a", "b"), ("x-a", "a")]));
}

/// Stored ids depend on these names, so this list never changes.
#[test]
fn the_skipped_names_are_the_same_in_every_release() {
    let skipped =
        "host origin referer cookie content-length content-type cache-control pragma priority
        early-data upgrade-insecure-requests sec-a dpr viewport-width device-memory rtt downlink ect
        traceparent tracestate baggage sentry-trace b3 x-b3-a x-datadog-a newrelic hx-current-url
        x-csrf-token x-xsrf-token x-retry-count via forwarded x-forwarded-a x-real-ip x-request-id
        alt-used accept-encoding content-encoding authorization cdn-loop x-amz-cf-id expect cf-a
        cloudfront-a x-amzn-a x-azure-a fastly-a akamai-a x-akamai-a x-vercel-a fly-a x-envoy-a
        connection keep-alive proxy-authenticate proxy-authorization proxy-connection te trailer
        transfer-encoding upgrade http2-settings idempotency-a client-cert client-cert-chain";
    for name in skipped.split_whitespace() {
        assert!(are_equal(&[], &[(name, "a")]), "{name}");
    }
    assert_eq!(
        skipped.split_whitespace().count(),
        crate::domain::fingerprint::headers::SKIPPED.len()
    );
    for name in ["hosts", "secret", "cf", "x-te"] {
        assert!(!are_equal(&[], &[(name, "a")]), "{name}");
    }
}

#[test]
fn the_digest_of_version_5_is_the_same_in_every_release() {
    let subject = sent(&[
        ("x-unique-id", "7F000001:B0A2"),
        ("accept", "text/html, */*;q=0.8"),
        ("x-step", "validate"),
        ("via", "a"),
    ]);
    let digest = subject.fingerprint(&comparing(BodyMode::Raw)).digest;
    // Computed independently of this code.
    let pinned = "dd39a2cd7fcb87b69e72325f9096746497af9b876e439c3e9ef4cdcc8e984713";
    assert_eq!(KeyId::from_bytes(digest).to_string(), pinned);
}

#[test]
fn ignored_fields_and_a_byte_order_mark_keep_the_version() {
    let ignoring = (*comparing(BodyMode::Form)).clone().ignoring(vec!["form:at".to_owned()]);
    assert_eq!((ignoring.version, ignoring.mode), (5, BodyMode::Form));
    let form = |body| with(subject(body), "content-type", "application/x-www-form-urlencoded");
    assert!(same(&Arc::new(ignoring), &form("a=1&at=1"), &form("at=2&a=1")));
    let json = comparing(BodyMode::Json);
    assert_eq!(json.for_bom("\u{feff}[1]".as_bytes()), Some(json));
}

#[test]
fn the_header_of_a_verifier_has_a_credential_whatever_its_name_is() {
    let [old, new] = ["old", "new"].map(|token| sent(&[("x-identity", token)]));
    assert!(old.has_credentials_of(&new, None));
    assert!(!old.has_credentials_of(&new, Some(&HeaderName::from_static("x-identity"))));
}
