//! Equal requests without a key run once within a window.

use std::time::Duration;

use oncegate::IdempotencyLayer;
use oncegate_testing::{
    Config, Gateway, Home, Upstream, ask,
    keyless::{self, click},
    post, run,
    service::Service,
};

fn config(upstream: &Upstream) -> Config {
    Config::to(upstream.address).rules("keyless: { window: 1h }")
}

async fn reload(gateway: &Gateway, home: &Home, config: &Config, expected: &str) {
    home.write(config);
    let verdict = gateway.reload().await.to_string();
    assert!(verdict.contains(expected), "{verdict}");
}

#[tokio::test]
async fn equal_requests_run_once_in_each_window_also_after_a_crash() {
    let upstream = Upstream::holding();
    let config =
        keyless::routes(Config::to(upstream.address).durable()).rules("in_progress: { wait: 3m }");
    let (gateway, home) = Gateway::start(&config).await;
    keyless::runs_once_in_each_window([&gateway; 2], &upstream).await;
    gateway.kill();
    assert!(home.start(&config).await.ask(&click()).await.is_replay());
}

#[tokio::test]
async fn another_payer_content_or_key_is_another_request() {
    for rules in ["required: true", "required: false", "key: { from: 'form:id' }"] {
        let upstream = Upstream::start();
        let (gateway, _home) = Gateway::start(&config(&upstream).rules(rules)).await;
        gateway.ask(&click()).await;
        let key = gateway.ask_api("/api/v1/keys?state=completed").await["keys"][0].clone();
        // Gateways of all releases must compute this id.
        assert_eq!(key["id"], "08dba76f359f4aaf7f36e193ba9455dff97700006b65796c6573730000002e04");
        let others = [
            click().caller("bob"),
            click().header("Authorization", "Bearer ann"),
            click().header("Authorization", "Bearer bob"),
            click().body("amount=6"),
            click().to("/v1/charges?a"),
            post("(keyless)"),
            post(key["id"].as_str().unwrap()),
            post(key["request"]["fingerprint"].as_str().unwrap()),
        ];
        for request in &others {
            gateway.ask(request).await;
            assert!(gateway.ask(request).await.is_replay());
        }
        for bad in [click().without("X-Api-Key"), click().header("Idempotency_Key", "k"), post("")]
        {
            assert_eq!(gateway.ask(&bad).await.status, 400);
        }
        assert_eq!(upstream.count(), 1 + others.len());
    }
}

#[tokio::test]
async fn a_new_boundary_is_no_new_request() {
    for rules in ["fingerprint: {}", "fingerprint: { body: form, headers: [Content-Type] }"] {
        let upstream = Upstream::start();
        let (gateway, _home) = Gateway::start(&config(&upstream).rules(rules)).await;
        for (boundary, count) in [("one", 1), ("two", 1), ("two", 2)] {
            let part = format!("Content-Disposition: form-data; name=\"a\"\r\n\r\n{count}");
            let form = click()
                .header("Content-Type", format!("multipart/form-data; boundary={boundary}"))
                .body(format!("--{boundary}\r\n{part}\r\n--{boundary}--\r\n"));
            gateway.ask(&form).await;
            assert_eq!(upstream.count(), count);
        }
    }
}

#[tokio::test]
async fn a_reload_adds_it_but_never_changes_its_keys() {
    let upstream = Upstream::start();
    let (before, with) = (Config::to(upstream.address), |rules| config(&upstream).rules(rules));
    let (gateway, home) = Gateway::start(&before).await;
    for (config, verdict) in [
        (config(&upstream), "reloaded"),
        (before.clone().rules("keyless: { window: 30m }"), "reloaded"),
        (before, "no longer has `keyless`"),
        (with("fingerprint: { body: form }"), "another `fingerprint`"),
        (with("key: { from: 'form:amount' }"), "previous_key"),
        (with("mode: retire"), "reloaded"),
    ] {
        gateway.ask(&post("k")).await;
        reload(&gateway, &home, &config, verdict).await;
        assert_eq!((gateway.ask(&click()).await.status, upstream.count()), (201, 2));
    }
    for count in [3, 4] {
        gateway.ask(&click().body("new")).await;
        assert_eq!(upstream.count(), count);
    }
    reload(&gateway, &home, &with("mode: bypass"), "reloaded").await;
    assert_eq!((gateway.ask(&click()).await.status, upstream.count()), (201, 5));
}

#[tokio::test]
async fn it_can_end_at_once_while_requests_with_a_key_stay_protected() {
    let upstream = Upstream::start();
    let (gateway, home) = Gateway::start(&config(&upstream)).await;
    gateway.ask(&post("k")).await;
    // The ledger remembers the rules that had the longer retention.
    let plain = Config::to(upstream.address).rules("retention: { unknown: 2d }");
    for (rules, verdict, count) in [
        ("keyless: { window: 1h }", "reloaded", 2),
        ("required: false", "`keyless: none`", 2),
        ("keyless: none", "reloaded", 2),
        ("keyless: none, required: false", "reloaded", 4),
        ("required: false", "reloaded", 6),
        ("keyless: { window: 1h }, fingerprint: { headers: [X-Api-Key] }", "reloaded", 7),
    ] {
        reload(&gateway, &home, &plain.clone().rules(rules), verdict).await;
        gateway.ask(&click()).await;
        gateway.ask(&click()).await;
        assert!(gateway.ask(&post("k")).await.is_replay(), "{rules}");
        assert_eq!(upstream.count(), count, "{rules}");
    }
    gateway.says("run each time").await;
}

