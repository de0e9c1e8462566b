//! How the probe and receipts settle a key whose response was lost.

mod probe;
mod probe_pause;
mod receipts;
mod receipts_verify;
mod release;
mod release_after;
mod resends;

use oncegate_testing::{Answer, Gateway, post, run};
use rustix::process::Signal;
use serde_json::Value;

/// Sends a payment whose answer gets lost.
pub(crate) async fn lose(gateway: &Gateway, key: &str) {
    assert_eq!(gateway.ask(&post(key)).await.code(), "upstream-interrupted");
}

pub(crate) async fn reload(gateway: &Gateway) {
    gateway.signal(Signal::HUP);
    gateway.logged("configuration reloaded").await;
}

pub(crate) async fn shown(gateway: &Gateway) -> Value {
    let admin = format!("http://{}", gateway.admin);
    let listed = run(&["keys", "list", "--json", "--admin", &admin]).await;
    serde_json::from_slice::<Value>(&listed.stdout).unwrap()["keys"][0].take()
}

/// It says that the client should come back for the answer.
pub(crate) fn assert_still_asking(answer: &Answer) {
    assert_eq!((answer.status, &*answer.code()), (409, "outcome-unknown"));
    assert_eq!(answer.json()["retry_same_key"], true);
    assert_eq!(answer.header("retry-after"), Some("5"));
    for hint in ["stripe-should-retry", "x-should-retry"] {
        assert_eq!(answer.header(hint), Some("true"), "{hint}");
    }
}
