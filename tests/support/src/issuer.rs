//! A real OAuth server, with the clients `shop`, `other` and `gate`.

use std::net::SocketAddr;

use serde_json::json;

use super::{Answer, NodeScript, ask, poll_interval, post, soon};

/// Its tokens have the audience `payments` and the scope `charges`.
pub struct Issuer {
    pub url: String,
    script: NodeScript,
}

/// An access token.
#[derive(Clone)]
pub struct Token(pub String);

// === impl Issuer ===

impl Issuer {
    pub async fn start() -> Self {
        let mut script = NodeScript::start("issuer.mjs");
        Self { url: script.call(json!({ "call": "url" })).await.as_str().unwrap().into(), script }
    }

    /// A new token, whose `format` is `jwt` or `opaque`.
    pub async fn token(&mut self, client: &str, format: &str) -> Token {
        let call = json!({ "call": "token", "client": client, "format": format });
        Token(self.script.call(call).await.as_str().unwrap().into())
    }

    pub async fn revoke(&mut self, client: &str, token: &Token) {
        self.script.call(json!({ "call": "revoke", "client": client, "token": token.0 })).await;
    }

    /// Signs with the key that it has published as the next one, and publishes another.
    pub async fn rotate(&mut self) {
        self.script.call(json!({ "call": "rotate" })).await;
    }

    pub async fn stop(&mut self) {
        self.script.call(json!({ "call": "stop" })).await;
    }
}

// === impl Token ===

impl Token {
    pub async fn try_to_pay(&self, gateway: SocketAddr, key: &str) -> Answer {
        ask(gateway, &post(key).header("Authorization", format!("Bearer {}", self.0))).await
    }

    /// Retries after a 503, as a client must.
    pub async fn pay(&self, gateway: SocketAddr, key: &str) -> Answer {
        let decided = async {
            loop {
                let answer = self.try_to_pay(gateway, key).await;
                if answer.status != 503 {
                    return answer;
                }
                poll_interval().await;
            }
        };
        soon("the verifier decides", decided).await
    }
}
