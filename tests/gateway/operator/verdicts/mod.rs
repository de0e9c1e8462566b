//! What the gateway and the commands say about a key is what really happens.

mod held_releases;
mod retries;
mod searches;
mod unreadable;

use oncegate_testing::{Answer, Gateway, Request, ask};
use serde_json::Value;

async fn post_api(gateway: &Gateway, target: &str, body: &Value) -> Answer {
    let request = Request::new("POST", &format!("/api/v1/{target}")).without("Host");
    let request = request.header("Host", "localhost").header("Content-Type", "application/json");
    ask(gateway.admin, &request.body(body.to_string())).await
}