#[tokio::test]
async fn a_change_of_the_scope_the_secret_or_the_key_finds_earlier_requests() {
    for (old, new) in [
        ("scope:", "scope: [X-Account], previous_scope:"),
        ("key_secret:", "key_secret: the-second-long-secret\nprevious_key_secret:"),
        (
            "scope:",
            "key: { from: 'form:amount', client_key: ignore }, previous_key: header, scope:",
        ),
    ] {
        let upstream = Upstream::start();
        let (gateway, home) =
            Gateway::start(&config(&upstream).top("key_secret: the-first-long-secret")).await;
        let pay = async |body: &str| {
            gateway.ask(&click().header("X-Account", "a").body(body)).await.status
        };
        assert_eq!([pay("amount=5").await, pay("tip=5").await], [201; 2]);
        home.change(old, new);
        assert!(gateway.reload().await.to_string().contains("reloaded"), "{new}");
        for body in ["amount=5", "tip=5", "amount=6", "tip=6"].repeat(2) {
            assert_eq!(pay(body).await, 201, "{new} {body}");
        }
        assert_eq!(upstream.count(), 4, "{new}");
    }
}

#[tokio::test]
async fn settings_that_merge_or_repeat_payments_are_refused_or_get_a_warning() {
    let (upstream, home) = (Upstream::start(), Home::new());
    let check = async |old: &str, new: &str| {
        home.write(&config(&upstream));
        home.change(old, new);
        if new.contains("verifier") {
            home.change("routes:", "verifiers: { hook: { webhook: { sender: stripe, secrets: [whsec_0123456789abcdef] } } }\nroutes:");
        }
        let output = run(&["check", "--config", home.file().to_str().unwrap()]).await;
        (
            output.status.success(),
            String::from_utf8([output.stdout, output.stderr].concat()).unwrap(),
        )
    };
    for (rules, error) in [
        ("scope: none", "with `scope: none`"),
        ("scope: [A], previous_scope: none", "with `previous_scope: none`"),
        ("scope: [A], scope_missing: anonymous", "all guests"),
        ("scope: [A], fingerprint: { body: none }", "merge different payments"),
        ("scope: [A], unknown_outcome: retry", "may be no retry"),
        ("scope: [A], receipts: true", "whose row"),
        ("scope: [A], responses: { 5xx: release }", "release a 500"),
        ("verifier: hook", "whose events have ids"),
    ] {
        let (passes, said) = check("scope: [X-Api-Key]", rules).await;
        assert!(!passes && said.contains(error), "{said}");
    }
    assert!(!check("window: 1h", "window: 61m").await.0);
}

#[tokio::test]
async fn the_layer_runs_equal_requests_once() {
    let builder = IdempotencyLayer::builder("payments").scope(["x-api-key"]).memory();
    let builder = builder.keyless(Duration::from_hours(1));
    let error = builder.clone().build().await.unwrap_err().to_string();
    assert!(error.contains("[keyless-bytes]") && error.contains("[keyless-scope]"), "{error}");
    let layer = builder.set("allow", ["keyless-bytes", "keyless-scope"]).build().await.unwrap();
    let service = Service::default();
    let server = service.with_axum(&layer).await;
    for (body, count) in [("7", 1), ("7", 1), ("8", 2)] {
        assert_eq!((ask(server, &click().body(body)).await.status, service.count()), (200, count));
    }
}

#[tokio::test]
async fn graphql_is_noticed_by_its_path_and_logged_once_by_its_body() {
    let upstream = Upstream::start();
    let home = Home::new();
    for (path, is_warned) in [("/api/GraphQL", true), ("/api/pay", false)] {
        home.write(&config(&upstream).route(&format!(
            "name: api, match: {{ path: {path} }}, idempotency: {{ scope: [X-Api-Key], \
             namespace: api, keyless: {{ window: 1h }} }}"
        )));
        let report = run(&["check", "--config", home.file().to_str().unwrap()]).await.stdout;
        assert_eq!(String::from_utf8(report).unwrap().contains("[keyless-graphql]"), is_warned);
    }
    for body in [
        r#"{"variables":{}, "query" : "\n  mutation Pay { pay }"}"#,
        r#"[{"query":"{ cart }"}]"#,
        r#"{"extensions":{"persistedQuery":{"version":1}}}"#,
    ] {
        let (gateway, _home) = Gateway::start(&config(&upstream)).await;
        gateway.ask(&click().body(r#"{"query":"red shoes","filter":{}}"#)).await;
        let first = gateway.ask(&click().body(body)).await;
        gateway.ask(&click().body(body)).await;
        gateway.reload().await;
        let is_notice = |event: &serde_json::Value| event.to_string().contains("not for GraphQL");
        let notices: Vec<_> = gateway.events().into_iter().filter(is_notice).collect();
        assert_eq!(notices.len(), 1, "{body}");
        let id = notices[0]["request_id"].as_str().unwrap();
        assert_eq!(first.lines("x-request-id"), [id.as_bytes()]);
    }
}
