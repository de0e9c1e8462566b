//! Callers with JWTs and OAuth tokens.

mod issuer_outage;
mod issuers;
mod jwt;
mod oauth;

use oncegate_testing::{Config, NodeScript, Request, Step, Upstream, json_answer, post, unix_time};
use serde_json::{Value, json};

pub(crate) struct Issuer {
    jose: NodeScript,
    jwks: Upstream,
    /// The public key of each token so far.
    pub(crate) keys: Vec<Value>,
}

/// `null` removes a member.
fn changed(mut object: Value, changes: &Value) -> Value {
    let members = object.as_object_mut().unwrap();
    members.extend(changes.as_object().unwrap().clone());
    members.retain(|_, value| !value.is_null());
    object
}

pub(crate) fn pay(token: &str) -> Request {
    post("k").header("Authorization", format!("Bearer {token}"))
}

impl Issuer {
    pub(crate) fn start() -> Self {
        let jose = NodeScript::start("tokens.mjs");
        Self { jose, jwks: Upstream::always(vec![Step::UntilAborted]), keys: Vec::new() }
    }

    /// Signs a valid token after these changes.
    pub(crate) async fn sign(&mut self, header: Value, claims: Value) -> String {
        self.sign_with(None, header, claims).await
    }

    pub(crate) async fn sign_with(
        &mut self,
        secret: Option<&str>,
        header: Value,
        claims: Value,
    ) -> String {
        let header = changed(json!({ "alg": "RS256", "kid": "rsa" }), &header);
        let usual = json!({
            "iss": "https://id.test", "aud": "payments", "exp": unix_time() + 3600,
            "sub": "corner-shop", "scope": "read charges",
        });
        let call = json!({ "header": header, "claims": changed(usual, &claims), "secret": secret });
        let signed = self.jose.call(call).await;
        self.keys.push(signed["jwk"].clone());
        signed["token"].as_str().unwrap().to_owned()
    }

    pub(crate) fn publish(&self) {
        let set = json!({ "keys": self.keys });
        self.jwks.now(move |_| json_answer(&set));
    }

    pub(crate) fn config(&self, api: &Upstream, fields: &str) -> Config {
        let rules = "verifier: shops, scope: ['claim:sub']".into();
        Config { rules, ..Config::to(api.address) }.top(&format!(
            "verifiers: {{ shops: {{ timeout: 50s, require: {{ scope: charges }}, jwt: {{ \
             issuer: 'https://id.test', audience: payments, jwks: 'http://{}/', {fields} }} }} }}",
            self.jwks.address
        ))
    }
}
