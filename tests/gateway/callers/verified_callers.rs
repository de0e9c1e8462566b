//! A verifier checks each protected request, and its claims identify the caller.

use oncegate_testing::{Gateway, PaymentApi, Step, Upstream, answer, post, run, run_with};
use serde_json::json;

use super::{Issuer, accounts, by_account};
use crate::shadow::counted;

#[tokio::test]
async fn only_valid_credentials_of_the_same_caller_get_the_replay() {
    let (api, accounts) = (Upstream::start(), accounts());
    let (gateway, _home) = Gateway::start(&by_account(&api, &accounts)).await;
    assert_eq!(gateway.ask(&post("k").caller("alice-1")).await.status, 201);
    assert!(gateway.ask(&post("k").caller("alice-2")).await.is_replay());
    for (credentials, status, code, result, count) in [
        ("expired", 401, "credentials-invalid", "invalid", 1.0),
        ("banned", 403, "caller-forbidden", "forbidden", 1.0),
        ("broken", 503, "verifier-unavailable", "unavailable", 1.0),
        ("nameless", 400, "scope-missing", "accepted", 3.0),
    ] {
        let refused =
            gateway.ask(&post("k").caller(credentials).header("X-Account", "alice")).await;
        assert_eq!((refused.status, &*refused.code()), (status, code));
        assert_eq!(refused.header("www-authenticate").is_some(), status == 401);
        assert_eq!(refused.header("retry-after"), (status == 503).then_some("2"));
        let document = refused.json();
        assert_eq!(document["outcome"], "not_sent");
        assert_eq!(document["retry_same_key"], status == 503);
        assert_eq!(document["new_key_safe"], false);
        let outcome = code.replace('-', "_");
        gateway.counted(&outcome, 1).await;
        gateway.logged_where(code, |event| event["outcome"] == outcome).await;
        let labels = [("verifier", "shops"), ("result", result)];
        gateway.metric_is("oncegate_verifications_total", &labels, count).await;
    }
    assert_eq!(api.count(), 1);
    gateway.ask(&post("k").caller("bob-1")).await;
    assert_eq!(api.count(), 2);
    assert!(!gateway.log_text().contains("alice"));
}

#[tokio::test]
async fn a_request_that_follows_a_redirect_is_verified() {
    let api =
        Upstream::always(answer("307 Temporary Redirect", "Location: /v1/charges/eu\r\n", ""));
    let accounts = accounts();
    let (gateway, _home) = Gateway::start(&by_account(&api, &accounts)).await;
    assert_eq!(gateway.ask(&post("k")).await.status, 307);
    api.now(|_| answer("201 Created", "", "paid"));
    for (credentials, status) in
        [("expired", 401), ("alice-2", 201), ("expired", 401), ("alice-3", 201)]
    {
        let hop = post("k").to("/v1/charges/eu").caller(credentials);
        assert_eq!(gateway.ask(&hop).await.status, status);
    }
    assert_eq!(api.count(), 2);
}

#[tokio::test]
async fn a_waiting_retry_runs_with_its_own_credentials_after_the_api_refused_the_first() {
    for (status, line) in [(401, "401 Unauthorized"), (403, "403 Forbidden")] {
        let api = Upstream::always([vec![Step::Wait], answer(line, "", "")].concat());
        let accounts = accounts();
        let config = by_account(&api, &accounts).rules("responses: { '403': release }");
        let (gateway, _home) = Gateway::start(&config).await;
        let mut first = gateway.send(&post("k").caller("alice-1")).await;
        api.received(1).await;
        let retry = post("k").caller("alice-2");
        let retries = [gateway.send(&retry).await, gateway.send(&retry).await];
        gateway.waiters(2).await;
        api.now(|_| answer("201 Created", "", "paid"));
        api.go();
        assert_eq!(first.answer().await.status, status);
        for mut retry in retries {
            assert_eq!(retry.answer().await.status, 201);
        }
        assert_eq!(api.count(), 2);
    }
}

#[tokio::test]
async fn only_a_request_with_a_key_needs_credentials_if_keys_are_optional() {
    let (api, accounts) = (Upstream::start(), accounts());
    let config = by_account(&api, &accounts).rules("required: false, key: { from: 'query:id' }");
    let (gateway, _home) = Gateway::start(&config).await;
    let keyless = post("k").without("Idempotency-Key").caller("expired");
    assert_eq!(gateway.ask(&keyless).await.status, 201);
    assert_eq!(gateway.ask(&keyless.to("/v1/charges?id=k")).await.status, 401);
    assert_eq!(api.count(), 1);
}

