//! The gateway asks a payment API how a payment ended whose answer was lost.

use std::io::Write;

use flate2::{Compression, write::GzEncoder};
use oncegate_testing::{
    Config, Gateway, Home, PaymentApi, Script, Step, answer, ask, json_answer,
    payments_found as found, post, run, run_with, soon, unix_time as now,
};
use serde_json::{Value, json};
use tokio::task::JoinSet;

use super::{assert_still_asking, lose, reload, shown};

/// Waits until the probe has decided about a key.
async fn decided(gateway: &Gateway) -> Value {
    gateway.logged_where("a decision of the probe", |event| event["actor"] == "probe").await
}

#[tokio::test]
async fn a_retry_gets_the_payment_whose_answer_was_lost() {
    let api = PaymentApi::start();
    let (gateway, _home) = Gateway::start(&api.config().durable()).await;
    lose(&gateway, "k").await;

    for _ in 0..2 {
        let replay = gateway.ask(&post("k")).await;
        assert_eq!((replay.status, replay.is_replay()), (201, true), "{replay:?}");
        assert_eq!(replay.json()["id"], "ch_1");
        assert_eq!(replay.header("content-type"), Some("application/json"));
    }

    assert_eq!((api.payments(), api.upstream.executions("k")), (1, 1));
    let event = decided(&gateway).await;
    assert_eq!((&event["target"], &event["action"]), (&json!("audit"), &json!("resolve")));
    assert_eq!((&event["result"], &event["status"]), (&json!("done"), &json!(201)));
    assert!(!gateway.log_text().contains("probe-token"));
    assert_eq!(gateway.ask(&post("k").body("another")).await.code(), "key-reused");
}

#[tokio::test]
async fn a_lost_payment_settles_itself_also_after_a_restart() {
    let api = PaymentApi::start();
    api.finds(|_| answer("503 Service Unavailable", "", ""));
    let config = api.config().durable();
    let (gateway, home) = Gateway::start(&config).await;
    lose(&gateway, "k").await;
    gateway.kill();
    api.finds(found);

    let gateway = home.start(&config).await;

    assert_eq!(decided(&gateway).await["result"], "done");
    assert_eq!(gateway.ask(&post("k")).await.json()["id"], "ch_1");
    assert_eq!(api.payments(), 1);
}

#[tokio::test]
async fn a_payment_is_found_after_its_gateway_was_killed() {
    let api = PaymentApi::start();
    api.answers(vec![Step::Wait]);
    let config = api.config().durable();
    let (gateway, home) = Gateway::start(&config).await;
    let _client = gateway.send(&post("k")).await;
    api.upstream.received(1).await;
    gateway.kill();

    let gateway = home.start(&config).await;

    assert_eq!(decided(&gateway).await["result"], "done");
    assert_eq!(gateway.ask(&post("k")).await.json()["id"], "ch_1");
    assert_eq!(api.payments(), 1);
}

#[tokio::test]
#[ignore = "is slow: run tests/run.sh"]
async fn a_pending_payment_is_asked_about_until_it_is_final() {
    let api = PaymentApi::start();
    api.creates(|payment| payment["status"] = "pending".into());
    let (gateway, home) = Gateway::start(&api.config()).await;
    lose(&gateway, "k").await;

    assert_still_asking(&gateway.ask(&post("k")).await);
    assert_eq!(shown(&gateway).await["probe"]["result"], "no-answer-fits");
    api.change(|payment| payment["status"] = "failed".into());
    // A failure counts only after this time.
    home.write(&api.config().upstream("connect_timeout: 1s, request_timeout: 2s"));
    reload(&gateway).await;

    assert_eq!(decided(&gateway).await["status"], 402);
    let replay = gateway.ask(&post("k")).await;
    assert_eq!((replay.status, replay.is_replay()), (402, true));
    assert_eq!(api.payments(), 1);
}

#[tokio::test]
async fn a_payment_that_appears_late_is_found_and_was_never_freed() {
    let api = PaymentApi::start();
    api.finds(|_| found(Vec::new()));
    let (gateway, _home) = Gateway::start(&api.config()).await;
    lose(&gateway, "k").await;
    for _ in 0..3 {
        assert_still_asking(&gateway.ask(&post("k")).await);
    }
    let probe = shown(&gateway).await["probe"].take();
    assert_eq!(probe["result"], "not-found");
    assert!(probe["times"].as_u64().unwrap() >= 3, "{probe}");

    api.finds(found);

    decided(&gateway).await;
    assert_eq!(gateway.ask(&post("k")).await.json()["id"], "ch_1");
    assert_eq!(api.payments(), 1);
}

