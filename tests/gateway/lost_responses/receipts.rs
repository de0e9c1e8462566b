//! With `receipts`, each payment runs exactly once, and no lost response needs a person.

use std::{collections::HashSet, iter::repeat_n, time::Duration};

use oncegate::IdempotencyLayer;
use oncegate_core::domain::Clock;
use oncegate_testing::{
    Answer, Config, Fault, Gateway, Home, ReceiptApi, Step, Upstream, answer, eventually, get,
    post, run,
};
use tower::{Layer, ServiceExt, service_fn};

const AWAITING: &str = "oncegate_keys_awaiting_retry";
const UNKNOWN: &str = "oncegate_keys_unknown";

fn config(api: &ReceiptApi) -> Config {
    Config::to(api.upstream.address).rules("receipts: true")
}

#[track_caller]
fn is_paid(answer: &Answer, number: usize) {
    assert_eq!((answer.status, &*answer.body), (201, format!("payment {number}").as_bytes()));
    assert_eq!(answer.header("idempotency-receipt"), None);
}

/// Leaves a key unknown: its payment commits, and the response is a 500.
async fn lose(api: &ReceiptApi, gateway: &Gateway, key: &str) -> Answer {
    api.fails([Fault::After(answer("500 Internal Server Error", "", ""))]);
    gateway.ask(&post(key)).await
}

#[tokio::test]
async fn a_crash_before_or_after_the_commit_is_invisible_and_pays_once() {
    let cut = Step::Write(b"HTTP/1.1 502 Bad Gateway\r\nContent-Length: 9\r\n\r\n".into());
    let api = ReceiptApi::start();
    let (gateway, _home) = Gateway::start(&config(&api).rules("expect_continue: true")).await;
    for (number, faults) in (1..).zip([
        vec![Fault::crash_before()],
        vec![Fault::crash_after()],
        vec![Fault::crash_before(), Fault::After(vec![cut, Step::Close])],
    ]) {
        api.fails(faults);
        let paid = gateway.ask(&post(&number.to_string())).await;
        is_paid(&paid, number);
        assert_eq!((paid.is_replay(), api.rows()), (false, number));
    }
    gateway.metric_is("oncegate_resends_total", &[], 4.0).await;
}

#[tokio::test]
#[ignore = "is slow: run tests/run.sh"]
async fn any_number_of_retries_is_sent_and_pages_nobody() {
    let api = ReceiptApi::start();
    let (gateway, _home) = Gateway::start(&config(&api)).await;
    api.fails(repeat_n(Fault::crash_after(), 3 * 5));

    for attempt in 1..=5 {
        let problem = gateway.ask(&post("k")).await.json();
        assert_eq!(
            (&problem["outcome"], &problem["retry_same_key"]),
            (&"unknown".into(), &true.into())
        );
        assert_eq!(api.upstream.count(), 3 * attempt);
    }

    gateway.metric_is(AWAITING, &[], 1.0).await;
    gateway.metric_is(UNKNOWN, &[], 0.0).await;
    let status = gateway.ask_api("/api/v1/status").await;
    assert_eq!((&status["unknown_keys"], &status["keys_awaiting_retry"]), (&0.into(), &1.into()));
    let key = gateway.look_up("k").await;
    assert!(key["awaits_retry_until"].is_string() && key["request"]["path"].is_null(), "{key}");
    is_paid(&gateway.ask(&post("k")).await, 1);
    gateway.metric_is(AWAITING, &[], 0.0).await;
}

