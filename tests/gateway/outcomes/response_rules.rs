//! `response_rules` decide by headers and bodies, and `echo_headers` come from the retry.

use std::io::Write;

use flate2::{Compression, write::GzEncoder};
use oncegate_testing::{
    Config, Gateway, Home, PaymentApi, Script, Upstream, answer, chunked, post, run,
};

use crate::shadow::counted;

const THROTTLED: &str = r#"{"errors":[{"code":"THROTTLED"}],"data":null}"#;
const PENDING: &str = r#"{"state":7,"final":false}"#;
const RULES: &str = "response_rules: [
    { status: 429, body: { /charged: true }, then: store },
    { header: { Transient-Error: true }, then: release },
    { status: 409, header: { X-Again: '1' }, then: release },
    { status: 2xx, body: { /errors/0/code: THROTTLED, /data: 'null' }, then: release },
    { status: 202, body: { /state: 7, /final: false }, then: unknown } ]";
const TRANSIENT: &str = "Transient-Error: TRUE\r\n";

fn zipped(status: &str, body: &str) -> Script {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(body.as_bytes()).unwrap();
    answer(status, "Content-Encoding: gzip\r\n", encoder.finish().unwrap())
}

fn padded(json: &str, length: usize) -> String {
    json.to_owned() + &" ".repeat(length - json.len())
}

/// Each case is a response of the API, and what happens to the retry.
async fn assert_retries(cases: Vec<(Script, &str)>) {
    let upstream = Upstream::start();
    let config = Config::to(upstream.address).rules(&RULES.replace('\n', ""));
    let (gateway, _home) = Gateway::start(&config.rules("responses: { '502': store }")).await;
    for (at, (script, expected)) in cases.into_iter().enumerate() {
        let key = format!("case-{at}");
        upstream.now(move |_| script.clone());
        let first = gateway.ask(&post(&key)).await;
        assert_eq!(first.header("idempotency-error-source"), None, "{key}");
        let retry = gateway.ask(&post(&key)).await;
        assert_eq!(upstream.executions(&key), 1 + usize::from(expected == "runs"), "{key}");
        match expected {
            "runs" => assert_eq!(first.header("stripe-should-retry"), None, "{key}"),
            "replay" => assert_eq!(retry.lasting(), first.lasting(), "{key}"),
            code => assert_eq!(retry.code(), code, "{key}"),
        }
    }
}

