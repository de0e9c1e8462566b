//! Deliveries that the senders' own libraries have signed.

use oncegate_testing::{Config, Gateway, Home, Step, Upstream, answer, ask, eventually, get, run};
use serde_json::json;

use super::{Event, SECRET, STRIPE, Signer, config, standard_event, start, unsigned};

const SENDERS: [&str; 5] = ["standard", "stripe", "github", "shopify", "hmac"];

const OTHER_SECRET: &str = "whsec_YW5vdGhlciBzZWNyZXQ=";

#[tokio::test]
#[ignore = "needs Node.js: run tests/run.sh"]
async fn an_event_whose_handler_fails_once_is_handled_on_its_redelivery_and_never_again() {
    let mut signer = Signer::start();
    for sender in SENDERS {
        let (handler, gateway, _home) = start(sender, "").await;
        let mut seen = Vec::new();
        for (age_seconds, status) in [(20, "500 Error"), (10, "200 OK"), (0, "500 Error")] {
            handler.now(move |_| answer(status, "", ""));
            let got =
                gateway.ask(&signer.sign(Event { sender, age_seconds, ..STRIPE }).await).await;
            seen.push((got.status, got.is_replay(), handler.count()));
        }
        assert_eq!(seen, [(500, false, 1), (200, false, 2), (200, true, 2)], "{sender}");

        gateway.ask(&signer.sign(Event { sender, id: "evt_2", ..STRIPE }).await).await;
        assert_eq!(handler.count(), 3, "{sender}");
    }
}

#[tokio::test]
async fn an_event_runs_one_attempt_at_a_time_until_its_success_is_stored() {
    let event = standard_event();
    let (handler, gateway, _home) = start("standard", "in_progress: { wait: 60s }").await;

    handler.now(|_| answer("500 Error", "", ""));
    assert_eq!(gateway.ask(&event).await.status, 500);
    handler.now(|_| [vec![Step::Wait], answer("200 OK", "", "")].concat());
    let mut second = gateway.send(&event).await;
    handler.received(2).await;
    let mut third = gateway.send(&event).await;
    gateway.waiters(1).await;
    handler.go();

    assert_eq!((second.answer().await.status, third.answer().await.status), (200, 200));
    assert!(gateway.ask(&event).await.is_replay());
    assert_eq!(gateway.ask(&event.body("[]")).await.code(), "signature-invalid");
    assert_eq!(handler.count(), 2);
}