#[tokio::test]
async fn retries_end_before_a_provider_forgets_its_key_and_the_key_then_waits_for_a_person() {
    for (rules, hours, expires) in [
        ("receipts: true", 23, false),
        ("receipts: { attempts: 5 }, retention: { unknown: never }", 23, false),
        ("receipts: true, retention: { unknown: 7d }", 23, true),
        ("receipts: { attempts: 5 }, retention: { unknown: 2h }", 2, true),
        ("receipts: { within: 6d }", 6 * 24, false),
    ] {
        let api = ReceiptApi::start();
        let (gateway, _home) = Gateway::start(&Config::to(api.upstream.address).rules(rules)).await;
        lose(&api, &gateway, "k").await;

        let key = gateway.look_up("k").await;
        let end = Clock::system().wall().after(Duration::from_hours(hours));
        let last_hour = end.before(Duration::from_hours(1)).to_rfc3339()..=end.to_rfc3339();
        let until = key["awaits_retry_until"].as_str().unwrap().to_owned();
        assert!(last_hour.contains(&until), "{rules}: {until}");
        assert_eq!(key["expires_at"].is_string(), expires, "{rules}");
    }
}

#[tokio::test]
async fn check_warns_of_retries_that_can_outlast_the_usual_clean_up() {
    let api = ReceiptApi::start();
    for (within, is_warned) in [("7d", false), ("8d", true)] {
        let rules = format!("receipts: {{ within: {within} }}");
        let home = Home::new();
        home.write(&Config::to(api.upstream.address).rules(&rules));

        let checked = run(&["check", "--config", home.file().to_str().unwrap()]).await;

        let said = String::from_utf8([checked.stdout, checked.stderr].concat()).unwrap();
        assert_eq!(said.contains("has deleted its receipt"), is_warned, "{said}");
    }
}

#[tokio::test]
async fn a_release_warns_that_the_receipt_may_be_gone() {
    for (rules, is_warned) in [("receipts: true", true), ("receipts: false", false)] {
        let api = ReceiptApi::start();
        let (gateway, _home) = Gateway::start(&Config::to(api.upstream.address).rules(rules)).await;
        api.fails([Fault::After(answer("502 Bad Gateway", "", ""))]);
        gateway.ask(&post("k")).await;
        let (key, admin) = (gateway.look_up("k").await, format!("http://{}", gateway.admin));
        let id = key["id"].as_str().unwrap();

        let released =
            run(&["keys", "release", id, "--reason", "r", "--yes", "--admin", &admin]).await;

        let said = String::from_utf8(released.stderr).unwrap();
        assert!(released.status.success(), "{said}");
        assert_eq!(said.contains("The API deletes old receipts"), is_warned, "{said}");
    }
}

#[tokio::test]
async fn a_payment_runs_once_after_its_gateway_was_killed_and_the_settings_have_changed() {
    let api = ReceiptApi::start();
    let before = config(&api).durable();
    let (gateway, home) = Gateway::start(&before).await;
    let payment = post("k").header("X-Account", "a").body("{\"amount\": 5}");
    api.fails([Fault::After(vec![Step::Wait])]);
    let _client = gateway.send(&payment).await;
    api.upstream.received(1).await;
    gateway.kill();

    let rules = "scope: [X-Account], previous_scope: [X-Api-Key], fingerprint: { body: json }";
    let after = Config { rules: format!("{rules}, receipts: true"), ..before };
    let gateway = home.start(&after).await;

    is_paid(&gateway.ask(&payment).await, 1);
    assert_eq!((api.rows(), api.upstream.last().header("idempotency-attempt")), (1, Some("2")));
}

#[tokio::test]
async fn a_payment_in_flight_runs_once_if_a_first_key_secret_is_added_as_check_advises() {
    let api = ReceiptApi::start();
    let (gateway, home) = Gateway::start(&config(&api).durable()).await;
    api.fails([Fault::After(vec![Step::Wait])]);
    let _client = gateway.send(&post("k")).await;
    api.upstream.received(1).await;
    gateway.kill();

    let checked = run(&["check", "--config", home.file().to_str().unwrap()]).await;
    let said = String::from_utf8([checked.stdout, checked.stderr].concat()).unwrap();
    let warning = said.lines().find(|line| line.contains("[receipts-guessable]")).unwrap();
    assert!(warning.contains("`previous_key_secret: none`"), "{warning}");
    let secrets = "key_secret: correct-horse-battery\nprevious_key_secret: none";
    let gateway = home.start(&config(&api).durable().top(secrets)).await;

    is_paid(&gateway.ask(&post("k")).await, 1);
    assert_eq!((api.rows(), api.upstream.count()), (1, 2));
}

