//! The rules for JWTs, with tokens that `jose` signs.

use base64::{Engine, prelude::BASE64_URL_SAFE_NO_PAD as BASE64};
use oncegate_testing::{
    Client, Curl, Gateway, Step, Upstream, certificates::Authority, json_answer, post, unix_time,
};
use rustls::pki_types::{CertificateDer, pem::PemObject};
use serde_json::json;
use sha2::{Digest, Sha256};

use super::{Issuer, pay};

#[tokio::test]
#[ignore = "needs Node.js: run tests/run.sh"]
async fn tokens_of_every_algorithm_and_form_are_the_same_caller() {
    let (mut issuer, api, mut tokens) = (Issuer::start(), Upstream::start(), Vec::new());
    for alg in ["RS384", "RS512", "PS256", "PS384", "PS512"] {
        tokens.push(issuer.sign(json!({ "alg": alg, "kid": alg }), json!({})).await);
        issuer.keys.last_mut().unwrap()["alg"] = alg.into();
    }
    for alg in ["RS256", "ES256", "ES384", "ES512", "EdDSA"] {
        tokens.push(issuer.sign(json!({ "alg": alg, "kid": alg }), json!({})).await);
    }
    for typ in ["JWT", "at+jwt", "Application/AT+JWT"] {
        tokens.push(issuer.sign(json!({ "typ": typ }), json!({})).await);
    }
    tokens.push(issuer.sign(json!({ "kid": null }), json!({ "aud": ["x", "payments"] })).await);
    issuer.publish();
    let (gateway, _home) = Gateway::start(&issuer.config(&api, "")).await;
    let other_signature = |token: &str| {
        let (message, signature) = token.rsplit_once('.').unwrap();
        let mut signature = BASE64.decode(signature).unwrap();
        signature[9] ^= 1;
        format!("{message}.{}", BASE64.encode(signature))
    };
    for token in tokens {
        assert_eq!(gateway.ask(&pay(&token)).await.status, 201, "{token}");
        assert_eq!(gateway.ask(&pay(&other_signature(&token))).await.status, 401, "{token}");
    }
    // The forged token without a `kid` could have a new key, so it causes the second read.
    assert_eq!((api.count(), issuer.jwks.count()), (1, 2));
}

#[tokio::test]
#[ignore = "needs Node.js: run tests/run.sh"]
async fn a_token_that_breaks_a_rule_gets_no_replay_and_no_token_is_logged() {
    let (mut issuer, api) = (Issuer::start(), Upstream::start());
    let good = issuer.sign(json!({}), json!({})).await;
    issuer.sign(json!({ "alg": "ES256", "kid": "ec" }), json!({})).await;
    issuer.publish();
    let config = issuer.config(&api, "").top("log: { level: debug }");
    let (gateway, _home) = Gateway::start(&config).await;
    assert_eq!(gateway.ask(&pay(&good)).await.status, 201);

    let mut requests = vec![
        (post("k"), "no token"),
        (post("k").header("Authorization", format!("DPoP {good}")), "no token"),
        (pay(&good).header("Authorization", "Bearer other"), "several"),
        (pay("a.b.c"), "no signed JWT"),
    ];
    let elsewhere = format!("http://{}/", api.address);
    for (header, reason) in [
        (json!({ "alg": "none" }), "algorithm"),
        (json!({ "alg": "HS256" }), "algorithm"),
        (json!({ "alg": "PS256" }), "signature"),
        (json!({ "alg": "ES256", "kid": "ec", "jku": elsewhere, "x5u": elsewhere }), "signature"),
        (json!({ "kid": "own", "jwk": issuer.keys[0] }), "publish"),
        (json!({ "crit": ["extension"], "extension": 1 }), "crit"),
        (json!({ "typ": "logout+jwt" }), "typ"),
    ] {
        requests.push((pay(&issuer.sign(header, json!({})).await), reason));
    }
    for (claims, reason) in [
        (json!({ "iss": null }), "no issuer"),
        (json!({ "iss": "https://id.test/" }), "another issuer"),
        (json!({ "iss": ["https://id.test"] }), "another issuer"),
        (json!({ "aud": null }), "audience"),
        (json!({ "aud": ["reports"] }), "audience"),
        (json!({ "exp": null }), "no exp"),
        (json!({ "exp": unix_time() - 61 }), "expired"),
        (json!({ "nbf": unix_time() + 600 }), "not valid yet"),
        (json!({ "nbf": "soon" }), "no number"),
        (json!({ "cnf": { "jkt": "AAAA" } }), "other than a certificate"),
        (json!({ "cnf": { "x5t#S256": "AAAA" } }), "didn't present"),
    ] {
        requests.push((pay(&issuer.sign(json!({}), claims).await), reason));
    }
    for (request, reason) in requests {
        let refused = gateway.ask(&request).await;
        assert_eq!((refused.status, &*refused.code()), (401, "credentials-invalid"), "{reason}");
        assert!(refused.json()["detail"].as_str().unwrap().contains(reason), "{reason}");
        assert!(refused.header("www-authenticate").unwrap().starts_with("Bearer"));
    }
    for (claims, code) in [
        (json!({ "scope": "read" }), "caller-forbidden"),
        (json!({ "sub": null }), "scope-missing"),
    ] {
        assert_eq!(gateway.ask(&pay(&issuer.sign(json!({}), claims).await)).await.code(), code);
    }
    assert_eq!(api.count(), 1);
    let log = gateway.log_text();
    assert!(!log.contains("eyJ") && !log.contains("corner-shop"), "{log}");
}