/// The API knows the payment, but what it says could as well be about another one.
#[tokio::test]
async fn an_answer_that_proves_nothing_settles_nothing_and_runs_nothing() {
    /// What the API answers to a search.
    type Finds = Box<dyn Fn(Vec<Value>) -> Script + Send>;
    type Fixed = fn(Vec<Value>) -> Script;
    let with = |member: &'static str, value: Value| {
        move |mut payments: Vec<Value>| {
            for payment in &mut payments {
                payment[member] = value.clone();
            }
            found(payments)
        }
    };
    let same: [(&str, Fixed); 5] = [
        ("unusable", |_| answer("200 OK", "Content-Type: text/html\r\n", "<html>Hello</html>")),
        ("unusable", |_| answer("200 OK", "", " ".repeat(10 << 20))),
        ("unusable", |payments| json_answer(&json!({ "charges": payments }))),
        ("failed", |_| answer("500 Internal Server Error", "", "")),
        // It ignores the key of the search, and returns the payment of anybody.
        ("unusable", |_| {
            let payment =
                json!({ "account": "alice-secret", "created": now(), "status": "succeeded" });
            found(vec![payment])
        }),
    ];
    let mut cases: Vec<(&str, Finds)> =
        same.into_iter().map(|(result, finds)| (result, Box::new(finds) as _)).collect();
    cases.push(("other-caller", Box::new(with("account", "bob-secret".into()))));
    cases.push(("too-old", Box::new(with("created", (now() - 30 * 86_400).into()))));
    cases.push(("unusable", Box::new(with("account", Value::Null))));
    cases.push((
        "several",
        Box::new(|payments| {
            let other = payments.iter().cloned().map(|mut payment| {
                payment["id"] = "ch_other".into();
                payment
            });
            found(other.chain(payments.clone()).collect())
        }),
    ));
    for (result, finds) in cases {
        let api = PaymentApi::start();
        api.finds(finds);
        let (gateway, _home) = Gateway::start(&api.config()).await;
        lose(&gateway, "k").await;

        assert_still_asking(&gateway.ask(&post("k")).await);

        let key = shown(&gateway).await;
        assert_eq!((&key["state"], &key["probe"]["result"]), (&json!("unknown"), &json!(result)));
        let logged = |event: &Value| event["result"] == result && event["detail"].is_string();
        gateway.logged_where("the reason", logged).await;
        assert_eq!(api.payments(), 1);
    }
}

#[tokio::test]
async fn a_key_in_quotes_is_found_however_the_api_has_stored_it() {
    for stored in ["order 1", "\"order 1\""] {
        let api = PaymentApi::start();
        api.creates(move |payment| payment["idempotency_key"] = stored.into());
        let (gateway, _home) = Gateway::start(&api.config()).await;
        lose(&gateway, "\"order 1\"").await;

        assert_eq!(gateway.ask(&post("\"order 1\"")).await.status, 201, "{stored}");
        assert_eq!(api.payments(), 1);
    }
}

/// As if the gateway was paused between the answer and the decision.
#[tokio::test]
async fn an_answer_about_an_earlier_attempt_decides_nothing() {
    let api = PaymentApi::start();
    api.finds(|_| found(Vec::new()));
    let (gateway, _home) = Gateway::start(&api.config()).await;
    lose(&gateway, "k").await;
    let key = shown(&gateway).await;
    // Finds the payment, but answers only when the key has moved on.
    let (asked, is_asked) = std::sync::mpsc::channel();
    api.finds(move |payments| {
        asked.send(payments.len()).ok();
        [vec![Step::Wait], found(payments)].concat()
    });
    soon("a question", async {
        tokio::task::spawn_blocking(move || is_asked.iter().find(|found| *found == 1)).await
    })
    .await
    .unwrap();
    let admin = format!("http://{}", gateway.admin);
    let id = key["id"].as_str().unwrap();
    let words = ["keys", "release", id, "--reason", "not in the API", "--yes", "--admin", &admin];
    assert!(run_with(&words, &[], "").await.status.success());
    lose(&gateway, "k").await;
    // Two searches: for the payment, and for one that doesn't exist.
    api.upstream.go();
    api.upstream.go();

    assert_eq!(decided(&gateway).await["result"], "key-changed");
}

#[tokio::test]
#[ignore = "is slow: run tests/run.sh"]
async fn an_outage_with_1500_payments_settles_within_a_minute_and_floods_nobody() {
    const PAYMENTS: usize = 1500;
    let api = PaymentApi::start();
    let config =
        api.config().limits("max_in_flight_per_scope: 5000").rules("circuit_breaker: false");
    let (gateway, _home) = Gateway::start(&config).await;
    let started = tokio::time::Instant::now();
    let mut losing = JoinSet::new();
    for key in 0..PAYMENTS {
        if losing.len() == 50 {
            losing.join_next().await;
        }
        let (address, request) = (gateway.address, post(&format!("k{key}")));
        losing.spawn(async move { ask(address, &request).await });
    }
    losing.join_all().await;

    let settled = f64::from(u32::try_from(PAYMENTS).unwrap());
    gateway.metric_is("oncegate_keys_stored", &[("state", "completed")], settled).await;

    assert_eq!(api.payments(), PAYMENTS);
    // No search comes before its turn, at 50 a second. A busy machine only makes them later.
    for (number, at) in (0..).zip(api.searches()) {
        assert!((at - started).as_secs() + 1 >= number / 50, "search {number} came early");
    }
}