#[tokio::test]
async fn a_receipt_outlives_the_ledger_and_differs_by_key_caller_and_request() {
    let api = ReceiptApi::start();
    for request in [post("k"), post("k"), post("l"), post("k").caller("bob"), post("k").body("6")] {
        let (gateway, _home) = Gateway::start(&config(&api)).await;
        gateway.ask(&request).await;
    }
    let all = api.upstream.all();
    let receipts: HashSet<_> =
        all.iter().map(|it| it.header("idempotency-receipt").unwrap()).collect();
    assert_eq!((receipts.len(), api.rows()), (4, 4));
    assert!(
        receipts.iter().all(|it| it.len() == 64 && it.bytes().all(|it| it.is_ascii_hexdigit()))
    );
}

#[tokio::test]
async fn after_a_send_that_may_have_run_only_an_echoed_response_is_final() {
    let api = ReceiptApi::start();
    let (gateway, _home) = Gateway::start(&config(&api)).await;
    let wrong_echo = format!("Idempotency-Receipt: {}\r\n", "0".repeat(64));
    let outside = [
        ("404 Not Found", ""),
        ("400 Bad", &*wrong_echo),
        ("401 Who", ""),
        ("503 Busy", "Retry-After: 1\r\n"),
    ];
    for (number, (status, lines)) in (1..).zip(outside) {
        let (key, outside) = (&status[..3], Fault::Before(answer(status, lines, "")));
        // First within one attempt, and then in another.
        api.fails([Fault::crash_after(), outside.clone(), outside]);
        for _ in 0..2 {
            let failed = gateway.ask(&post(key)).await;
            assert_eq!(
                (&*failed.status.to_string(), failed.header("x-should-retry")),
                (key, Some("true"))
            );
            assert_eq!(gateway.look_up(key).await["state"], "unknown");
            assert_eq!(gateway.ask(&post(key).body("other")).await.status, 422);
        }
        is_paid(&gateway.ask(&post(key)).await, number);
    }
}

#[tokio::test]
async fn a_resend_that_finds_no_server_leaves_the_key_unknown() {
    let upstream = Upstream::always(vec![Step::Wait, Step::Reset]);
    let rules = "receipts: true, expect_continue: true";
    let (gateway, _home) = Gateway::start(&Config::to(upstream.address).rules(rules)).await;
    let mut client = gateway.send(&post("k")).await;
    upstream.received(1).await;
    upstream.before_body(vec![Step::Reset]);
    upstream.go();

    assert_eq!(client.answer().await.json()["outcome"], "unknown");
    assert_eq!(gateway.look_up("k").await["state"], "unknown");
}

#[tokio::test]
async fn an_echoed_status_is_stored_if_the_receipt_keeps_it() {
    let api = ReceiptApi::start();
    let (gateway, _home) = Gateway::start(&config(&api)).await;
    for (status, is_kept) in [
        ("402 No", true),
        ("408 Late", true),
        ("409 Conflict", true),
        ("423 Locked", true),
        ("429 Slow", false),
        ("500 Oops", false),
    ] {
        let key = &status[..3];
        api.fails([Fault::Status("500 Oops"), Fault::Status(status)]);
        assert_eq!(gateway.ask(&post(key)).await.header("stripe-should-retry"), Some("true"));
        gateway.ask(&post(key)).await;

        let retry = gateway.ask(&post(key)).await;
        assert_eq!((retry.is_replay(), retry.status == 201), (is_kept, !is_kept), "{status}");
    }
}