#[tokio::test]
#[ignore = "needs Node.js: run tests/run.sh"]
async fn a_thousand_unknown_keys_cause_one_read() {
    let (mut issuer, api) = (Issuer::start(), Upstream::start());
    let good = issuer.sign(json!({}), json!({})).await;
    issuer.publish();
    let (gateway, _home) = Gateway::start(&issuer.config(&api, "")).await;
    assert_eq!(gateway.ask(&pay(&good)).await.status, 201);
    let (mut client, start) = (Client::connect(gateway.address).await, tokio::time::Instant::now());
    let mut statuses = Vec::new();
    for number in 0..1000 {
        let header = json!({ "alg": "RS256", "kid": number.to_string() }).to_string();
        let token = format!("{}.{}", BASE64.encode(header), good.split_once('.').unwrap().1);
        client.send(&pay(&token)).await;
        statuses.push(client.answer().await.status);
    }
    let reads = issuer.jwks.count() - 1;
    // A busy machine can take so long that another read is due.
    assert!((1..=1 + start.elapsed().as_secs() / 10).contains(&(reads as u64)), "{reads}");
    statuses.retain(|status| *status != 503);
    assert_eq!(statuses, vec![401; reads]);
    assert!(gateway.ask(&pay(&good)).await.is_replay());
    assert_eq!(api.count(), 1);
}

#[tokio::test]
#[ignore = "needs Node.js: run tests/run.sh"]
async fn the_gateway_is_ready_before_its_keys_and_a_request_waits_for_them() {
    let (mut issuer, api) = (Issuer::start(), Upstream::start());
    let token = issuer.sign(json!({}), json!({})).await;
    let set = json!({ "keys": issuer.keys });
    issuer.jwks.now(move |_| [vec![Step::Wait], json_answer(&set)].concat());
    let (gateway, _home) = Gateway::start(&issuer.config(&api, "header: X-Token")).await;
    gateway.ready().await;
    let mut client = gateway.send(&post("k").header("X-Token", &token)).await;
    assert_eq!(gateway.ask(&pay(&token)).await.status, 401);
    issuer.jwks.go();
    assert_eq!((client.answer().await.status, api.count()), (201, 1));
}

#[tokio::test]
#[ignore = "needs Node.js: run tests/run.sh"]
async fn a_bound_token_needs_its_certificate_also_after_it_was_seen() {
    let (mut issuer, api, ca) = (Issuer::start(), Upstream::start(), Authority::new());
    let [own, holder, other] = ["own", "holder", "other"].map(|it| ca.sign(it, "IP:127.0.0.1"));
    let digest = Sha256::digest(CertificateDer::from_pem_file(&holder.certificate).unwrap());
    let claims = json!({ "cnf": { "x5t#S256": BASE64.encode(digest) } });
    let token = issuer.sign(json!({}), claims).await;
    issuer.publish();
    let tls = json!({
        "certificate": own.certificate, "private_key": own.private_key,
        "client_ca": ca.certificate(),
    });
    let config = issuer.config(&api, "").listen(&format!("tls: {tls}"));
    let (gateway, _home) = Gateway::start(&config).await;
    let curl = Curl::new(gateway.address).trust(&ca).with(&["--oauth2-bearer", &token]);
    assert_eq!(curl.clone().identity(&holder).pay("k").await.status, 201);
    assert_eq!(curl.identity(&other).pay("k").await.status, 401);
    assert_eq!(api.count(), 1);
}

#[tokio::test]
#[ignore = "needs Node.js: run tests/run.sh"]
async fn the_api_gets_no_second_token_in_another_spelling_of_the_header() {
    let (mut issuer, api) = (Issuer::start(), Upstream::start());
    let token = issuer.sign(json!({}), json!({})).await;
    issuer.publish();
    let (gateway, _home) = Gateway::start(&issuer.config(&api, "header: X-Signed")).await;
    let request = post("k").header("X-Signed", &token).header("X_Signed", "other");
    assert_eq!(gateway.ask(&request).await.status, 201);
    let sent = api.last();
    assert_eq!((sent.header("x-signed"), sent.header("x_signed")), (Some(&*token), None));
}
