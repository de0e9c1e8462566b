//! The defaults that depend on other settings.

use serde_json::{Value, json};

use super::support::{MINIMAL, environment, read};
use crate::config::{Setup, render_errors};

const RESENDS: &str = "scope: [X-Api-Key], unknown_outcome: { retry: { within: 1h } }";
const PLAIN: &str = "scope: [X-Api-Key]";

/// A file whose upstream `api` has these `settings`, and a route for each of the `rules`. A second upstream has
/// a route without protection.
fn file(settings: &str, rules: &[&str]) -> String {
    let (head, _) = MINIMAL.split_once("upstreams:").unwrap();
    let mut text = format!(
        "{head}verifiers: {{ hooks: {{ webhook: {{ sender: stripe, secrets: [whsec_0123456789abcdef] }} }} }}\n\
         upstreams:\n  api: {{ endpoints: 'http://api', {settings} }}\n  \
         other: {{ endpoints: 'http://other', request_timeout: 5s }}\nroutes:\n"
    );
    for (number, rules) in rules.iter().enumerate() {
        text.extend([format!(
            "  - {{ name: r{number}, match: {{ path: /{number} }}, upstream: api, idempotency: {{ {rules} }} }}\n"
        )]);
    }
    text + "  - { name: rest, match: { path_prefix: / }, upstream: other }\n"
}

fn releasing(after: &str) -> String {
    format!(
        "{PLAIN}, probe: {{ request: 'GET /find?key={{key}}', host: api, caller: /owner, created: /at, \
         list: /data, key: /key, release_after: {after}, answers: [{{ when: {{ /status: paid }}, status: 201 }}] }}"
    )
}

fn shown(text: &str) -> Value {
    read(text).effective()
}

#[test]
fn connections_are_fresh_unless_the_api_recognises_each_key() {
    let watched = format!("{PLAIN}, mode: watch");
    for (settings, rules, expected) in [
        ("", &[PLAIN][..], "fresh"),
        ("", &[], "fresh"),
        ("", &[RESENDS], "reuse"),
        ("", &[RESENDS, PLAIN], "fresh"),
        ("", &[RESENDS, &watched], "fresh"),
        ("", &["scope: [X-Api-Key], unknown_outcome: retry"], "fresh"),
        ("", &["scope: [X-Api-Key], receipts: { within: 1h }"], "fresh"),
        ("keyed_connections: fresh", &[RESENDS], "fresh"),
        ("keyed_connections: reuse", &[PLAIN], "reuse"),
    ] {
        let upstreams = &shown(&file(settings, rules))["upstreams"];
        assert_eq!(upstreams["api"]["keyed_connections"], expected, "{settings} {rules:?}");
        assert_eq!(upstreams["other"]["keyed_connections"], "fresh");
    }
}

#[test]
fn the_timeouts_follow_the_earliest_release_and_the_slowest_call() {
    for (settings, releases, expected) in [
        ("", &[][..], [80_000, 90_000]),
        ("", &["10m"], [80_000, 90_000]),
        ("", &["10m", "100s"], [50_000, 60_000]),
        ("", &["60001ms"], [30_000, 40_000]),
        ("", &["60s"], [30_000, 40_000]),
        ("request_timeout: 5s", &["10m"], [5000, 40_000]),
        ("request_timeout: 1h", &[], [3_600_000, 3_610_000]),
    ] {
        let rules: Vec<_> = releases.iter().map(|after| releasing(after)).collect();
        let setup = read(&file(settings, &rules.iter().map(String::as_str).collect::<Vec<_>>()));
        assert!(setup.warnings.iter().all(|it| it.name() != Some("drain-timeout")));
        let again = read(&setup.effective().to_string());
        for setup in [setup, again] {
            let found = [setup.upstreams[0].request_timeout, setup.drain_timeout];
            assert_eq!(found.map(|it| it.as_millis()), expected, "{settings} {releases:?}");
        }
    }
}

#[test]
fn a_release_within_a_minute_needs_a_written_timeout() {
    let text = file("", &[&releasing("59s")]);
    let errors = Setup::parse("x.yaml", text.as_bytes(), &environment(&[])).unwrap_err();
    assert!(render_errors(&errors).contains("is less than twice the upstream's `request_timeout`"));
    read(&file("request_timeout: 29s", &[&releasing("59s")]));
}

#[test]
fn a_written_drain_stays_and_gets_a_warning_if_it_is_too_short() {
    let setup = read(&format!("{MINIMAL}drain_timeout: 40s\n"));
    assert_eq!(setup.drain_timeout.as_secs(), 40);
    assert!(setup.warnings.iter().any(|it| it.name() == Some("drain-timeout")));
}

#[test]
fn the_breaker_is_on_where_callers_retry_their_keys_at_an_own_api() {
    let keyless = "scope: ['cookie:sessionid'], keyless: { window: 30s }";
    for (settings, rules, expected) in [
        ("", PLAIN, true),
        ("", "scope: [X-Api-Key], receipts: true", true),
        ("", "scope: [X-Api-Key], keyless: none", true),
        ("", "scope: [X-Api-Key], circuit_breaker: false", false),
        ("", "verifier: hooks", false),
        ("", keyless, false),
        ("", &format!("{keyless}, circuit_breaker: true"), true),
        ("", "scope: none", false),
        ("", "scope: none, circuit_breaker: true", true),
        ("host_header: endpoint", PLAIN, false),
        ("host_header: endpoint", "scope: [X-Api-Key], circuit_breaker: true", true),
    ] {
        let routes = &shown(&file(settings, &[rules]))["routes"];
        assert_eq!(routes[0]["idempotency"]["circuit_breaker"], json!(expected), "{rules}");
    }
}

#[test]
fn a_reload_can_change_each_of_these_defaults() {
    let running = read(&file("", &[RESENDS]));
    let new = read(&file("", &[RESENDS, &releasing("60s")]));
    assert_eq!(running.needs_restart_besides_keys(&new), [""; 0]);
}
