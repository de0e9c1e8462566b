//! A scope or `key_secret` changes while the gateway runs, and no key runs twice.

use oncegate_testing::{
    Client, Config, Gateway, Home, PaymentApi, Request, Step, Upstream, answer, eventually,
    payments_found, post,
};
use rustix::process::Signal;
use serde_json::Value;

use crate::{
    callers::{accounts, by_account},
    lost_responses::lose,
    operator::{command, keys, left_unknown},
    outcomes::moved,
};

const OLD: &str = "scope: [X-Api-Key]";
const BOTH: &str = "scope: [X-Account], previous_scope: [X-Api-Key]";
const NEW: &str = "scope: [X-Account]";
const BACK: &str = "scope: [X-Api-Key], previous_scope: [X-Account]";
const SECRETS: &str = "key_secret: correct-horse-battery\nprevious_key_secret: none";

fn config(upstream: &Upstream, rules: &str) -> Config {
    Config { rules: rules.into(), ..Config::to(upstream.address).durable() }
}

fn pay(key: &str) -> Request {
    post(key).header("X-Account", "alice")
}

async fn reload(gateway: &Gateway, home: &Home, config: &Config, result: &str) {
    let (name, labels) = ("oncegate_config_reloads_total", [("result", result)]);
    let before = gateway.metric(name, &labels).await;
    home.write(config);
    gateway.signal(Signal::HUP);
    gateway.metric_is(name, &labels, before + 1.0).await;
}

#[tokio::test]
async fn a_route_moves_from_a_header_to_a_verified_claim_and_back() {
    let (api, accounts) = (Upstream::start(), accounts());
    let (gateway, home) = Gateway::start(&Config::to(api.address)).await;
    gateway.ask(&post("old").caller("alice-1")).await;

    let verified = by_account(&api, &accounts).rules("previous_scope: [X-Api-Key]");
    reload(&gateway, &home, &verified, "applied").await;
    assert!(gateway.ask(&post("old").caller("alice-1")).await.is_replay());
    assert_eq!(gateway.ask(&post("new").caller("alice-1")).await.status, 201);
    assert!(gateway.ask(&post("new").caller("alice-2")).await.is_replay());

    let rules = format!("verifier: shops, {OLD}, previous_scope: ['claim:X-Account']");
    reload(&gateway, &home, &Config { rules, ..verified }, "applied").await;
    assert!(gateway.ask(&post("new").caller("alice-3")).await.is_replay());
    assert_eq!(api.count(), 2);
}

#[tokio::test]
async fn keys_from_before_and_after_a_switch_run_once_also_after_going_back() {
    let upstream = Upstream::start();
    let (gateway, home) = Gateway::start(&config(&upstream, OLD)).await;
    gateway.ask(&pay("old")).await;

    reload(&gateway, &home, &config(&upstream, BOTH).top(SECRETS), "applied").await;
    assert!(gateway.ask(&pay("old")).await.is_replay());
    assert_eq!(gateway.ask(&pay("old").body("other")).await.status, 422);
    assert_eq!(gateway.ask(&pay("new")).await.status, 201);
    for renewed in [pay("new").caller("renewed"), pay("new").without("X-Api-Key")] {
        assert!(gateway.ask(&renewed).await.is_replay());
    }

    gateway.kill();
    let back = config(&upstream, BACK).top("previous_key_secret: correct-horse-battery");
    let gateway = home.start(&back).await;
    assert_eq!(gateway.ask(&pay("last")).await.status, 201);
    for key in ["old", "new", "last"] {
        assert!(gateway.ask(&pay(key)).await.is_replay(), "{key}");
    }
    assert_eq!(upstream.count(), 3);
}

#[tokio::test]
async fn retries_wait_for_a_request_that_began_before_the_switch() {
    let upstream = Upstream::holding();
    let (gateway, home) = Gateway::start(&config(&upstream, OLD)).await;
    let mut first = gateway.send(&pay("k")).await;
    upstream.received(1).await;
    reload(&gateway, &home, &config(&upstream, BOTH).top(SECRETS), "applied").await;

    let retries = [gateway.send(&pay("k")).await, gateway.send(&pay("k")).await];
    // The other one waits in the embedded ledger, which counts no waiters.
    gateway.waiters(1).await;
    upstream.go();

    let first = first.answer().await;
    for mut retry in retries {
        assert_eq!(retry.answer().await.lasting(), first.lasting());
    }
    assert_eq!(upstream.count(), 1);
}

