//! What the console shows besides keys: the gateway, its samples, and what happened to a key.

use std::sync::Arc;

use oncegate_core::{
    domain::{Cause, KeyId, ProbeResult},
    telemetry::{Happened, KeyEvent},
};
use oncegate_ledger::Takeover;
use serde_json::{Value, json};

use super::support::{Harness, id};

/// The names of the events, and how often each happened.
async fn events(harness: &Harness, key: u8) -> Vec<(String, u64)> {
    let shown = harness.get(&format!("/api/v1/keys/{}/events", id(key))).await;
    assert_eq!(shown.status, 200, "{shown:?}");
    let name = |event: &Value| {
        (event["event"].as_str().unwrap().to_owned(), event["times"].as_u64().unwrap())
    };
    shown.body["events"].as_array().unwrap().iter().map(name).collect()
}

fn once(names: &[&str]) -> Vec<(String, u64)> {
    names.iter().map(|name| ((*name).to_owned(), 1)).collect()
}

#[tokio::test]
async fn the_status_names_the_routes_and_counts_the_unknown_keys() {
    let harness = Harness::new(None);
    harness.left_unknown(1).await;

    let status = harness.get("/api/v1/status").await.body;

    assert_eq!((&status["ready"], &status["trouble"]), (&json!(true), &Value::Null));
    assert_eq!((&status["gateway"], &status["unknown_keys"]), (&json!("gateway-1"), &json!(1)));
    let route = json!({ "name": "charges", "protected": true, "scope": ["x-api-key"], "probe": false, "blind_attempts": 1 });
    assert_eq!(status["routes"], json!([route]));
}

#[tokio::test]
async fn samples_and_upstreams_are_empty_at_first() {
    let harness = Harness::new(None);
    harness.metrics.sample();
    let samples = harness.get("/api/v1/samples").await.body;
    assert_eq!(samples, json!({ "interval_seconds": 5, "samples": [] }));
    harness.metrics.sample();
    let samples = harness.get("/api/v1/samples").await.body;
    assert_eq!(samples["samples"][0]["requests"], json!({}));
    assert_eq!(samples["samples"][0]["upstream"], Value::Null);

    let upstreams = harness.get("/api/v1/upstreams").await.body;
    let idle = json!({ "name": "payments", "in_flight": 0, "failed": 0, "latency": null, "endpoints": [] });
    assert_eq!(upstreams, json!({ "upstreams": [idle] }));
}

/// As after a restart, or on another gateway.
#[tokio::test]
async fn without_a_memory_the_record_of_a_key_tells_its_story() {
    let harness = Harness::new(None);
    let token = harness.left_unknown(101).await;
    let _hold = harness.executing(102, Takeover::Never).await;

    assert_eq!(events(&harness, 101).await, once(&["begun", "unknown"]));
    assert_eq!(events(&harness, 102).await, once(&["begun"]));
    assert_eq!(events(&harness, 103).await, []);

    let decision =
        json!({ "reason": "seen", "actor": "ann", "fencing_token": token, "status": 201 });
    let resolve = format!("/api/v1/keys/{}/resolve", id(101));
    assert_eq!(harness.post(&resolve, &decision).await.status, 200);
    let shown = harness.get(&format!("/api/v1/keys/{}/events", id(101))).await.body;
    let [resolved] = &shown["events"].as_array().unwrap()[..] else { panic!("{shown}") };
    assert_eq!(
        (&resolved["event"], &resolved["detail"]),
        (&json!("resolved"), &json!("status 201"))
    );
    assert_eq!((&resolved["actor"], &resolved["reason"]), (&json!("ann"), &json!("seen")));
}

#[tokio::test]
async fn remembered_events_are_not_told_twice_and_never_contradict_the_record() {
    let harness = Harness::new(None);
    let hold = harness.executing(104, Takeover::Never).await;
    let key = KeyId::from_bytes([104; 32]);
    let remember = |what: Happened| {
        let event = KeyEvent {
            attempt: Some(hold.attempt()),
            token: Some(hold.token()),
            request_id: Some(Arc::from("request-1")),
            ..KeyEvent::now(what)
        };
        event.remember(&key);
    };
    remember(Happened::Begun);
    remember(Happened::Sent);
    remember(Happened::Waited);
    remember(Happened::Waited);
    remember(Happened::Unknown(Cause::TimedOut));
    remember(Happened::Asked(ProbeResult::Failed.into()));
    let token = hold.token();
    hold.abandon(Cause::TimedOut).await.unwrap();
    let mut expected = once(&["begun", "sent", "waited", "unknown", "asked"]);
    expected[2].1 = 2;
    assert_eq!(events(&harness, 104).await, expected);

    let released = json!({ "reason": "it did not run", "fencing_token": token.get() });
    harness.post(&format!("/api/v1/keys/{}/release", id(104)), &released).await;
    expected.push(("released".to_owned(), 1));
    assert_eq!(events(&harness, 104).await, expected);
}

#[tokio::test]
async fn keys_in_flight_are_listed_without_those_that_have_ended() {
    let harness = Harness::new(None);
    harness.left_unknown(1).await;
    let _holds =
        [harness.executing(2, Takeover::Never).await, harness.executing(3, Takeover::Never).await];
    let shown = harness.get("/api/v1/keys/in-flight").await.body;
    assert_eq!(shown["count"], 3);
    let ids: Vec<&Value> = shown["keys"].as_array().unwrap().iter().map(|key| &key["id"]).collect();
    assert_eq!(ids, [&json!(id(3)), &json!(id(2))]);
}

#[tokio::test]
async fn only_an_unknown_key_of_a_route_with_a_probe_can_be_asked_about() {
    let harness = Harness::new(None);
    harness.left_unknown(1).await;
    let _hold = harness.executing(2, Takeover::Never).await;
    for (key, status, code) in
        [(1, 409, "cannot-ask"), (2, 409, "key-in-progress"), (3, 404, "key-absent")]
    {
        let answer = harness.post(&format!("/api/v1/keys/{}/ask", id(key)), &json!({})).await;
        assert_eq!((answer.status, answer.code()), (status, code));
    }
}
