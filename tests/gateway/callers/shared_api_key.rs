//! Users who share an API key don't get each other's responses, whatever header names them.

use oncegate_testing::{Config, Gateway, Request, Upstream, post};
use serde_json::json;

use super::Issuer;

fn pay(header: &str, value: &str) -> Request {
    post("k").header(header, value)
}

fn receipt_of_last(upstream: &Upstream) -> String {
    upstream.all().last().unwrap().header("idempotency-receipt").unwrap().to_owned()
}

#[tokio::test]
async fn another_user_tenant_or_login_gets_422() {
    let upstream = Upstream::start();
    let (gateway, _home) = Gateway::start(&Config::to(upstream.address)).await;
    for header in ["X-Auth-Token", "X-Tenant-Id", "X-UserId", "Stripe-Account", "X-Acme-Session"] {
        let pay = |user| post(header).header(header, user);
        assert_eq!(gateway.ask(&pay("ann")).await.status, 201);

        for other in [pay("bob"), post(header)] {
            assert_eq!(gateway.ask(&other).await.code(), "key-reused", "{header}");
        }

        for retry in [pay("ann"), pay("ann").header(header, "ann")] {
            assert!(gateway.ask(&retry).await.is_replay(), "{header}");
        }
        assert_eq!(upstream.executions(header), 1);
    }
}

#[tokio::test]
async fn a_header_that_is_new_in_each_try_costs_no_replay() {
    let upstream = Upstream::start();
    let (gateway, _home) = Gateway::start(&Config::to(upstream.address)).await;
    let headers = "X-Signature X-Auth-Signature X-Auth-Timestamp X-Nonce X-CSRF-Token DPoP \
        X-Recaptcha-Token X-Merchant-Request-Id X-Amzn-Trace-Id User-Agent X-User-Agent Cookie";
    let with_all = |value| {
        headers.split(' ').fold(pay("X-Tenant-Id", "acme"), |it, name| it.header(name, value))
    };
    gateway.ask(&with_all("a=1")).await;

    assert!(gateway.ask(&with_all("a=2")).await.is_replay());

    let compared = &gateway.look_up("k").await["request"]["compared_headers"];
    assert_eq!((compared, upstream.count()), (&json!(["authorization", "x-tenant-id"]), 1));
}

#[tokio::test]
async fn a_record_stores_a_limited_number_of_names() {
    let upstream = Upstream::start();
    let (gateway, _home) = Gateway::start(&Config::to(upstream.address)).await;
    let request =
        (0..40).fold(post("k"), |it, number| it.header(&format!("X-{number}-User"), "ann"));
    gateway.ask(&request).await;

    assert!(gateway.ask(&request).await.is_replay());
    let compared = &gateway.look_up("k").await["request"]["compared_headers"];
    assert_eq!(compared.as_array().unwrap().len(), 17);
}

#[tokio::test]
async fn a_written_list_replaces_the_default_and_keyless_compares_no_more() {
    for rules in ["fingerprint: { headers: [Authorization] }", "keyless: { window: 1m }"] {
        let upstream = Upstream::start();
        let (gateway, _home) = Gateway::start(&Config::to(upstream.address).rules(rules)).await;
        gateway.ask(&pay("X-Auth-Token", "old")).await;
        assert!(gateway.ask(&pay("X-Auth-Token", "new")).await.is_replay(), "{rules}");
    }
}

/// A route with the `issuer` as its verifier.
fn verified(issuer: &Issuer, upstream: &Upstream, scope: &str) -> Config {
    Config { rules: format!("verifier: shops, scope: [{scope}]"), ..issuer.config(upstream) }
}

#[tokio::test]
async fn a_verifier_keeps_users_apart_also_if_the_scope_has_no_claim_of_theirs() {
    for scope in ["X-Api-Key", "'claim:iss', X-Api-Key"] {
        let (issuer, upstream) = (Issuer::start(), Upstream::start());
        let (gateway, _home) = Gateway::start(&verified(&issuer, &upstream, scope)).await;
        let [ann, bob] = ["ann", "bob"].map(|user| issuer.pay("first", json!({ "sub": user })));
        assert_eq!(gateway.ask(&ann).await.status, 201);

        assert_eq!(gateway.ask(&bob).await.code(), "key-reused", "{scope}");

        assert!(gateway.ask(&ann).await.is_replay());
        assert_eq!(upstream.count(), 1);
    }
}

/// The API would otherwise pay again for a late retry, whose key the ledger has forgotten.
#[tokio::test]
async fn no_receipt_depends_on_those_headers_or_on_a_verified_token() {
    let (issuer, upstream) = (Issuer::start(), Upstream::start());
    let of_user = |user: &str| issuer.pay("first", json!({ "sub": user }));
    let with_token = |token| pay("Authorization", "Bearer 1").header("X-Auth-Token", token);
    for (config, requests) in [
        (Config::to(upstream.address), [with_token("old"), with_token("new")]),
        (verified(&issuer, &upstream, "X-Api-Key"), [of_user("old"), of_user("new")]),
    ] {
        let mut receipts = Vec::new();
        for request in requests {
            let (gateway, _home) = Gateway::start(&config.clone().rules("receipts: true")).await;
            assert_eq!(gateway.ask(&request).await.status, 201);
            receipts.push(receipt_of_last(&upstream));
        }
        assert_eq!(receipts[0], receipts[1]);
    }
}
