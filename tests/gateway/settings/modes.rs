//! `mode: retire`, `mode: bypass` and `oncegate reload`.

use oncegate_testing::{
    Config, Gateway, Home, Refusing, Upstream, answer, eventually, post, run_with,
};

use crate::{outcomes::moved, webhooks::unsigned};

/// Returns the exit code and all output.
async fn reload_as(gateway: &Gateway, token: &str) -> (i32, String) {
    let url = format!("http://{}", gateway.admin);
    let output =
        run_with(&["reload", "--admin", &url], &[("ONCEGATE_ADMIN_TOKEN", token)], "").await;
    (
        output.status.code().unwrap(),
        String::from_utf8([output.stdout, output.stderr].concat()).unwrap(),
    )
}

async fn switch(gateway: &Gateway, home: &Home, config: &Config, mode: &str) {
    home.write(&config.clone().rules(&format!("mode: {mode}")));
    let (code, text) = reload_as(gateway, "unused").await;
    assert!(code == 0 && text.contains("configuration reloaded"), "{text}");
    assert_eq!(text.contains(&format!("[mode-{mode}]")), mode != "protect", "{text}");
    for shown in ["retire", "bypass"] {
        gateway
            .metric_is("oncegate_route_mode", &[("mode", shown)], f64::from(shown == mode))
            .await;
    }
}

#[tokio::test]
async fn stored_running_and_unknown_keys_run_again_only_in_bypass() {
    let upstream = Upstream::holding();
    let config = Config::to(upstream.address).durable().rules("in_progress: reject");
    let (gateway, home) = Gateway::start(&config).await;
    let mut running = gateway.send(&post("running")).await;
    upstream.received(1).await;
    upstream
        .now(|it| answer(if it.key() == "unknown" { "504 Late" } else { "201 Created" }, "", ""));
    gateway.ask(&post("stored")).await;
    gateway.ask(&post("unknown")).await;

    for (mode, old, new) in
        [("retire", 1, 2), ("protect", 1, 1), ("bypass", 3, 2), ("retire", 3, 4)]
    {
        switch(&gateway, &home, &config, mode).await;
        for (key, count) in [("stored", old), ("running", old), ("unknown", old), (mode, new)] {
            gateway.ask(&post(key)).await;
            gateway.ask(&post(key)).await;
            assert_eq!(upstream.executions(key), count, "{key} in {mode}");
        }
    }
    upstream.go();
    assert_eq!(running.answer().await.status, 201);
    assert!(gateway.ask(&post("running")).await.is_replay());
    assert_eq!(gateway.ask(&post("stored").body("other")).await.code(), "key-reused");
}

#[tokio::test]
async fn what_protection_refuses_is_forwarded_unless_it_can_be_a_stored_key() {
    let upstream = Upstream::start();
    let (gateway, home) = Gateway::start(&Config::to(upstream.address)).await;
    gateway.ask(&post("stored")).await;
    let config =
        Config::to(upstream.address).rules("max_request_body: 1KiB, key: { format: uuid }");
    for (mode, repeated) in [("retire", 0), ("bypass", 3)] {
        switch(&gateway, &home, &config, mode).await;
        let large = post("large").body([b'x'; 2000]);
        for request in [
            post("k").without("Idempotency-Key"),
            post("k").without("X-Api-Key"),
            post("a;b"),
            large,
        ] {
            assert_eq!(gateway.ask(&request).await.status, 201, "{mode}");
        }
        assert_eq!(upstream.last().body.len(), 2000);
        let (before, stored) = (upstream.count(), || post("stored"));
        for request in
            [stored(), stored().header("Idempotency-Key", "stored"), stored().body([b'x'; 2000])]
        {
            gateway.ask(&request).await;
        }
        assert_eq!(upstream.count() - before, repeated, "{mode}");
    }
}

