//! No setting, and no change of one, lets an order be paid twice unnoticed.

use oncegate_testing::{Config, Gateway, Home, Upstream, post, run};

use super::{ORDER, carts, pay};

async fn reload(gateway: &Gateway, home: &Home, config: &Config, expected: &str) {
    home.write(config);
    let verdict = gateway.reload().await.to_string();
    assert!(verdict.contains(expected), "{verdict}");
}

#[tokio::test]
async fn settings_that_could_pay_an_order_twice_are_refused() {
    let upstream = Upstream::start();
    let order = |more| format!("{ORDER}, {more}");
    let resent = |more| format!("{ORDER}, unknown_outcome: retry, forward_key: replace, {more}");
    for (rules, error) in [
        ("key: { client_key: ignore }".into(), "name the order"),
        ("key: { from: 'path:step' }".into(), "exactly one placeholder"),
        ("references: { a: 'path:other' }".into(), "exactly one placeholder"),
        ("previous_key: header".into(), "has no effect"),
        ("forward_key: replace, responses: { '503': release }".into(), "release a 503"),
        (order("unknown_outcome: retry"), "add `forward_key: replace`"),
        (order("responses: { 4xx: release, '408': unknown }"), "release a 409"),
        (order("response_rules: [{ body: { /a: b }, then: release }]"), "release a 408"),
        (resent("fingerprint: { body: none }"), "lets a resend differ"),
        (resent("fingerprint: { ignore: 'form:card' }"), "lets a resend differ"),
    ] {
        let (_, said) = Home::new().fail(&carts(&upstream, &rules)).await;
        assert!(said.contains(error), "{said}");
    }
}

#[tokio::test]
async fn an_order_for_each_token_or_cookie_is_refused() {
    let home = Home::new();
    for (scope, warns) in [("Authorization", true), ("'cookie:id'", true), ("X-Account", false)] {
        home.write(&carts(&Upstream::start(), ORDER));
        home.change("X-Api-Key", scope);
        let output = run(&["check", "--config", home.file().to_str().unwrap()]).await;
        let said = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert_eq!(said.contains("order-scope"), warns, "{said}");
    }
}

#[tokio::test]
async fn a_route_leaves_its_header_only_with_previous_key() {
    let upstream = Upstream::start();
    let (gateway, home) = Gateway::start(&carts(&upstream, "retention: { unknown: 9d }")).await;
    gateway.ask(&pay("7", "a")).await;
    let order = carts(&upstream, ORDER);
    reload(&gateway, &home, &order, "previous_key: header").await;
    let moving = carts(&upstream, &format!("{ORDER}, previous_key: header"));
    for _ in 0..2 {
        reload(&gateway, &home, &moving, "reloaded").await;
        assert!(gateway.ask(&pay("7", "a")).await.is_replay());
        gateway.ask(&pay("8", "b")).await;
        assert!(gateway.ask(&pay("8", "c")).await.is_replay());
        gateway.ask(&post("other-route")).await;
        assert_eq!(upstream.count(), 3);
        reload(&gateway, &home, &order, "needs both values").await;
    }
}

#[tokio::test]
async fn a_reload_adds_ignore_but_never_moves_a_placeholder() {
    let upstream = Upstream::start();
    let comparing = carts(&upstream, "key: { from: 'path:cart' }");
    let (gateway, home) = Gateway::start(&comparing).await;
    gateway.ask(&pay("7", "7")).await;
    assert_eq!(gateway.ask(&pay("7", "a")).await.status, 400);
    let mut order = carts(&upstream, ORDER);
    reload(&gateway, &home, &order, "reloaded").await;
    assert!(gateway.ask(&pay("7", "a")).await.is_replay());
    reload(&gateway, &home, &comparing, "client_key").await;
    order.routes = order.routes.replace("{cart}/{step}", "{step}/{cart}");
    reload(&gateway, &home, &order, "another part of the path").await;
}

#[tokio::test]
async fn ignore_is_not_added_while_a_scope_changes() {
    let upstream = Upstream::start();
    let config = |scope, more| Config {
        rules: format!("scope: {scope}, key: {{ from: 'form:amount', {more} }}"),
        ..Config::to(upstream.address)
    };
    let (gateway, home) = Gateway::start(&config("none", "")).await;
    let both = "[X-Api-Key], previous_scope: none";
    reload(&gateway, &home, &config(both, ""), "reloaded").await;
    reload(&gateway, &home, &config(both, "client_key: ignore"), "changes its ids").await;
}

#[tokio::test]
async fn a_route_that_adds_key_from_first_still_needs_previous_key() {
    let upstream = Upstream::start();
    let config = |rules: &str| {
        let mut config = carts(&upstream, rules);
        config.routes = config.routes.replace("'/pay/:cart'", "'/pay/:cart', '/v1/charges/{cart}'");
        config
    };
    let pay = |cart, key| post(key).to(&format!("/v1/charges/{cart}"));
    // In the second file, another route has these requests.
    for first in [config(""), Config::to(upstream.address)] {
        let ((gateway, home), before) = (Gateway::start(&first).await, upstream.count());
        gateway.ask(&pay("7", "a")).await;
        reload(&gateway, &home, &config("key: { from: 'path:cart' }"), "reloaded").await;
        gateway.ask(&pay("8", "8")).await;
        reload(&gateway, &home, &config(ORDER), "previous_key: header").await;
        for _ in 0..2 {
            let moving = config(&format!("{ORDER}, previous_key: header"));
            reload(&gateway, &home, &moving, "reloaded").await;
            assert!(gateway.ask(&pay("9", "9")).await.status < 300);
            for (cart, key) in [("7", "a"), ("8", "8"), ("8", "b"), ("9", "c")] {
                assert!(gateway.ask(&pay(cart, key)).await.is_replay(), "{cart} {key}");
            }
        }
        assert_eq!(upstream.count(), before + 3);
    }
}

/// Releases without `replace` refuse a route whose stored header differs, if it has a `key_from`.
#[tokio::test]
async fn the_stored_rules_keep_earlier_releases_from_resending_a_replaced_key() {
    let config = carts(&Upstream::start(), "forward_key: replace").durable();
    let (gateway, home) = Gateway::start(&config).await;
    gateway.ask(&pay("7", "a")).await;
    gateway.kill();
    let stored = std::fs::read(home.ledger()).unwrap();
    let mark = r#""header":"replaced:idempotency-key","key_from":"""#;
    assert!(String::from_utf8_lossy(&stored).contains(mark));
}

#[tokio::test]
async fn orders_in_a_record_store_get_a_warning() {
    let home = Home::new();
    let store = "records: { postgres: { hosts: ['127.0.0.1:5432'], database: a, user: a } }";
    for (store, key, warns) in [(store, ORDER, true), (store, "", false), ("", ORDER, false)] {
        let routes = carts(&Upstream::start(), key).text("");
        let text = format!(
            "listen: {{ address: '127.0.0.1:0' }}\nadmin: {{ address: '127.0.0.1:0' }}\n\
             ledger: {{ kind: zookeeper, zookeeper: {{ servers: ['127.0.0.1:2181'] }}, {store} }}\n{}",
            &routes[routes.find("upstreams:").unwrap()..]
        );
        std::fs::write(home.file(), text).unwrap();
        let output = run(&["check", "--config", home.file().to_str().unwrap()]).await;
        assert!(output.status.success(), "{output:?}");
        let said = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert_eq!(said.contains("order-records"), warns, "{said}");
    }
}