#[tokio::test]
#[ignore = "is slow: run tests/run.sh"]
async fn a_key_with_an_attempt_without_a_receipt_needs_a_person() {
    let api = ReceiptApi::start();
    let plain = Config::to(api.upstream.address);
    let (gateway, home) = Gateway::start(&config(&api)).await;
    lose(&api, &gateway, "mixed").await;
    home.write(&plain.rules("unknown_outcome: retry"));
    gateway.reload().await;
    gateway.metric_is(UNKNOWN, &[], 1.0).await;
    for key in ["mixed", "early"] {
        api.fails([Fault::crash_before()]);
        gateway.ask(&post(key)).await;
    }

    home.write(&config(&api));
    gateway.reload().await;

    for key in ["mixed", "early"] {
        let problem = gateway.ask(&post(key)).await.json();
        assert_eq!(
            (&problem["code"], &problem["retry_same_key"]),
            (&"outcome-unknown".into(), &false.into())
        );
    }
    assert_eq!(api.upstream.count(), 3);
    gateway.metric_is(UNKNOWN, &[], 2.0).await;
}

#[tokio::test]
#[ignore = "is slow: run tests/run.sh"]
async fn no_retry_is_sent_once_the_api_may_have_deleted_the_receipt() {
    let api = ReceiptApi::start();
    let (gateway, home) = Gateway::start(&config(&api)).await;
    lose(&api, &gateway, "k").await;
    home.write(&config(&api).rules("retention: { unknown: 1s }"));
    gateway.reload().await;

    eventually("the end of retries", async || {
        gateway.look_up("k").await["awaits_retry_until"].is_null()
    })
    .await;

    assert_eq!(
        (gateway.ask(&post("k")).await.code(), api.upstream.count()),
        ("outcome-unknown".into(), 1)
    );
    gateway.metric_is(UNKNOWN, &[], 1.0).await;
}

#[tokio::test]
#[ignore = "is slow: run tests/run.sh"]
async fn a_success_without_the_echo_stops_all_retries_until_a_reload() {
    let api = ReceiptApi::start();
    let (gateway, _home) = Gateway::start(&config(&api)).await;
    lose(&api, &gateway, "lost").await;
    // Its body breaks, so it would be sent again.
    let head = Step::Write(b"HTTP/1.1 201 Created\r\nContent-Length: 9\r\n\r\n".into());
    api.fails([
        Fault::Before(vec![head, Step::Close]),
        Fault::Before(answer("201 Created", "", "ok")),
    ]);

    let cut = gateway.ask(&post("cut")).await;
    assert_eq!(
        (&*cut.code(), &cut.json()["retry_same_key"]),
        ("upstream-interrupted", &false.into())
    );
    gateway.ask(&post("whole")).await;
    assert_eq!(lose(&api, &gateway, "later").await.header("x-should-retry"), None);

    assert!(gateway.ask(&post("whole")).await.is_replay());
    assert_eq!(
        (gateway.ask(&post("lost")).await.code(), api.upstream.count()),
        ("outcome-unknown".into(), 4)
    );
    gateway.metric_is("oncegate_setting_suspended", &[("setting", "receipts")], 1.0).await;
    gateway.metric_is(UNKNOWN, &[], 3.0).await;
    // The reload sends `lost` again, so the log must warn of it.
    let event =
        gateway.logged("the API contradicts a setting, which is suspended until a reload").await;
    let reason = event["reason"].as_str().unwrap();
    assert!(reason.contains("unknown keys before you reload"), "{reason}");
    gateway.reload().await;
    is_paid(&gateway.ask(&post("lost")).await, 1);
    // These may have reached the server without the middleware.
    for key in ["cut", "later"] {
        assert_eq!(gateway.ask(&post(key)).await.code(), "outcome-unknown", "{key}");
    }
}

