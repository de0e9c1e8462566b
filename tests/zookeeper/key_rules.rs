//! Gateways that would give the same request different keys can't share a ledger.

use oncegate_testing::{Gateway, Home, Upstream, post, with_statements};
use rustix::process::Signal;

use crate::{
    doctor::examine,
    support::{Deployment, KazooClient, Link, lost_sessions},
};

#[tokio::test]
async fn a_gateway_with_other_keys_does_not_start_until_an_operator_says_so() {
    let upstream = Upstream::start();
    let deployment = Deployment::to(upstream.address).await;
    let gateway = deployment.gateway().await;
    assert_eq!(gateway.ask(&post("k")).await.status, 201);

    let text = deployment.plan().text();
    let conflicts = [
        ("scope: [X-Api-Key]", "scope: [Host]", "route `charges` has another `scope`"),
        ("gateway_id: tested", "gateway_id: tested\nkey_secret: correct-horse", "`key_secret`"),
    ];
    for (from, to, conflict) in conflicts {
        let (code, log) = Home::new().fail_with(&with_statements(&text.replace(from, to))).await;
        assert_eq!(code, 1, "{log}");
        assert!(log.contains(conflict) && log.contains("oncegate keys rebind"), "{log}");
        assert!(log.contains("retries then run again"), "{log}");
    }
    // What a reload can change, a rolling restart can change, too.
    let home = Home::new();
    let longer =
        text.replace("scope: [X-Api-Key]", "scope: [X-Api-Key], retention: { completed: 1h }");
    let second = home.start_with(&longer).await;
    assert!(second.ask(&post("k")).await.is_replay());

    let changed = with_statements(&text.replace("scope: [X-Api-Key]", "scope: [Host]"));
    std::fs::write(home.file(), &changed).unwrap();
    let (code, error) = home.rebind().await;
    assert!(code == 1 && error.contains("is still running; stop all gateways"), "{error}");
    for gateway in [gateway, second] {
        gateway.signal(Signal::TERM);
        assert_eq!(gateway.exit_code().await, 0);
    }
    let (code, error) = home.rebind().await;
    assert!(code == 0 && error.contains("up to 1 keys lose their protection"), "{error}");
    let gateway = home.start_with(&changed).await;
    assert_eq!(gateway.ask(&post("k")).await.status, 201);
    assert_eq!(upstream.count(), 2);
}

#[tokio::test]
async fn a_corrected_path_is_told_that_the_ledger_has_no_key_unless_it_has_a_record_store() {
    let upstream = Upstream::start();
    let deployment = Deployment::to(upstream.address).await;
    let gateway = deployment.gateway().await;
    gateway.signal(Signal::TERM);
    assert_eq!(gateway.exit_code().await, 0);
    let corrected = deployment.plan().text().replace("/v1/charges", "/pay");
    let (code, log) = Home::new().fail_with(&corrected).await;
    assert!(code == 1 && log.contains("has no key,") && log.contains("loses nothing"), "{log}");

    let moved = format!("{}/moved", deployment.root);
    KazooClient::of(&deployment.ensemble).create_with(&moved, r#"{"moving":true}"#).await.unwrap();
    let (code, log) = Home::new().fail_with(&corrected).await;
    assert!(code == 1 && log.contains("retries then run again"), "{log}");
}

#[tokio::test]
async fn a_refused_gateway_does_not_choose_the_record_store() {
    let upstream = Upstream::start();
    let deployment = Deployment::to(upstream.address).await;
    let _running = deployment.gateway().await;
    let records = "records: { postgres: { hosts: ['127.0.0.1:1'], database: other } }";
    let text = deployment.plan().ledger(records).text().replace("[X-Api-Key]", "[Host]");
    let text = with_statements(&text);
    let (code, log) = Home::new().fail_with(&text).await;
    assert!(code == 1 && log.contains("route `charges` has another `scope`"), "{log}");
    let chosen =
        KazooClient::of(&deployment.ensemble).get(&format!("{}/moved", deployment.root)).await;
    assert!(chosen.is_err(), "{chosen:?}");
}

#[tokio::test]
async fn gateways_without_an_added_route_refuse_only_its_requests() {
    let upstream = Upstream::start();
    let deployment = Deployment::to(upstream.address).await.short_session();
    let old = deployment.plan().text();
    let link = Link::to(&deployment.ensemble).await;
    let behind = deployment.gateway_via(&link).await;
    let refunds = "\nroutes:\n  - { name: refunds, match: { path_prefix: /v1/refunds }, upstream: \
                   payments, idempotency: { scope: [X-Api-Key] } }";
    let new = old.replacen("\nroutes:", refunds, 1);
    assert_ne!(old, new);
    let home = Home::new();
    let gateway = home.start_with(&old).await;

    std::fs::write(home.file(), &new).unwrap();
    gateway.signal(Signal::HUP);
    gateway.logged("configuration reloaded").await;

    let changed = with_statements(&new.replacen("scope: [X-Api-Key]", "scope: [Host]", 1));
    let (code, log) = Home::new().fail_with(&changed).await;
    assert!(code == 1 && log.contains("route `refunds`"), "{log}");
    examine(&changed).await.says("key rules", "FAIL", &["route `refunds`"]);
    examine(&old).await.says("key rules", "warn", &["route `refunds`", "503", "can't go back"]);

    let refund = post("refund").to("/v1/refunds");
    assert_eq!(gateway.ask(&refund).await.status, 201);
    let refuses_only_refunds = async |gateway: &Gateway, key: &str| {
        assert_eq!(gateway.ask(&post(key)).await.status, 201);
        let answer = gateway.ask(&refund).await;
        assert_eq!(upstream.executions("refund"), 1);
        assert_eq!((answer.status, answer.code()), (503, "ledger-unavailable".into()));
        assert_eq!(gateway.ask_admin("/readyz").await.status, 200);
    };
    behind.metric_is("oncegate_key_rule_conflicts", &[], 1.0).await;
    refuses_only_refunds(&behind, "running").await;

    let lost = behind.logged("session opened").await;
    link.stall();
    lost_sessions(&behind, 1).await;
    link.flow();
    behind
        .logged_where("session opened", |event| {
            event["message"] == lost["message"] && event["session_id"] != lost["session_id"]
        })
        .await;
    refuses_only_refunds(&behind, "next-session").await;
    refuses_only_refunds(&deployment.gateway().await, "restarted").await;

    let reload = async |text: &str, count: f64| {
        std::fs::write(home.file(), text).unwrap();
        gateway.signal(Signal::HUP);
        gateway.metric_is("oncegate_config_reloads_total", &[("result", "applied")], count).await;
    };
    reload(&old, 2.0).await;
    refuses_only_refunds(&gateway, "rolled-back").await;
    reload(&new, 3.0).await;
    assert!(gateway.ask(&refund).await.is_replay());
}

#[tokio::test]
async fn keys_without_rules_are_a_warning() {
    const WARNING: &str = "has keys but no key rules";
    let upstream = Upstream::start();
    let deployment = Deployment::to(upstream.address).await;
    let first = deployment.gateway().await;
    assert_eq!(first.ask(&post("k")).await.status, 201);
    assert!(!first.log_text().contains(WARNING));
    first.kill();
    KazooClient::of(&deployment.ensemble).set(&deployment.root, "").await;

    examine(&deployment.plan().text()).await.says("key rules", "warn", &[WARNING]);
    let second = deployment.gateway().await;
    second.logged("session opened").await;
    second.says(WARNING).await;
    assert!(second.ask(&post("k")).await.is_replay());
}
