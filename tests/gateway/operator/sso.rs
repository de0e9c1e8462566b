//! Operators who sign in with a JWT that `jose` signs, directly and through nginx.

use oncegate_testing::{
    Balancer, Config, Gateway, Home, NodeScript, Request, Step, Upstream, ask, eventually, get,
    json_answer, post, unix_time,
};
use serde_json::{Value, json};

use super::{ask_as, decision, keys, left_unknown, start, who_is};

/// Adds the JWT of a session, as a proxy does after its login page.
const NGINX: &str = r"
daemon off; user root; error_log stderr; pid pid;
events {}
http {
    access_log off; client_body_temp_path body; proxy_temp_path proxy;
    server {
        listen 80;
        location /oncegate/ {
            if ($cookie_session != ann) { return 302 /login; }
            proxy_set_header X-Staff-Jwt TOKEN;
            proxy_pass http://ADMIN/;
        }
    }
}";

const SSO: &str =
    "sso: { verifier: staff, viewer: { groups: support }, decider: { groups: payments } }";

struct Issuer {
    jose: NodeScript,
    jwks: Upstream,
}

impl Issuer {
    /// It publishes no key before its first token.
    fn start() -> Self {
        let jwks = Upstream::always(vec![Step::Close]);
        Self { jose: NodeScript::start("tokens.mjs"), jwks }
    }

    /// Signs a valid token of `ann` after these changes.
    async fn sign(&mut self, changes: Value) -> String {
        let mut claims = json!({
            "iss": "https://id.test", "aud": "console", "exp": unix_time() + 3600,
            "sub": "Ann@example.com", "groups": ["support"],
        });
        claims.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());
        let call = json!({ "header": { "alg": "RS256", "kid": "rsa" }, "claims": claims });
        let signed = self.jose.call(call).await;
        let set = json!({ "keys": [signed["jwk"]] });
        self.jwks.now(move |_| json_answer(&set));
        signed["token"].as_str().unwrap().to_owned()
    }

    async fn gateway(&self, fields: &str) -> (Upstream, Gateway, Home) {
        start(|config| {
            Config { admin: format!("{}, {SSO}", config.admin), ..config }.top(&format!(
                "verifiers: {{ staff: {{ timeout: 50s, jwt: {{ issuer: 'https://id.test', \
                 audience: console, jwks: 'http://{}/', {fields} }} }} }}",
                self.jwks.address
            ))
        })
        .await
    }
}

#[tokio::test]
#[ignore = "needs Node.js: run tests/run.sh"]
async fn the_claims_of_a_valid_jwt_name_the_operator_and_choose_the_role() {
    let mut issuer = Issuer::start();
    let decider = issuer.sign(json!({ "groups": ["support", "payments"] })).await;
    let (upstream, gateway, home) = issuer.gateway("").await;
    let id = left_unknown(&gateway, "k").await;
    for (changes, expected) in [
        (json!({}), "sso:Ann@example.com viewer"),
        (json!({ "sub": 7, "groups": "payments" }), "sso:7 decider"),
        (json!({ "groups": ["sales"] }), "403 forbidden-role"),
        (json!({ "sub": "" }), "403 forbidden-role"),
        (json!({ "sub": "two\nlines" }), "403 forbidden-role"),
        (json!({ "sub": "a".repeat(257) }), "403 forbidden-role"),
        (json!({ "aud": "payments" }), "401 unauthorized"),
        (json!({ "iss": "https://other.test" }), "401 unauthorized"),
        (json!({ "exp": unix_time() - 3600 }), "401 unauthorized"),
    ] {
        assert_eq!(
            who_is(&gateway, &issuer.sign(changes.clone()).await).await,
            expected,
            "{changes}"
        );
    }
    let viewer = issuer.sign(json!({})).await;
    let (claims, signature) = (decider.rsplit_once('.').unwrap(), viewer.rsplit_once('.').unwrap());
    assert_eq!(
        who_is(&gateway, &format!("{}.{}", claims.0, signature.1)).await,
        "401 unauthorized"
    );

    let resolve = decision(&id, "resolve", &json!({ "reason": "it ran", "status": 201 }));
    let stranger = issuer.sign(json!({ "sub": "bob", "groups": [] })).await;
    assert_eq!(ask_as(&gateway, &stranger, resolve.clone()).await.status, 403);
    let audit = gateway.logged("operator acted").await;
    assert_eq!([&audit["operator"], &audit["result"]], ["sso:bob", "forbidden-role"]);
    assert_eq!(ask_as(&gateway, &decider, resolve).await.status, 200);
    let shown = keys(&gateway, &["show", &id], "").await.text;
    assert!(shown.contains("decided by     sso:Ann@example.com\n"), "{shown}");
    assert_eq!((gateway.ask(&post("k")).await.status, upstream.count()), (201, 1));

    home.change("groups: payments", "groups: treasury");
    gateway.reload().await;
    assert_eq!(who_is(&gateway, &decider).await, "sso:Ann@example.com viewer");
    assert!(!gateway.log_text().contains("eyJ"), "{}", gateway.log_text());
}