#[tokio::test]
async fn the_rule_can_be_tried_with_a_command() {
    let api = PaymentApi::start();
    let (gateway, home) = Gateway::start(&api.config()).await;
    lose(&gateway, "k").await;
    let file = home.file();
    let words = ["probe", "k", "--route", "charges", "--config", file.to_str().unwrap()];

    let alone = run(&words).await;
    let with_scope = [&words[..], &["--scope-from", "-"]].concat();
    let known = run_with(&with_scope, &[], "X-Api-Key: alice-secret\n").await;

    for (tried, caller) in [(&alone, "?   caller"), (&known, "ok  caller")] {
        let text = String::from_utf8(tried.stdout.clone()).unwrap();
        assert!(text.contains(caller), "{text}");
        assert!(text.contains("retries get status 201"), "{text}");
    }
    assert_eq!(api.payments(), 1);
}

#[tokio::test]
async fn a_question_that_cannot_be_asked_is_a_usage_error() {
    let api = PaymentApi::start();
    let own = PaymentApi::PROBE.replace("Bearer ${PROBE_TOKEN:-probe-token}", "{scope.X-Api-Key}");
    let home = Home::new();
    home.write(&Config::to(api.upstream.address).rules(&own.replace("caller: /account, ", "")));
    let file = home.file();
    for (route, reason) in
        [("nope", "there is no route with this name"), ("charges", "give it with `--scope-from`")]
    {
        let words = ["probe", "k", "--route", route, "--config", file.to_str().unwrap()];
        let refused = run(&words).await;
        assert_eq!(refused.status.code(), Some(2), "{refused:?}");
        let text = String::from_utf8(refused.stderr).unwrap();
        assert!(text.contains(reason), "{text}");
    }
    assert!(api.searches().is_empty());
}

#[tokio::test]
async fn the_failure_of_an_earlier_attempt_is_not_stored_for_a_payment_that_appears_late() {
    let api = PaymentApi::start();
    api.creates(|payment| payment["status"] = "failed".into());
    api.answers(answer("402 Payment Required", "", ""));
    api.finds(|payments| found(payments.into_iter().take(1).collect()));
    let (gateway, _home) =
        Gateway::start(&api.config().rules("responses: { '402': release }")).await;
    assert_eq!(gateway.ask(&post("k")).await.status, 402);
    api.creates(|_| {});
    api.answers(vec![Step::Close]);
    lose(&gateway, "k").await;

    assert_still_asking(&gateway.ask(&post("k")).await);

    api.finds(found);
    gateway.logged_where("both operations", |event| event["result"] == "several").await;
    assert_eq!(api.payments(), 2);
}

#[tokio::test]
#[ignore = "is slow: run tests/run.sh"]
async fn a_renamed_route_still_settles_its_keys() {
    for has_other_host in [false, true] {
        let api = PaymentApi::start();
        api.finds(|_| found(Vec::new()));
        let mut config = api.config().rules("namespace: kept").durable();
        if has_other_host {
            // Lets both hosts share a server.
            config = config.errors("problem\n    unprotected: allowed");
            config = config.route(&format!(
                "name: other, match: {{ host: other.test, path_prefix: /v1/charges }}, \
                 idempotency: {{ scope: [X-Api-Key], {} }}",
                PaymentApi::PROBE.replace("api.example.com", "other.test"),
            ));
        }
        let (gateway, home) = Gateway::start(&config).await;
        lose(&gateway, "k").await;
        gateway.kill();
        api.finds(found);

        let text = std::fs::read_to_string(home.file()).unwrap();
        let gateway = home.start_with(&text.replace("name: charges", "name: renamed")).await;

        // With two hosts, only a retry shows whose key it is.
        if !has_other_host {
            decided(&gateway).await;
        }
        assert_eq!(gateway.ask(&post("k")).await.json()["id"], "ch_1");
        assert_eq!(api.payments(), 1);
        assert!(api.upstream.all().iter().all(|it| it.header("host") != Some("other.test")));
    }
}

#[tokio::test]
async fn a_payment_is_found_in_gzip_with_a_byte_order_mark_and_milliseconds() {
    let api = PaymentApi::start();
    api.creates(|payment| payment["created"] = (now() * 1000).into());
    api.finds(|payments| {
        let mut zipped = GzEncoder::new(Vec::new(), Compression::fast());
        write!(zipped, "\u{feff}{}", json!({ "data": payments })).unwrap();
        answer("200 OK", "Content-Encoding: gzip\r\n", zipped.finish().unwrap())
    });
    let (gateway, _home) = Gateway::start(&api.config()).await;
    lose(&gateway, "k").await;

    assert_eq!(gateway.ask(&post("k")).await.json()["id"], "ch_1");
    assert!(api.upstream.all()[1].header("user-agent").unwrap().starts_with("oncegate-probe/"));
}
