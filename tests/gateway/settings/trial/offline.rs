//! `try` needs nothing from the place where the gateway runs, and reaches nothing there.

use std::{fs, io::ErrorKind, net::TcpListener};

use aws_lc_rs::signature::{Ed25519KeyPair, KeyPair};
use base64::{Engine, prelude::BASE64_URL_SAFE_NO_PAD as BASE64};
use oncegate_testing::{Config, Home, Request, post};
use serde_json::json;

use super::{SECRET, event, file, for_webhook, hmac, try_in, try_with};

/// A request with a token that has expired long ago.
fn with_token(algorithm: &str, subject: &str, expiry: u32) -> Request {
    signed_by(hmac, algorithm, subject, expiry)
}

fn signed_by(
    sign: impl Fn(&str) -> Vec<u8>,
    algorithm: &str,
    subject: &str,
    expiry: u32,
) -> Request {
    let claims = json!({ "iss": "https://id.test", "aud": "api", "sub": subject, "exp": expiry });
    let message =
        [json!({ "alg": algorithm }), claims].map(|it| BASE64.encode(it.to_string())).join(".");
    post("k").header("Authorization", format!("Bearer {message}.{}", BASE64.encode(sign(&message))))
}

#[tokio::test]
async fn try_connects_to_nothing_opens_no_port_and_creates_no_file() {
    let listeners = [(); 3].map(|()| TcpListener::bind("127.0.0.1:0").unwrap());
    // The first one is every server. The gateway could not open the ports of the others.
    let [server, public, admin] = listeners.each_ref().map(|it| it.local_addr().unwrap());
    let (home, port) = (Home::new(), server.port());
    let database = format!("url: 'postgres://oncegate@{server}/oncegate?sslmode=disable'");
    let jwt = "issuer: 'https://id.test', audience: api";
    for (ledger, verifier) in [
        (
            format!("embedded, embedded: {{ path: '{}' }}", home.ledger().display()),
            format!("jwt: {{ {jwt}, jwks: 'http://{server}/keys' }}"),
        ),
        (
            format!(
                "zookeeper, zookeeper: {{ servers: ['{server}'] }}, records: {{ postgres: {{ {database} }} }}"
            ),
            format!("jwt: {{ issuer: ['http://{server}', 'https://id.test'], audience: api }}"),
        ),
        (
            format!("postgres, postgres: {{ {database} }}"),
            format!("forward_auth: {{ url: 'http://{server}/' }}"),
        ),
        (
            format!("redis, redis: {{ url: 'redis://{server}' }}"),
            format!(
                "introspection: {{ url: 'http://{server}/', audience: api, client_id: a, client_secret: b }}"
            ),
        ),
    ] {
        let text = format!(
            "listen: {{ address: '{public}' }}
admin: {{ address: '{admin}' }}
ledger: {{ kind: {ledger} }}
tracing: {{ otlp_endpoint: 'http://{server}' }}
verifiers: {{ users: {{ {verifier} }} }}
upstreams:
  api:
    endpoints: ['http://{server}', 'http://localhost:{port}']
    health: {{ path: /, interval: 1ms }}
routes:
  - name: charges
    match: {{ path: /v1/charges }}
    upstream: api
    idempotency:
      verifier: users
      scope: ['claim:sub']
      probe:
        request: GET /v1/charges?key={{key}}
        key: /key
        caller: /account
        created: /created
        host: api.test
        answers: [{{ when: {{ /status: paid }}, status: 201 }}]
"
        );
        fs::write(home.file(), text).unwrap();
        let request =
            with_token("RS256", "shop", 1).without("Host").header("Host", server.to_string());
        let tried = try_in(&home, &[request], &["--json"]).await;
        tried.assert(0, "lost_response", 1, &["`probe`"]);
        assert!(tried.text.contains("A stand-in for verifier `users`"), "{}", tried.text);
    }
    for listener in listeners {
        listener.set_nonblocking(true).unwrap();
        assert_eq!(listener.accept().unwrap_err().kind(), ErrorKind::WouldBlock);
    }
    assert_eq!(fs::read_dir(home.path()).unwrap().count(), 2, "the configuration and the request");
}

#[tokio::test]
async fn an_old_signature_counts_but_a_wrong_or_missing_secret_does_not() {
    let old = [event("evt_1", 1_000), event("evt_1", 90_000)];
    try_with(&for_webhook(SECRET), &old).await.assert(0, "again", 1, &[]);
    let wrong = try_with(&for_webhook("whsec_other"), &old).await;
    wrong.assert(1, "retry", 0, &["no signature fits", "`secrets`"]);
    let missing = try_with(&for_webhook("${ONCEGATE_TEST_UNSET}"), &old).await;
    assert!(
        missing.code == 2 && missing.text.contains("`verifiers.events.webhook.secrets`"),
        "{}",
        missing.text
    );
}