#[tokio::test]
#[ignore = "needs Node.js: run tests/run.sh"]
async fn tokens_work_while_the_issuer_fails() {
    let (failing, mut other) = (Issuer::start(), Issuer::start());
    let (_upstream, gateway, _home) = failing.gateway("").await;
    assert_eq!(who_is(&gateway, &other.sign(json!({})).await).await, "503 verifier-unavailable");
    assert_eq!(who_is(&gateway, "operator-token").await, "admin decider");
}

#[tokio::test]
#[ignore = "needs Node.js: run tests/run.sh"]
async fn behind_nginx_a_viewer_looks_and_a_foreign_page_can_use_no_cookie() {
    let mut issuer = Issuer::start();
    let viewer = issuer.sign(json!({})).await;
    let decider = issuer.sign(json!({ "groups": "payments" })).await;
    let (upstream, gateway, _home) = issuer.gateway("header: X-Staff-Jwt").await;
    let id = left_unknown(&gateway, "k").await;
    let others = [("TOKEN", viewer), ("ADMIN", gateway.admin.to_string())];
    let nginx = Balancer::start("nginx", &["-p", ".", "-c"], &others, |address| {
        (NGINX.into(), "listen 80;".into(), format!("listen {address};"))
    });
    let as_ann =
        async |request: Request| ask(nginx.address, &request.header("Cookie", "session=ann")).await;

    eventually("the console", async || as_ann(get("/oncegate/")).await.status == 200).await;
    let status = as_ann(get("/oncegate/api/v1/status")).await.json();
    assert_eq!([&status["operator"], &status["role"]], ["sso:Ann@example.com", "viewer"]);
    assert_eq!(
        as_ann(get(&format!("/oncegate/api/v1/keys/{id}"))).await.json()["state"],
        "unknown"
    );
    let release = decision(&id, "release", &json!({ "reason": "it did not run" }));
    let proxied = release.clone().to(&format!("/oncegate/api/v1/keys/{id}/release"));
    assert_eq!(as_ann(proxied).await.code(), "forbidden-role");
    assert_eq!(gateway.logged("operator acted").await["operator"], "sso:Ann@example.com");
    assert_eq!(gateway.ask_admin("/api/v1/status").await.status, 401);

    // What arrives when a foreign page sends a form or a preflight with the cookie of a decider.
    let foreign = release.header("X-Staff-Jwt", &decider).header("Origin", "https://other.test");
    let form = foreign.clone().without("Content-Type").header("Content-Type", "text/plain");
    assert_eq!(ask(gateway.admin, &form).await.status, 415);
    let preflight = ask(gateway.admin, &foreign.method("OPTIONS")).await;
    assert_eq!((preflight.status, preflight.header("access-control-allow-origin")), (405, None));
    assert_eq!(gateway.ask(&post("k")).await.code(), "outcome-unknown");
    assert_eq!(upstream.count(), 1);
}