#[tokio::test]
async fn a_replay_before_the_body_suspends_nothing() {
    let api = ReceiptApi::start();
    let (gateway, _home) = Gateway::start(&config(&api).rules("expect_continue: true")).await;
    lose(&api, &gateway, "k").await;
    let receipt = api.upstream.last().header("idempotency-receipt").unwrap().to_owned();
    let lines = format!("Idempotency-Receipt: {receipt}\r\nIdempotent-Replayed: true\r\n");
    api.upstream.before_body(answer("201 Created", &lines, "payment 1"));

    is_paid(&gateway.ask(&post("k")).await, 1);

    gateway.metric_is("oncegate_setting_suspended", &[], 0.0).await;
}

#[tokio::test]
async fn a_forged_receipt_never_reaches_the_api() {
    let upstream = Upstream::start();
    for rules in
        ["receipts: true, required: false", "receipts: true, mode: watch", "receipts: false"]
    {
        let (gateway, _home) = Gateway::start(&Config::to(upstream.address).rules(rules)).await;
        for request in [post("k"), post("k").without("Idempotency-Key"), get("/other")] {
            let names = ["Idempotency-Receipt", "idempotency_receipt", "Idempotency.Receipt"];
            gateway.ask(&names.iter().fold(request, |it, name| it.header(name, "forged"))).await;
        }
    }
    let lines: Vec<_> = upstream.all().into_iter().flat_map(|it| it.headers).collect();
    assert!(lines.iter().all(|(_, value)| value != b"forged"));
    assert_eq!(lines.iter().filter(|(name, _)| name.contains("receipt")).count(), 1);
}

#[tokio::test]
async fn the_layer_runs_the_retry_of_a_failed_call_with_the_same_receipt() {
    let builder = IdempotencyLayer::builder("payments").scope(["x-api-key"]).memory().receipts();
    let (sender, seen) = std::sync::mpsc::channel();
    let service =
        builder.build().await.unwrap().layer(service_fn(move |request: http::Request<_>| {
            let receipts =
                request.headers().iter().filter(|(name, _)| name.as_str().contains("receipt"));
            sender.send(receipts.map(|(_, value)| value.clone()).collect::<Vec<_>>()).unwrap();
            std::future::ready(Err::<http::Response<oncegate::RequestBody>, _>(
                std::io::Error::other("lost"),
            ))
        }));
    for method in ["POST", "POST", "GET"] {
        let request =
            http::Request::builder().method(method).header("idempotency_receipt", "forged");
        let request = request.header("x-api-key", "a").header("idempotency-key", "k");
        drop(service.clone().oneshot(request.body(oncegate::RequestBody::empty()).unwrap()).await);
    }
    let seen: Vec<_> = seen.try_iter().collect();
    assert!(
        seen[0] == seen[1] && seen[0].len() == 1 && seen[0][0].len() == 64 && seen[2].is_empty()
    );
}

/// Follows the runbook for `OncegateRetryOverdue`. The rows stand for the provider's charges.
#[tokio::test]
async fn a_key_that_is_resolved_before_a_refund_never_gets_the_refunded_charge() {
    let api = ReceiptApi::start();
    let (gateway, _home) = Gateway::start(&config(&api)).await;
    let decline = async |key: &str| {
        let found = gateway.look_up(key).await;
        let id = found["id"].as_str().unwrap();
        gateway.keys(&format!("resolve {id} --status 402 --no-body --reason r --yes")).await
    };

    lose(&api, &gateway, "refunded").await;
    let (exit, said) = decline("refunded").await;
    assert_eq!(exit, 0, "{said}");
    assert_eq!(gateway.ask(&post("refunded")).await.status, 402);
    assert_eq!(api.upstream.count(), 1);
    is_paid(&gateway.ask(&post("new")).await, 2);

    // If a retry comes first, the command fails, and so the operator refunds nothing.
    lose(&api, &gateway, "retried").await;
    is_paid(&gateway.ask(&post("retried")).await, 3);
    let (exit, said) = decline("retried").await;
    assert!(exit == 1 && said.contains("key-completed"), "{said}");
    is_paid(&gateway.ask(&post("retried")).await, 3);
    assert_eq!(api.rows(), 3);
}
