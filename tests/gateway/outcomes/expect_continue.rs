//! With `expect_continue`, a request that is turned away before a 100 goes to another server, or its key is free.

use oncegate_testing::{Config, Gateway, Script, Step, Upstream, answer, post};

const SUSPENDED: &str = "oncegate_setting_suspended";

fn config(servers: &[&Upstream]) -> Config {
    Config::to_all(servers.iter().map(|it| it.address)).rules("expect_continue: true")
}

fn asks() -> Script {
    vec![Step::Write(b"HTTP/1.1 100 Continue\r\n\r\n".into())]
}

#[tokio::test]
async fn a_request_that_is_reset_before_its_body_runs_once_at_another_server() {
    for end in [Step::Reset, Step::Close] {
        let (restarting, other) = (Upstream::start(), Upstream::start());
        restarting.before_body(vec![end]);
        let config = config(&[&restarting, &other]).upstream("keyed_connections: reuse");
        let (gateway, _home) = Gateway::start(&config).await;

        for key in ["a", "b", "c"] {
            assert_eq!(gateway.ask(&post(key)).await.status, 201);
            assert_eq!(other.executions(key), 1);
        }

        assert!(restarting.connections() > 0 && restarting.count() == 0);
        assert_eq!((other.last().body, other.connections()), (b"amount=5".into(), 1));
        assert_eq!(other.last().header("expect"), Some("100-continue"));
    }
}

#[tokio::test]
async fn a_key_is_free_if_the_api_turns_the_head_away() {
    let unread = |status| [answer(status, "", "down"), vec![Step::UntilAborted]].concat();
    let cut = b"HTTP/1.1 503 Down\r\nContent-Length: 9\r\n\r\n".to_vec();
    let upstream = Upstream::start();
    let (gateway, _home) = Gateway::start(&config(&[&upstream])).await;
    for (key, script, status) in [
        ("reset", vec![Step::Reset], 502),
        ("close", vec![Step::Close], 502),
        ("502", unread("502 Bad Gateway"), 502),
        ("503", unread("503 Service Unavailable"), 503),
        ("cut", vec![Step::Write(cut), Step::Close], 502),
    ] {
        upstream.before_body(script);
        let failed = gateway.ask(&post(key)).await;
        assert_eq!((failed.status, upstream.executions(key)), (status, 0), "{key}: {failed:?}");

        upstream.before_body(asks());
        assert_eq!((gateway.ask(&post(key)).await.status, upstream.executions(key)), (201, 1));
    }
    // A connection with an unsent body is never used again.
    upstream.aborted(2).await;
}

#[tokio::test]
#[ignore = "is slow: run tests/run.sh"]
async fn a_server_that_never_asks_gets_the_body_and_suspends_the_setting() {
    let upstream = Upstream::start();
    upstream.before_body(Vec::new());
    let config = config(&[&upstream]).upstream("connect_timeout: 1s, request_timeout: 6s");
    let (gateway, _home) = Gateway::start(&config).await;

    for (key, expect) in [("a", Some("100-continue")), ("b", None)] {
        assert_eq!((gateway.ask(&post(key)).await.status, upstream.executions(key)), (201, 1));
        assert_eq!(upstream.last().header("expect"), expect);
    }
    gateway.metric_is(SUSPENDED, &[], 1.0).await;
}

#[tokio::test]
#[ignore = "is slow: run tests/run.sh"]
async fn a_body_that_left_unasked_counts_as_sent_and_a_late_100_suspends_nothing() {
    let upstream = Upstream::scripted(|received| match received.key() {
        "reset" => vec![Step::Reset],
        "503" => answer("503 Service Unavailable", "", ""),
        _ => [asks(), answer("201 Created", "", "")].concat(),
    });
    upstream.before_body(Vec::new());
    let config = config(&[&upstream]).upstream("connect_timeout: 1s, request_timeout: 6s");
    let (gateway, _home) = Gateway::start(&config).await;
    let retry = async |key| {
        gateway.ask(&post(key)).await;
        (gateway.ask(&post(key)).await.status, upstream.executions(key))
    };

    let retries = tokio::join!(retry("reset"), retry("503"), retry("late"));

    assert_eq!(retries, ((409, 1), (409, 1), (201, 1)));
    gateway.metric_is(SUSPENDED, &[], 0.0).await;
}

