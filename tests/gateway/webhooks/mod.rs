//! Routes that receive events.

mod deliveries;
mod senders;

use base64::{Engine, prelude::BASE64_STANDARD};
use hmac::{Hmac, KeyInit, Mac};
use oncegate_testing::{Config, Gateway, Home, NodeScript, Request, Upstream, post};
use serde_json::json;
use sha2::Sha256;

pub(crate) const SECRET: &str = "whsec_dGhlIHNlY3JldCBvZiB0ZXN0cw==";

#[derive(Clone, Copy)]
pub(crate) struct Event<'a> {
    pub(crate) sender: &'a str,
    pub(crate) secret: &'a str,
    pub(crate) id: &'a str,
    pub(crate) note: &'a str,
    pub(crate) age_seconds: i32,
}

pub(crate) const STRIPE: Event<'_> =
    Event { sender: "stripe", secret: SECRET, id: "evt_1", note: "café", age_seconds: 0 };

pub(crate) struct Signer(NodeScript);

impl Signer {
    pub(crate) fn start() -> Self {
        Self(NodeScript::start("webhooks.mjs"))
    }

    pub(crate) async fn sign(&mut self, event @ Event { id, note, .. }: Event<'_>) -> Request {
        let body = format!("{:#}", json!({ "id": id, "data": { "id": "ch_1", "note": note } }));
        self.sign_body(event, &body).await
    }

    pub(crate) async fn sign_body(&mut self, event: Event<'_>, body: &str) -> Request {
        let Event { sender, secret, id, age_seconds, .. } = event;
        let call = json!({ "sender": sender, "secret": secret, "id": id, "body": body, "age": age_seconds });
        let headers = self.0.call(call).await;
        let lines = headers.as_object().unwrap().iter();
        lines
            .fold(unsigned().body(body), |it, (name, line)| it.header(name, line.as_str().unwrap()))
    }
}

pub(crate) fn unsigned() -> Request {
    post("").without("Idempotency-Key").without("X-Api-Key")
}

pub(crate) fn config(handler: &Upstream, sender: &str, rules: &str) -> Config {
    let more =
        if sender == "hmac" { "signature: { header: X-Signature, prefix: 'v1:' }" } else { "" };
    let webhook = format!("sender: {sender}, secrets: ['{SECRET}'], {more}");
    Config { rules: format!("verifier: events, {rules}"), ..Config::to(handler.address) }
        .top(&format!("verifiers: {{ events: {{ webhook: {{ {webhook} }} }} }}"))
}

pub(crate) async fn start(sender: &str, rules: &str) -> (Upstream, Gateway, Home) {
    let handler = Upstream::start();
    let (gateway, home) = Gateway::start(&config(&handler, sender, rules)).await;
    (handler, gateway, home)
}

/// Signs without a sender's library, so that plain `cargo test` can use it.
pub(crate) fn standard_event() -> Request {
    standard_event_named("evt_1")
}

pub(crate) fn standard_event_named(id: &str) -> Request {
    let (now, body) = (oncegate_core::domain::Clock::system().wall().as_millis() / 1000, "{}");
    let secret = BASE64_STANDARD.decode(SECRET.strip_prefix("whsec_").unwrap()).unwrap();
    let mac = Hmac::<Sha256>::new_from_slice(&secret).unwrap();
    let signature = mac.chain_update(format!("{id}.{now}.{body}")).finalize().into_bytes();
    unsigned()
        .header("Webhook-Id", id)
        .header("Webhook-Timestamp", now.to_string())
        .header("Webhook-Signature", format!("v1,{}", BASE64_STANDARD.encode(signature)))
        .body(body)
}
