//! Who a caller is, and that nobody gets the response of another one.

mod authorization;
mod client_certificates;
mod connections;
mod either;
mod possible_duplicates;
mod refused_credentials;
mod repeated_lines;
mod shared_api_key;
mod verified_callers;
mod verifier_calls;

use aws_lc_rs::signature::{Ed25519KeyPair, KeyPair};
use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD as BASE64};
use oncegate_testing::{Config, Request, Step, Upstream, answer, json_answer, post, unix_time};
use serde_json::{Value, json};

/// Accepts credentials like `alice-1`, and names the account before the dash.
pub(crate) fn accounts() -> Upstream {
    Upstream::scripted(|received| {
        let credentials = received.header("x-api-key").unwrap_or_default();
        match (credentials, credentials.split_once('-')) {
            (_, Some((account, _))) => answer("200 OK", &format!("X-Account: {account}\r\n"), ""),
            ("nameless", _) => answer("200 OK", "", ""),
            ("banned", _) => answer("403 Forbidden", "", ""),
            ("broken", _) => answer("500 Internal Server Error", "", ""),
            _ => answer("401 Unauthorized", "", ""),
        }
    })
}

fn verified(api: &Upstream, scope: &str, verifier: &str) -> Config {
    let rules = format!("verifier: shops, scope: [{scope}]");
    Config { rules, ..Config::to(api.address) }
        .top(&format!("verifiers: {{ shops: {{ timeout: 1m, {verifier} }} }}"))
}

pub(crate) fn by_account(api: &Upstream, accounts: &Upstream) -> Config {
    let verifier = format!("forward_auth: {{ url: 'http://{}/' }}", accounts.address);
    verified(api, "'claim:X-Account'", &verifier)
}

pub(crate) struct Issuer {
    key: Ed25519KeyPair,
    pub(crate) server: Upstream,
}

impl Issuer {
    pub(crate) fn start() -> Self {
        let issuer = Self { key: Ed25519KeyPair::generate().unwrap(), server: Upstream::start() };
        issuer.publish_after(&[]);
        issuer
    }

    /// Responds to each later read with its key, after these `steps`.
    pub(crate) fn publish_after(&self, steps: &[Step]) {
        let point = BASE64.encode(self.key.public_key());
        let set = json!({ "keys": [{ "kty": "OKP", "crv": "Ed25519", "kid": "1", "x": point }] });
        let script = [steps, &json_answer(&set)].concat();
        self.server.now(move |_| script.clone());
    }

    pub(crate) fn config(&self, api: &Upstream) -> Config {
        let address = self.server.address;
        let jwt = format!("jwt: {{ issuer: first, audience: api, jwks: 'http://{address}/' }}");
        verified(api, "'claim:sub', 'optional:claim:org'", &jwt)
    }

    pub(crate) fn pay(&self, issuer: &str, claims: Value) -> Request {
        post("k").header("Authorization", format!("Bearer {}", self.token(issuer, claims)))
    }

    pub(crate) fn token(&self, issuer: &str, mut claims: Value) -> String {
        claims["iss"] = issuer.into();
        claims["aud"] = "api".into();
        claims["exp"] = (unix_time() + 3600).into();
        let parts = [json!({ "alg": "EdDSA", "kid": "1" }), claims];
        let signed = parts.map(|part| BASE64.encode(part.to_string())).join(".");
        let signature = BASE64.encode(self.key.sign(signed.as_bytes()));
        format!("{signed}.{signature}")
    }
}