#[tokio::test]
async fn an_expired_token_counts_with_its_own_claims_and_signature() {
    let config = |secret: &str| {
        let jwt = format!("issuer: 'https://id.test', audience: api, secrets: ['{secret}']");
        file("scope: ['claim:sub'], verifier: users")
            .top(&format!("verifiers: {{ users: {{ jwt: {{ {jwt} }} }} }}"))
    };
    let pair = |subject| [with_token("HS256", "shop", 1), with_token("HS256", subject, 2)];
    try_with(&config(SECRET), &pair("shop")).await.assert(0, "again", 1, &[]);
    try_with(&config(SECRET), &pair("other")).await.assert(1, "again", 2, &["claim:sub"]);
    try_with(&config(&"x".repeat(32)), &pair("shop")).await.assert(1, "retry", 0, &["signature"]);
}

#[tokio::test]
async fn a_token_needs_a_signature_by_a_key_in_the_file_of_jwks() {
    let (home, pairs) = (Home::new(), [(); 2].map(|()| Ed25519KeyPair::generate().unwrap()));
    let key = json!({ "kty": "OKP", "crv": "Ed25519", "x": BASE64.encode(pairs[0].public_key()) });
    home.save("jwks", json!({ "keys": [key] }).to_string());
    let jwt =
        format!("issuer: 'https://id.test', audience: api, jwks: '{}/jwks'", home.path().display());
    let config = file("scope: ['claim:sub'], verifier: users")
        .top(&format!("verifiers: {{ users: {{ jwt: {{ {jwt} }} }} }}"));
    for (pair, (code, runs)) in pairs.iter().zip([(0, 1), (1, 0)]) {
        let request =
            signed_by(|it| pair.sign(it.as_bytes()).as_ref().to_vec(), "EdDSA", "shop", 1);
        try_with(&config, &[request]).await.assert(code, "retry", runs, &[]);
    }
}

#[tokio::test]
async fn the_verdict_says_what_only_a_remote_verifier_knows() {
    let config = |kind: &str| {
        file("scope: ['claim:sub'], verifier: users")
            .top(&format!("verifiers: {{ users: {{ {kind} }} }}"))
    };
    let pair = [1, 2].map(|expiry| with_token("RS256", "shop", expiry));
    let tried = try_with(&config("forward_auth: { url: 'http://id.invalid' }"), &pair).await;
    tried.assert(0, "again", 1, &["can't know"]);
    assert!(tried.text.contains("depends on the real verifier"), "{}", tried.text);
    let jwt = "jwt: { issuer: 'https://id.test', audience: api, jwks: '${ONCEGATE_TEST_UNSET}' }";
    let tried = try_with(&config(jwt), &pair).await;
    assert!(tried.code == 0 && tried.text.contains("but not its signature"), "{}", tried.text);
    assert!(tried.text.contains("`ledger-memory`"), "{}", tried.text);
}

#[tokio::test]
async fn a_production_file_needs_none_of_its_passwords_and_certificates() {
    let home = Home::new();
    let tls = "tls: { certificate: /nowhere/a, private_key: /nowhere/b, client_ca: /nowhere/c }";
    let config: Config = file("scope: ['certificate:uri', X-User], on_session_loss: settle")
        .listen(&format!("{tls}, trusted_proxies: [10.0.0.0/8], proxy_headers: [X-User]"))
        .admin("token: '${file:token}'")
        .upstream("tls: { ca: /nowhere/d }")
        .top("key_secret: ${ONCEGATE_TEST_UNSET}\nanswer_secrets: ['${file:answers}']")
        .top("verifiers: { events: { webhook: { sender: stripe, secrets: ['${file:events}'] } } }");
    home.write(&config);
    home.change(
        "embedded, embedded: { durability: memory }",
        "redis, redis: { url: '${ONCEGATE_TEST_UNSET}' }",
    );
    let tried = try_in(&home, &[post("k").header("X-User", "7")], &["--json"]).await;
    tried.assert(0, "retry", 1, &[]);
    for said in [
        "`listen.tls`, `admin`, `ledger`, `key_secret`",
        "same client certificate",
        "trusted_proxies",
    ] {
        assert!(tried.text.contains(said), "{said}: {}", tried.text);
    }
}