#[tokio::test]
async fn a_request_has_the_same_receipt_in_each_mode() {
    let upstream = Upstream::scripted(|it| {
        let echo =
            format!("Idempotency-Receipt: {}\r\n", it.header("idempotency-receipt").unwrap());
        answer("201 Created", &echo, "")
    });
    let config = Config::to(upstream.address).rules("receipts: true, key: { from: /order }");
    let (gateway, home) = Gateway::start(&config).await;
    let request = post("k").without("Idempotency-Key").body(r#"{"order":"7"}"#);
    for mode in ["retire", "protect", "retire", "bypass"] {
        switch(&gateway, &home, &config, mode).await;
        let answer = gateway.ask(&request).await;
        assert_eq!((answer.status, answer.header("idempotency-receipt")), (201, None));
    }
    let all = upstream.all();
    let receipts: Vec<_> = all.iter().map(|it| it.header("idempotency-receipt")).collect();
    assert_eq!(receipts, [receipts[0]; 3]);
}

#[tokio::test]
async fn a_retired_route_finds_keys_that_come_from_the_body() {
    for rules in ["keyless: { window: 1h }", "key: { from: /order, client_key: ignore }"] {
        let upstream = Upstream::start();
        let config = Config::to(upstream.address).rules(rules);
        let (gateway, home) = Gateway::start(&config).await;
        let order =
            |id| post("k").without("Idempotency-Key").body(format!(r#"{{"order":"{id}"}}"#));
        gateway.ask(&order(1)).await;
        switch(&gateway, &home, &config, "retire").await;
        for (id, count) in [(1, 1), (2, 2), (2, 3)] {
            assert_eq!(gateway.ask(&order(id)).await.status, 201);
            assert_eq!(upstream.count(), count, "{rules}");
        }
    }
}

#[tokio::test]
async fn verifiers_still_apply() {
    let (upstream, away) = (Upstream::start(), Refusing::new());
    let auth = format!("forward_auth: {{ url: 'http://{}' }}", away.address);
    let webhook = "webhook: { sender: stripe, secrets: [whsec_correct_horse_battery] }";
    for (verifier, rules) in [(&*auth, "verifier: v, scope: [X-Api-Key]"), (webhook, "verifier: v")]
    {
        let config = Config { rules: rules.into(), ..Config::to(upstream.address) };
        let config = config.top(&format!("verifiers: {{ v: {{ {verifier} }} }}"));
        let (gateway, home) = Gateway::start(&config).await;
        let refusal = gateway.ask(&post("k")).await.code();
        for mode in ["retire", "bypass"] {
            switch(&gateway, &home, &config, mode).await;
            for request in [post("k"), post("k").without("Idempotency-Key")] {
                assert_eq!(gateway.ask(&request).await.code(), refusal, "{mode}");
            }
        }
    }
    assert_eq!(upstream.count(), 0);
}

#[tokio::test]
async fn a_part_of_a_route_is_retired_and_stays_until_its_keys_have_expired() {
    const PART: &str = "name: search, match: { path: /v1/charges/search }";
    let upstream = Upstream::start();
    let config = Config::to(upstream.address).rules("retention: { unknown: never }");
    let (gateway, home) = Gateway::start(&config).await;
    let search = |key| post(key).to("/v1/charges/search");
    gateway.ask(&search("old")).await;
    let removal = async || {
        home.write(&config.clone().route(PART));
        let (code, text) = reload_as(&gateway, "unused").await;
        assert!(code == 1 && text.contains("`mode: retire`"), "{text}");
        text
    };
    removal().await;

    let rules = "idempotency: { mode: retire, namespace: charges, scope: [X-Api-Key] }";
    home.write(&config.clone().route(&format!("{PART}, {rules}")));
    assert_eq!(reload_as(&gateway, "unused").await.0, 0);
    // The wait has an end once the gateway has found no unknown key.
    eventually("a date", async || removal().await.contains(" GMT")).await;
    for request in [search("old"), search("new"), search("new"), post("pay"), post("pay")] {
        assert_eq!(gateway.ask(&request).await.status, 201);
    }
    assert_eq!(["old", "new", "pay"].map(|key| upstream.executions(key)), [1, 2, 1]);
}

#[tokio::test]
async fn only_a_decider_reloads() {
    let upstream = Upstream::start();
    let config = Config::to(upstream.address).admin(
        "operators: { v: { role: viewer, token: token-of-the-viewer }, \
         d: { role: decider, token: token-of-the-decider } }",
    );
    let (gateway, home) = Gateway::start(&config).await;
    gateway.ask(&post("k")).await;
    home.write(&config.rules("mode: bypass"));
    for (token, code, count) in
        [("wrong", 1, 1), ("token-of-the-viewer", 1, 1), ("token-of-the-decider", 0, 2)]
    {
        assert_eq!(reload_as(&gateway, token).await.0, code);
        gateway.ask(&post("k")).await;
        assert_eq!(upstream.count(), count);
    }
}

#[tokio::test]
async fn the_status_calls_no_retired_or_bypassed_route_protected() {
    let upstream = Upstream::start();
    let config = Config::to(upstream.address);
    let (gateway, home) = Gateway::start(&config).await;
    for mode in [Some("retire"), Some("bypass"), None] {
        switch(&gateway, &home, &config, mode.unwrap_or("protect")).await;
        let route = &gateway.ask_api("/api/v1/status").await["routes"][0];
        assert_eq!(route["protected"], mode.is_none());
        assert_eq!(route["mode"].as_str(), mode);
    }
}

#[tokio::test]
async fn a_retired_route_keeps_its_keys_and_redirects_through_a_change_of_scope() {
    let upstream = Upstream::scripted(|it| match &*it.target {
        "/v1/charges" => moved("charges/"),
        _ => answer("201 Created", "", ""),
    });
    let with = |rules: &str| Config { rules: rules.into(), ..Config::to(upstream.address) };
    let (gateway, home) = Gateway::start(&Config::to(upstream.address)).await;
    gateway.ask(&post("k")).await;
    for (rules, code) in [
        ("scope: [X-Api-Key]", 0),
        ("scope: [Host]", 1),
        ("scope: [X-Api-Key], namespace: other", 1),
        ("scope: [X-Api-Key], header: Other-Key", 1),
        ("scope: [Host], previous_scope: [X-Api-Key]", 0),
        ("scope: [Host]", 1),
    ] {
        home.write(&with(rules).rules("mode: retire"));
        let verdict = reload_as(&gateway, "unused").await;
        assert_eq!(verdict.0, code, "{rules}: {}", verdict.1);
        assert_eq!(gateway.ask(&post("k")).await.status, 307);
        assert_eq!(gateway.ask(&post("k").to("/v1/charges/")).await.status, 201);
        assert_eq!(upstream.count(), 2, "{rules}");
    }
}

#[tokio::test]
async fn a_retired_webhook_handles_no_stored_event_again() {
    let upstream = Upstream::start();
    let rules = "verifier: v, key: { from: /id }".into();
    let config = Config { rules, ..Config::to(upstream.address) }
        .top("verifiers: { v: { webhook: { sender: unverified } } }");
    let (gateway, home) = Gateway::start(&config).await;
    let event = |id| unsigned().body(format!(r#"{{"id":"{id}"}}"#));
    gateway.ask(&event(1)).await;
    switch(&gateway, &home, &config, "retire").await;
    for (id, count) in [(1, 1), (2, 2), (2, 3)] {
        assert_eq!((gateway.ask(&event(id)).await.status, upstream.count()), (201, count));
    }
}

#[tokio::test]
async fn bypass_warns_that_receipts_change_with_the_ids() {
    let upstream = Upstream::start();
    let config = Config::to(upstream.address).rules("receipts: true, previous_scope: [Host]");
    let (gateway, home) = Gateway::start(&config).await;
    home.write(&config.rules("mode: bypass"));
    let (code, text) = reload_as(&gateway, "unused").await;
    assert!(code == 0 && text.contains("gets another receipt"), "{text}");
}

#[tokio::test]
async fn an_upstream_at_the_own_address_is_refused_only_if_a_route_uses_it() {
    let home = Home::new();
    for (used, is_valid) in [("api", true), ("own", false)] {
        let text = format!(
            "listen: {{ address: '127.0.0.1:8080' }}\n\
             admin: {{ address: '127.0.0.1:9090', token: only-for-this-test }}\n\
             ledger: {{ kind: embedded, embedded: {{ path: '{}' }} }}\n\
             upstreams: {{ api: {{ endpoints: ['http://127.0.0.1:9000'] }}, \
             own: {{ endpoints: ['http://127.0.0.1:8080'] }} }}\n\
             routes: [{{ name: all, match: {{ path_prefix: / }}, upstream: {used} }}]\n",
            home.ledger().display()
        );
        std::fs::write(home.file(), text).unwrap();
        let output = run_with(&["check", "--config", home.file().to_str().unwrap()], &[], "").await;
        assert_eq!(output.status.success(), is_valid, "{output:?}");
    }
}