#[tokio::test]
async fn the_first_rule_whose_conditions_all_hold_decides_before_the_status() {
    assert_retries(vec![
        (answer("500 Error", TRANSIENT, ""), "runs"),
        (answer("500 Error", "Transient-Error: false\r\n", ""), "replay"),
        (answer("500 Error", &format!("{TRANSIENT}Transient-Error: false\r\n"), ""), "replay"),
        (answer("502 Error", TRANSIENT, ""), "runs"),
        (answer("502 Error", "", ""), "replay"),
        (answer("429 Slow", TRANSIENT, r#"{"charged":true}"#), "replay"),
        (answer("429 Slow", "", "<html>"), "runs"),
        (answer("200 OK", "", THROTTLED), "runs"),
        (chunked("200 OK", "", &[&THROTTLED[..9], &THROTTLED[9..]]), "runs"),
        (answer("200 OK", "", THROTTLED.replace("null", "{}")), "replay"),
        (answer("200 OK", "", THROTTLED.to_lowercase()), "replay"),
        (answer("400 Bad", "", THROTTLED), "replay"),
        (answer("202 Accepted", "", PENDING), "outcome-unknown"),
    ])
    .await;
}

#[tokio::test]
async fn a_body_that_rules_cannot_read_never_frees_the_key() {
    let (most, unknown_coding) = (512 * 1024, "Content-Encoding: compress\r\n");
    assert_retries(vec![
        (answer("200 OK", "", padded(THROTTLED, most)), "runs"),
        (answer("200 OK", "", padded(THROTTLED, most + 1)), "not-replayable"),
        (zipped("200 OK", &padded(THROTTLED, most)), "runs"),
        (zipped("200 OK", &padded(THROTTLED, most + 1)), "replay"),
        (answer("200 OK", unknown_coding, "?"), "replay"),
        (answer("202 Accepted", unknown_coding, "?"), "outcome-unknown"),
        (answer("429 Slow", unknown_coding, "?"), "outcome-unknown"),
    ])
    .await;
}

#[tokio::test]
async fn only_a_rule_with_the_exact_status_frees_a_key_that_is_in_use() {
    let in_use = r#"{"errorCode":"704"}"#;
    assert_retries(vec![
        (answer("409 Conflict", TRANSIENT, in_use), "outcome-unknown"),
        (answer("409 Conflict", TRANSIENT, "{}"), "runs"),
        (answer("409 Conflict", "X-Again: 1\r\n", in_use), "runs"),
    ])
    .await;
}

#[tokio::test]
async fn the_probe_settles_what_a_rule_left_unknown_and_no_rule_frees_its_result() {
    let api = PaymentApi::start();
    api.answers(answer("202 Accepted", "", PENDING));
    let rules = "response_rules: [{ body: { /state: 7 }, then: unknown }, \
                 { body: { /id: ch_1 }, then: release }]";
    let (gateway, _home) = Gateway::start(&api.config().rules(rules)).await;
    assert_eq!(gateway.ask(&post("k")).await.status, 202);
    for _ in 0..2 {
        assert_eq!(gateway.ask(&post("k")).await.json()["id"], "ch_1");
    }
    assert_eq!(api.payments(), 1);
}

#[tokio::test]
async fn a_watched_route_counts_by_the_same_rules() {
    let upstream = Upstream::start();
    let config = Config::to(upstream.address).rules(&RULES.replace('\n', ""));
    let config = config.rules("mode: watch, fingerprint: { ignore: ['query:ts'] }");
    let (gateway, _home) = Gateway::start(&config).await;
    for released in [
        answer("500 Error", TRANSIENT, ""),
        answer("429 Slow", "", ""),
        zipped("200 OK", THROTTLED),
        chunked("200 OK", "", &[&THROTTLED[..9], &THROTTLED[9..]]),
    ] {
        upstream.now(move |_| released.clone());
        // If one of these took the key, the later requests would be mismatches.
        gateway.ask(&post("k").body("another")).await;
    }
    upstream.now(|_| answer("200 OK", "", r#"{"id":1}"#));
    for target in ["/v1/charges?ts=1", "/v1/charges?ts=2"] {
        assert_eq!(gateway.ask(&post("k").to(target)).await.json()["id"], 1);
    }
    counted(&gateway, &[("requests", 6), ("duplicates", 1), ("mismatches", 0)]).await;
}

#[tokio::test]
async fn a_replay_echoes_the_header_of_its_own_request() {
    let upstream =
        Upstream::always(answer("201 Created", "X-Trace: api\r\nX-Other: api\r\n", "{}"));
    let config = Config::to(upstream.address).rules("echo_headers: [X-Trace]");
    let (gateway, _home) = Gateway::start(&config).await;
    let traced = |id: &str| post("k").header("X-Trace", id).header("X-Other", id);
    assert_eq!(gateway.ask(&traced("1")).await.header("x-trace"), Some("api"));
    let replay = gateway.ask(&traced("2").header("X-Trace", "3")).await;
    assert_eq!(replay.lines("x-trace"), [b"2", b"3"]);
    assert_eq!(replay.header("x-other"), Some("api"));
    assert_eq!(gateway.ask(&post("k")).await.header("x-trace"), Some("api"));
    assert_eq!(upstream.count(), 1);
}

#[tokio::test]
async fn check_warns_about_each_rule_that_releases() {
    let (upstream, home) = (Upstream::start(), Home::new());
    home.write(&Config::to(upstream.address).rules(&RULES.replace('\n', "")));
    let output = run(&["check", "--config", home.file().to_str().unwrap()]).await;
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    let warned: Vec<_> = text.lines().filter(|it| it.ends_with("[responses-release]")).collect();
    assert_eq!(warned.len(), 3, "{text}");
    assert!(warned[0].contains("response_rules[1]") && warned[0].contains("even a 2xx"), "{text}");
}