#[tokio::test]
async fn only_a_body_with_content_is_held_back() {
    let upstream = Upstream::start();
    let (gateway, _home) = Gateway::start(&config(&[&upstream])).await;
    let blank = ["{}", "[]", "null", " \t\r\n", " {\n}\n", "[ ]", "null\n", "\u{feff}{}"];
    for (key, body) in blank.into_iter().chain(["[5]", r#"{"a":5}"#, "null=5", "{"]).enumerate() {
        gateway.ask(&post(&key.to_string()).body(body)).await;

        assert_eq!(upstream.last().body, body.as_bytes());
        assert_eq!(upstream.last().header("expect").is_none(), blank.contains(&body), "{body}");
    }
}

#[tokio::test]
async fn a_key_is_unknown_once_its_body_has_left() {
    let (upstream, other) =
        (Upstream::always(vec![Step::Reset]), Upstream::always(vec![Step::Reset]));
    let (gateway, _home) = Gateway::start(&config(&[&upstream, &other])).await;

    assert_eq!(gateway.ask(&post("k")).await.code(), "upstream-interrupted");
    assert_eq!(gateway.ask(&post("empty").body("")).await.code(), "upstream-interrupted");

    assert_eq!(gateway.ask(&post("k")).await.code(), "outcome-unknown");
    assert_eq!(upstream.count() + other.count(), 2);
    let mut all = upstream.all().into_iter().chain(other.all());
    assert!(all.all(|it| it.header("expect").is_some() != it.body.is_empty()));
}

#[tokio::test]
async fn a_failure_before_the_body_frees_no_key_whose_earlier_attempt_may_have_run() {
    let upstream = Upstream::always(vec![Step::Reset]);
    let (gateway, _home) =
        Gateway::start(&config(&[&upstream]).rules("unknown_outcome: retry")).await;
    gateway.ask(&post("k")).await;

    for script in [vec![Step::Reset], answer("503 Service Unavailable", "", "")] {
        upstream.before_body(script);
        gateway.ask(&post("k")).await;
        assert_eq!(gateway.look_up("k").await["state"], "unknown");
    }
}

#[tokio::test]
async fn a_refusal_before_the_body_follows_the_rules_of_the_route() {
    let upstream = Upstream::start();
    let (gateway, _home) = Gateway::start(&config(&[&upstream])).await;
    for (key, status, is_stored) in [("a", "413 Too Large", true), ("b", "401 Who", false)] {
        upstream.before_body(answer(status, "", "no"));
        gateway.ask(&post(key)).await;
        assert_eq!(gateway.ask(&post(key)).await.is_replay(), is_stored);
    }
    assert_eq!((upstream.count(), upstream.connections()), (0, 3));
    gateway.metric_is(SUSPENDED, &[], 0.0).await;
}

#[tokio::test]
async fn a_success_before_the_body_suspends_the_setting_until_a_reload() {
    let with_100 =
        b"HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 201 Created\r\nContent-Length: 0\r\n\r\n";
    let upstream = Upstream::start();
    let (gateway, _home) = Gateway::start(&config(&[&upstream])).await;
    for (key, script) in [
        ("201", answer("201 Created", "", "paid")),
        ("303", answer("303 See Other", "Location: /paid\r\n", "")),
        ("both", vec![Step::Write(with_100.into())]),
    ] {
        upstream.before_body(script);
        gateway.ask(&post(key)).await;

        assert!(gateway.ask(&post(key)).await.is_replay());
        gateway
            .metric_is(SUSPENDED, &[("route", "charges"), ("setting", "expect_continue")], 1.0)
            .await;
        gateway.ask(&post(&format!("after-{key}"))).await;
        assert_eq!((upstream.executions(key), upstream.last().header("expect")), (0, None));
        gateway.reload().await;
        gateway.metric_is(SUSPENDED, &[], 0.0).await;
    }
    let event =
        gateway.logged("the API contradicts a setting, which is suspended until a reload").await;
    assert_eq!(event["level"], "ERROR");
}

#[tokio::test]
async fn after_a_417_the_request_is_sent_without_expect() {
    let upstream = Upstream::start();
    upstream.before_body(answer("417 Expectation Failed", "", ""));
    let (gateway, _home) = Gateway::start(&config(&[&upstream])).await;

    assert_eq!((gateway.ask(&post("k")).await.status, upstream.count()), (201, 1));

    let says_so =
        |event: &serde_json::Value| event["reason"].as_str().is_some_and(|it| it.contains("417"));
    gateway.logged_where("the 417", says_so).await;
}