#[tokio::test]
async fn a_request_whose_body_arrives_after_the_switch_creates_no_old_key() {
    let upstream = Upstream::start();
    let (gateway, home) = Gateway::start(&config(&upstream, OLD)).await;
    let request = pay("k").header("Expect", "100-continue");
    let mut slow = Client::connect(gateway.address).await;
    slow.send_bytes(&request.head()).await;
    slow.until(b"\r\n\r\n").await.unwrap();
    reload(&gateway, &home, &config(&upstream, BOTH), "applied").await;
    assert_eq!(gateway.ask(&pay("k")).await.status, 201);

    slow.send_bytes(&request.bytes()[request.head().len()..]).await;

    assert_eq!(slow.answer().await.code(), "ledger-unavailable");
    assert_eq!(upstream.count(), 1);
}

#[tokio::test]
async fn callers_of_one_old_scope_share_no_new_answers() {
    let upstream = Upstream::holding();
    let (gateway, home) = Gateway::start(&config(&upstream, "scope: none")).await;
    reload(&gateway, &home, &config(&upstream, OLD).rules("previous_scope: none"), "applied").await;

    let clients = [gateway.send(&post("k")).await, gateway.send(&post("k").caller("bob")).await];
    upstream.received(2).await;
    for _ in 0..3 {
        upstream.go();
    }

    for mut client in clients {
        assert!(!client.answer().await.is_replay());
    }
    assert!(!gateway.ask(&post("k").caller("carol")).await.is_replay());
    assert_eq!(upstream.count(), 3);
}

#[tokio::test]
#[ignore = "is slow: run tests/run.sh"]
async fn both_values_must_stay_until_an_operator_ends_the_wait() {
    let upstream = Upstream::start();
    let (gateway, home) = Gateway::start(&config(&upstream, OLD)).await;
    let wrong = "scope: [X-Account], previous_scope: [X-Other]";
    gateway.ask(&pay("old")).await;
    reload(&gateway, &home, &config(&upstream, wrong), "refused").await;
    reload(&gateway, &home, &config(&upstream, BOTH), "applied").await;
    gateway.ask(&pay("new")).await;
    for rules in [OLD, NEW, wrong, "scope: [X-Other], previous_scope: [X-Account]"] {
        reload(&gateway, &home, &config(&upstream, rules), "refused").await;
    }
    gateway.signal(Signal::TERM);
    assert_eq!(gateway.exit_code().await, 0);
    assert!(home.fail(&config(&upstream, NEW)).await.1.contains("needs both values"));

    home.write(&config(&upstream, BOTH));
    let file = home.file().display().to_string();
    let doctor = command(&["doctor", "--config", &file], &[], "").await;
    assert!(doctor.text.contains("keep the previous value until"), "{doctor:?}");
    let forget = ["keys", "rebind", "--forget-previous", "--config", &file, "--yes", "--force"];
    assert_eq!(command(&forget[..5], &[], "").await.code, 1);
    let early = command(&forget[..6], &[], "").await;
    assert!(
        early.code == 1 && early.error.contains("can have keys under its old ids"),
        "{early:?}"
    );
    assert_eq!(command(&forget, &[], "").await.code, 0);

    assert!(home.start(&config(&upstream, NEW)).await.ask(&pay("new")).await.is_replay());
    assert_eq!(upstream.count(), 2);
}

#[tokio::test]
async fn a_rebind_with_both_values_does_not_take_the_switch_back() {
    let upstream = Upstream::start();
    let (gateway, home) = Gateway::start(&config(&upstream, OLD)).await;
    gateway.ask(&pay("old")).await;
    reload(&gateway, &home, &config(&upstream, BOTH), "applied").await;
    gateway.ask(&pay("new")).await;
    gateway.signal(Signal::TERM);
    assert_eq!(gateway.exit_code().await, 0);

    let file = home.file().display().to_string();
    assert_eq!(command(&["keys", "rebind", "--config", &file], &[], "").await.code, 0);

    for rules in [OLD, NEW] {
        assert!(home.fail(&config(&upstream, rules)).await.1.contains("needs both values"));
    }
    let gateway = home.start(&config(&upstream, BOTH)).await;
    for key in ["old", "new"] {
        assert!(gateway.ask(&pay(key)).await.is_replay(), "{key}");
    }
    assert_eq!(upstream.count(), 2);
}