#[tokio::test]
async fn watch_mode_only_counts_refusals() {
    let (api, accounts) = (Upstream::start(), accounts());
    let (gateway, _home) = Gateway::start(&by_account(&api, &accounts).rules("mode: watch")).await;
    for credentials in ["alice-1", "expired", "broken", "alice-2"] {
        assert_eq!(gateway.ask(&post("k").caller(credentials)).await.status, 201);
    }
    counted(&gateway, &[("requests", 4), ("without_scope", 2), ("duplicates", 1)]).await;
    assert_eq!(api.count(), 4);
}

#[tokio::test]
async fn probes_and_operators_name_a_caller_by_its_claim() {
    let (api, accounts) = (PaymentApi::start(), accounts());
    api.creates(|payment| payment["account"] = "alice".into());
    let config = by_account(&api.upstream, &accounts).rules(PaymentApi::PROBE);
    let (gateway, home) = Gateway::start(&config).await;
    assert_eq!(gateway.ask(&post("k").caller("alice-1")).await.code(), "upstream-interrupted");
    gateway.logged_where("a decision of the probe", |event| event["actor"] == "probe").await;
    assert!(gateway.ask(&post("k").caller("alice-2")).await.is_replay());
    assert_eq!(api.payments(), 1);

    let admin = format!("http://{}", gateway.admin);
    let words =
        ["keys", "lookup", "k", "--route", "charges", "--scope-from", "-", "--admin", &admin];
    let found = run_with(&words, &[], "claim:X-Account: alice\n").await;
    assert!(found.status.success(), "{found:?}");
    let error =
        String::from_utf8(run_with(&words, &[], "X-Account: alice\n").await.stderr).unwrap();
    assert!(error.contains("the claim X-Account is missing"), "{error}");

    let file = home.file();
    let shown =
        run(&["check", "--config", file.to_str().unwrap(), "--request", "POST /v1/charges"]).await;
    let shown = String::from_utf8(shown.stdout).unwrap();
    assert!(shown.contains("claim:X-Account\nverifier   shops\n"), "{shown}");
}

#[tokio::test]
async fn a_claim_is_an_integer_or_a_string() {
    let (api, issuer) = (Upstream::start(), Issuer::start());
    let (gateway, _home) = Gateway::start(&issuer.config(&api)).await;
    for claims in [json!({ "sub": 42 }), json!({ "sub": "42", "org": null })] {
        assert_eq!(gateway.ask(&issuer.pay("first", claims)).await.status, 201);
    }
    for claims in [json!({ "sub": "" }), json!({ "sub": 4.2 }), json!({ "sub": 42, "org": ["a"] })]
    {
        assert_eq!(gateway.ask(&issuer.pay("first", claims)).await.code(), "scope-missing");
    }
    assert_eq!(api.count(), 1);
}

#[tokio::test]
async fn another_issuer_is_refused_until_an_operator_confirms_that_it_only_moved() {
    let (api, issuer) = (Upstream::start(), Issuer::start());
    let (gateway, home) = Gateway::start(&issuer.config(&api).durable()).await;
    assert_eq!(gateway.ask(&issuer.pay("first", json!({ "sub": "shop" }))).await.status, 201);
    gateway.kill();
    let file = std::fs::read_to_string(home.file()).unwrap();
    let (_, log) = home.fail_with(&file.replace("shops", "stores")).await;
    assert!(log.contains("has another `verifier`"), "{log}");
    let moved = file.replace("issuer: first", "issuer: second");
    let (_, log) = home.fail_with(&moved).await;
    assert!(log.contains("has another `issuer`"), "{log}");
    let (code, warning) = home.rebind().await;
    assert!(code == 0 && warning.contains("only if the same issuer has moved"), "{warning}");
    let gateway = home.start_with(&moved).await;
    assert!(gateway.ask(&issuer.pay("second", json!({ "sub": "shop" }))).await.is_replay());
    assert_eq!(api.count(), 1);
}

#[tokio::test]
async fn check_warns_about_verifiers_that_protect_less_than_it_seems() {
    let file = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/config/warnings-of-verifiers.yaml");
    let output = run(&["check", "--config", file]).await;
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    for name in ["verifier-without-tls", "verifier-unused"] {
        assert_eq!(text.matches(&format!("[{name}]")).count(), 1, "{name}: {text}");
    }
}