#[tokio::test]
#[ignore = "needs Node.js: run tests/run.sh"]
async fn a_forged_event_stores_nothing_and_gets_no_replay() {
    let mut signer = Signer::start();
    for sender in SENDERS {
        let (handler, gateway, _home) = start(sender, "").await;
        let event = Event { sender, ..STRIPE };
        let real = signer.sign(event).await;
        let mut forged = vec![
            unsigned(),
            real.clone().body(r#"{"id":"evt_1"}"#),
            real.clone().body("{".repeat(100_000)),
            signer.sign(Event { secret: OTHER_SECRET, ..event }).await,
        ];
        if matches!(sender, "standard" | "stripe") {
            forged.push(signer.sign(Event { age_seconds: 301, ..event }).await);
        }
        let status = if sender == "shopify" { 401 } else { 400 };
        for executions in [0, 1] {
            for request in &forged {
                let got = gateway.ask(request).await;
                assert_eq!((got.status, &*got.code()), (status, "signature-invalid"), "{sender}");
            }
            assert_eq!(handler.count(), executions, "{sender}");
            assert_eq!(gateway.ask(&real).await.status, 201, "{sender}");
        }
        assert!(!gateway.log_text().contains(SECRET));
    }
}

#[tokio::test]
#[ignore = "needs Node.js: run tests/run.sh"]
async fn bodies_are_compared_only_if_the_id_is_not_signed() {
    let mut signer = Signer::start();
    let large = "x".repeat(100_000);
    for (sender, rules, status) in [
        ("standard", "", 201),
        ("stripe", "", 201),
        ("stripe", "fingerprint: { body: json }", 422),
        ("github", "", 422),
        ("shopify", "", 422),
        ("hmac", "", 422),
        ("hmac", "key: { from: /id }", 201),
    ] {
        let (handler, gateway, _home) = start(sender, rules).await;
        gateway.ask(&signer.sign(Event { sender, ..STRIPE }).await).await;
        let got = gateway.ask(&signer.sign(Event { sender, note: &large, ..STRIPE }).await).await;
        assert_eq!((got.status, handler.count()), (status, 1), "{sender} {rules}");
    }
}

#[tokio::test]
#[ignore = "needs Node.js: run tests/run.sh"]
async fn no_failure_is_stored_and_no_header_makes_an_event_new() {
    let (handler, gateway, _home) = start("stripe", "max_stored_body: 1KiB").await;
    let event = Signer::start().sign(STRIPE).await;
    let failures = ["307 Moved", "400 Bad", "409 Conflict", "504 Timeout", "500 Error"];
    let failures = failures.map(|status| answer(status, "Location: /v1/charges/\r\n", ""));
    for script in failures.into_iter().chain([vec![Step::Close]]) {
        handler.now(move |_| script.clone());
        assert!(!gateway.ask(&event).await.is_replay());
    }
    handler.now(|_| answer("202 Accepted", "Content-Encoding: gzip\r\n", "x".repeat(2000)));
    assert_eq!((gateway.ask(&event).await.body.len(), handler.count()), (2000, 7));

    let changed = event.header("Idempotency-Key", "new").without("Host").header("Host", "other");
    let got = gateway.ask(&changed).await;
    assert_eq!((got.status, got.is_replay(), got.body.len()), (202, true, 0));
    assert_eq!((got.header("content-encoding"), handler.count()), (None, 7));
}

#[tokio::test]
#[ignore = "needs Node.js: run tests/run.sh"]
async fn deliveries_of_one_event_never_overlap() {
    let handler = Upstream::holding();
    let config = config(&handler, "stripe", "in_progress: { wait: 60s }");
    let (gateway, _home) = Gateway::start(&config).await;
    let event = Signer::start().sign(STRIPE).await;
    let mut first = gateway.send(&event).await;
    handler.received(1).await;
    let mut second = gateway.send(&event).await;
    gateway.waiters(1).await;
    handler.go();
    assert_eq!((first.answer().await.status, second.answer().await.status), (201, 201));
    assert_eq!(handler.count(), 1);
}

#[tokio::test]
#[ignore = "needs Node.js: run tests/run.sh"]
async fn a_handler_that_must_never_run_twice_waits_for_an_operator() {
    let rules = "unknown_outcome: reject, responses: { 5xx: unknown }";
    let (handler, gateway, _home) = start("stripe", rules).await;
    let event = Signer::start().sign(STRIPE).await;
    handler.now(|_| answer("500 Error", "", ""));
    assert_eq!(gateway.ask(&event).await.status, 500);
    assert_eq!((&*gateway.ask(&event).await.code(), handler.count()), ("outcome-unknown", 1));

    let admin = format!("http://{}", gateway.admin);
    let shown = run(&["keys", "lookup", "evt_1", "--admin", &admin, "--route", "charges"]).await;
    assert!(String::from_utf8_lossy(&shown.stdout).contains("unknown"), "{shown:?}");
}

#[tokio::test]
#[ignore = "needs Node.js: run tests/run.sh"]
async fn an_event_stays_handled_after_a_crash_and_with_a_new_secret() {
    let (handler, mut signer) = (Upstream::start(), Signer::start());
    let old = config(&handler, "stripe", "").durable();
    let (gateway, home) = Gateway::start(&old).await;
    let event = signer.sign(STRIPE).await;
    gateway.ask(&event).await;
    gateway.kill();

    let gateway = home.start(&Config { top: old.top.replace(SECRET, OTHER_SECRET), ..old }).await;
    let renewed = signer.sign(Event { secret: OTHER_SECRET, ..STRIPE }).await;
    assert!(gateway.ask(&renewed).await.is_replay());
    assert_eq!((&*gateway.ask(&event).await.code(), handler.count()), ("signature-invalid", 1));
}

#[tokio::test]
#[ignore = "needs Node.js: run tests/run.sh"]
async fn a_watched_route_forwards_everything_and_counts_forgeries_and_duplicates() {
    let (handler, gateway, _home) = start("stripe", "mode: watch").await;
    let real = Signer::start().sign(STRIPE).await;
    for (request, status) in
        [(&real, "500 Error"), (&real, "200 OK"), (&real, "200 OK"), (&unsigned(), "400 Bad")]
    {
        handler.now(move |_| answer(status, "", ""));
        gateway.ask(request).await;
    }
    assert_eq!(handler.count(), 4);
    let request = get("/api/v1/report").without("Host").header("Host", "localhost");
    eventually("the counts", async || {
        let report = ask(gateway.admin, &request).await.json();
        let count = |name| report["routes"]["charges"][name].as_u64();
        ["requests", "duplicates", "without_scope"].map(count) == [4, 1, 1].map(Some)
    })
    .await;
}

#[tokio::test]
#[ignore = "needs Node.js: run tests/run.sh"]
async fn init_writes_a_route_that_handles_an_event_once_in_each_version() {
    let (handler, home) = (Upstream::start(), Home::new());
    let (url, file) = (format!("http://{}", handler.address), home.path().join("new.yaml"));
    let flags = ["init", "--webhook", "stripe", "--path", "/v1/charges", "--upstream", &url];
    let output = run(&[&flags[..], &["--config", file.to_str().unwrap()]].concat()).await;
    assert!(output.status.success(), "{output:?}");

    let folder = std::env::current_dir().unwrap();
    let text = std::fs::read_to_string(file)
        .unwrap()
        .replace("${WEBHOOK_SECRET}", SECRET)
        .replace(folder.to_str().unwrap(), home.path().to_str().unwrap())
        .replace(":8080 ", ":0 ")
        .replace(":9090,", ":0,");
    let gateway = home.start_with(&text).await;
    let mut signer = Signer::start();
    for (version, executions) in
        [(json!(null), 1), (json!("2024-06-20"), 2), (json!("2025-03-31.basil"), 3)]
    {
        let body = json!({ "id": "evt_1", "api_version": version }).to_string();
        let event =
            signer.sign_body(STRIPE, &body).await.to(&format!("/v1/charges?version={executions}"));
        assert_eq!(gateway.ask(&event).await.status, 201);
        assert_eq!((gateway.ask(&event).await.is_replay(), handler.count()), (true, executions));
    }
    let token = std::fs::read_to_string(home.path().join("private/admin-token")).unwrap();
    let request = get("/api/v1/config").header("Authorization", format!("Bearer {}", token.trim()));
    let shown = ask(gateway.admin, &request).await.json();
    assert_eq!(shown["routes"][0]["idempotency"]["retention"]["completed"], "30d");
}

#[tokio::test]
#[ignore = "needs Node.js: run tests/run.sh"]
async fn an_event_that_an_operator_has_released_is_handled_once_more() {
    let (handler, gateway, _home) = start("stripe", "").await;
    let delivery = Signer::start().sign(STRIPE).await;
    gateway.ask(&delivery).await;

    let (code, text) = gateway.keys("release --completed --status 2xx --reason r --yes").await;

    assert!(code == 0 && text.contains("released 1 of 1 keys"), "{text}");
    assert!(!gateway.ask(&delivery).await.is_replay());
    assert!(gateway.ask(&delivery).await.is_replay());
    assert_eq!(handler.count(), 2);
}