#[tokio::test]
async fn a_route_becomes_a_webhook_only_if_its_key_stays_in_place() {
    let upstream = Upstream::start();
    let (gateway, home) = Gateway::start(&config(&upstream, OLD)).await;
    let verifiers = "verifiers: { bank: { webhook: { sender: hmac, \
        secrets: [correct-horse-battery], signature: { header: X-Signature, encoding: hex } } } }";
    let webhook =
        || config(&upstream, "verifier: bank, previous_scope: [X-Api-Key]").top(verifiers);

    reload(&gateway, &home, &webhook().rules("key: { from: /id }"), "refused").await;
    gateway.logged_where("the reason", |it| it.to_string().contains("another `key.from`")).await;
    reload(&gateway, &home, &webhook(), "applied").await;
}

#[tokio::test]
async fn an_unknown_key_stays_blocked_and_operators_find_it_under_its_old_id() {
    let upstream = Upstream::always(vec![Step::Close]);
    let (gateway, home) = Gateway::start(&config(&upstream, OLD).rules("store_key: true")).await;
    let id = left_unknown(&gateway, "order-7").await;
    reload(&gateway, &home, &config(&upstream, BOTH).top(SECRETS), "applied").await;

    assert_eq!(gateway.ask(&pay("order-7")).await.code(), "outcome-unknown");
    gateway.logged_where("the old id", |it| it["status"] == 409 && it["key_id"] == *id).await;
    let name = ["order-7", "--route", "charges", "--scope-from", "-", "--json"];
    let caller = "X-Api-Key: alice-secret\nX-Account: alice\n";
    let found = keys(&gateway, &[&["lookup"], &name[..]].concat(), caller).await;
    assert!(found.text.contains(&id) && found.text.contains("order-7"), "{found:?}");
    let file = home.file().display().to_string();
    let words = [&["keys", "path", "--config", &file], &name[..]].concat();
    let path: Value = serde_json::from_str(&command(&words, &[], caller).await.text).unwrap();
    assert_eq!(path["previous"]["id"], id);
    assert_eq!(upstream.count(), 1);
}

#[tokio::test]
async fn the_probe_settles_keys_of_both_secrets() {
    let api = PaymentApi::start();
    let (gateway, home) = Gateway::start(&api.config()).await;
    api.finds(|_| payments_found(Vec::new()));
    lose(&gateway, "old").await;
    reload(&gateway, &home, &api.config().top(SECRETS), "applied").await;
    api.finds(payments_found);
    lose(&gateway, "new").await;

    for key in ["old", "new"] {
        eventually("a replay", async || gateway.ask(&post(key)).await.is_replay()).await;
    }
    assert_eq!(api.payments(), 2);
}

#[tokio::test]
async fn a_redirect_is_followed_once_wherever_the_switch_comes() {
    let upstream = Upstream::scripted(|received| match &*received.target {
        "/v1/charges" => moved("/v1/charges/"),
        _ => answer("201 Created", "", "paid"),
    });
    let (gateway, home) = Gateway::start(&config(&upstream, OLD)).await;
    for request in [pay("before"), pay("before").to("/v1/charges/"), pay("between")] {
        gateway.ask(&request).await;
    }
    reload(&gateway, &home, &config(&upstream, BOTH).top(SECRETS), "applied").await;

    for key in ["before", "between", "after"].repeat(2) {
        assert_eq!(gateway.ask(&pay(key)).await.status, 307, "{key}");
        assert_eq!(gateway.ask(&pay(key).to("/v1/charges/")).await.status, 201, "{key}");
    }
    assert_eq!(upstream.count(), 6);
}

#[tokio::test]
async fn a_previous_value_must_differ_and_cover_all_routes_with_its_keys() {
    let upstream = Upstream::start();
    let twin = format!(
        "name: twin, match: {{ path_prefix: /twin }}, idempotency: {{ {OLD}, namespace: charges }}"
    );
    for (config, error) in [
        (config(&upstream, OLD).rules("previous_scope: [x-api-key]"), "the same as `scope`"),
        (config(&upstream, OLD).top("previous_key_secret: none"), "the same as `key_secret`"),
        (config(&upstream, BOTH).route(&twin), "shares keys with route `twin`"),
    ] {
        let (_, log) = Home::new().fail(&config).await;
        assert!(log.contains(error), "{log}");
    }
}
