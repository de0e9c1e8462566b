//! Helpers for tests with a store: its servers, its gateways, and the network between them.

mod plan;
mod relay;
mod store;

use std::time::Duration;

use oncegate_testing::{
    Answer, Gateway, Received, Script, Step, Upstream, answer, ask, get, post, soon,
};
use serde_json::Value;

pub(crate) use oncegate_testing::Full;

pub(crate) use self::{
    plan::{Plan, Running},
    relay::{Fate, Relay},
    store::{DATABASE, Kind, Store},
};

/// How long a client waits before its retry.
pub(crate) const RETRY_AFTER: Duration = Duration::from_millis(100);

/// An upstream whose answer differs with each execution. It holds the answers to keys that begin with
/// `held` until [`Upstream::go`], and never answers those that begin with `hung`.
pub(crate) fn upstream() -> Upstream {
    Upstream::scripted(receipt)
}

pub(crate) fn receipt(received: &Received) -> Script {
    let receipt = answer("201 Created", "", uuid::Uuid::new_v4().to_string());
    match received.key() {
        key if key.starts_with("held") => [vec![Step::Wait], receipt].concat(),
        key if key.starts_with("hung") => vec![Step::UntilAborted],
        _ => receipt,
    }
}

/// Retries like a client, until the answer is neither 503 nor `in-progress`.
pub(crate) async fn settle(gateway: &Gateway, key: &str) -> Answer {
    let settled = async {
        loop {
            let answer = gateway.ask(&post(key)).await;
            if answer.status != 503 && (answer.status != 409 || answer.code() != "in-progress") {
                return answer;
            }
            tokio::time::sleep(RETRY_AFTER).await;
        }
    };
    soon(&format!("a final answer for {key}"), settled).await
}

/// Retries a payment until it succeeds. Returns the body.
pub(crate) async fn pay(gateway: &Gateway, key: &str) -> Vec<u8> {
    let answer = settle(gateway, key).await;
    assert_eq!(answer.status, 201, "{key}: {answer:?}");
    answer.body
}

/// Checks that the gateway answered with an error of its own.
#[track_caller]
pub(crate) fn is_error(answer: &Answer, status: u16, code: &str) {
    let body = String::from_utf8_lossy(&answer.body);
    assert!(answer.status == status && answer.code() == code, "not {code}: {body}");
}

/// Reads a document of the admin API.
pub(crate) async fn api(gateway: &Gateway, path: &str) -> Value {
    let request = get(&format!("/api/v1/{path}")).without("Host").header("Host", "localhost");
    let answer = ask(gateway.admin, &request).await;
    assert_eq!(answer.status, 200, "{path}: {}", String::from_utf8_lossy(&answer.body));
    answer.json()
}

/// The fencing token that a request had at the upstream.
pub(crate) fn token(received: &Received) -> u64 {
    received.header("idempotency-fencing-token").unwrap().trim_matches('"').parse().unwrap()
}
