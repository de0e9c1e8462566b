//! The search by key or reference. All keys of the harness are named `order-1`.

use std::{
    future::ready,
    sync::{
        Arc,
        atomic::{AtomicU32, Ordering},
    },
    time::Duration,
};

use axum::{Router, response::Response};
use http::Method;
use http_body_util::BodyExt;
use oncegate_core::domain::{FencingToken, KeyId, Probed, Record, StoredResponse};
use oncegate_ledger::{BoxFuture, DecideError, LedgerError, LedgerStatus, Operator, Takeover};
use serde_json::{Value, json};
use tower::ServiceExt;

use super::{
    super::OPEN_API,
    support::{Harness, id, local},
};

const FIND: &str = "/api/v1/keys/find";

/// The search runs only once the test yields.
async fn start(router: &Router, text: &str) -> Response {
    let request = local(Method::POST, FIND).header("content-type", "application/json");
    let request = request.body(json!({ "text": text }).to_string()).unwrap();
    router.clone().oneshot(request).await.unwrap()
}

/// Returns the ids of the matches, and the end. Checks each line against the API's description.
async fn finish(response: Response) -> (Vec<String>, Value) {
    assert_eq!(response.headers()["content-type"], "application/x-ndjson");
    let mut schema: Value = serde_json::from_str(OPEN_API).unwrap();
    schema["$ref"] = "#/components/schemas/FindLine".into();
    let validator = jsonschema::validator_for(&schema).unwrap();
    let body = response.into_body().collect().await.unwrap().to_bytes();
    let lines = str::from_utf8(&body).unwrap().lines();
    let lines: Vec<Value> = lines.map(|line| serde_json::from_str(line).unwrap()).collect();
    assert!(lines.iter().all(|line| validator.is_valid(line)), "{lines:?}");
    let ids = lines.iter().filter_map(|line| line["match"]["id"].as_str().map(str::to_owned));
    (ids.collect(), lines.last().unwrap()["end"].clone())
}

#[tokio::test]
async fn a_search_lists_each_match_once_and_counts_the_keys_without_a_name() {
    let harness = Harness::new(None);
    harness.left_unknown(1).await;
    let _running = harness.executing(2, Takeover::Never).await;
    let router = harness.router();
    let (ids, end) = finish(start(&router, " \"order-1\" ").await).await;
    assert_eq!(ids, [id(2), id(1)]);
    let wanted = json!({
        "complete": true, "seen": 2, "unseen": [], "paid": 0, "redirected": 0, "near": [], "more_near": false,
        "apart": [], "more_apart": false, "several_callers": [], "was_unprotected": [],
        "groups": [{
            "reference": null, "value": "\"order-1\"", "ids": [id(1), id(2)],
            "caller": null, "without_caller": 2,
            "paid": 0, "redirected": 0, "may_have_run": 2, "successes": {},
        }],
    });
    assert_eq!(end, wanted);
    let (ids, end) = finish(start(&router, "#Order-01").await).await;
    assert_eq!((ids.len(), end["near"].as_array().unwrap().len()), (0, 2), "{end}");
    assert!(finish(start(&router, "order").await).await.0.is_empty());
    for (length, is_complete) in [(128, true), (129, false)] {
        let (_, end) = finish(start(&router, &"a".repeat(length)).await).await;
        assert_eq!(end["complete"], is_complete, "{end}");
    }

    let paid = json!({ "reason": "r", "status": 201 });
    harness.post(&format!("/api/v1/keys/{}/resolve", id(1)), &paid).await;
    let (_, end) = finish(start(&router, "order-2").await).await;
    assert_eq!(end["complete"], false);
    assert!(end["unseen"][0].as_str().unwrap().ends_with(": 1 on charges."), "{end}");
}

#[tokio::test]
async fn a_search_with_too_many_matches_is_incomplete() {
    let harness = Harness::new(None);
    for key in 0..=200 {
        harness.left_unknown(key).await;
    }
    let (ids, end) = finish(start(&harness.router(), "order-1").await).await;
    assert_eq!((ids.len(), &end["complete"]), (200, &json!(false)));
}

/// Answers a number of questions, and then fails.
#[derive(Debug)]
struct Failing(Arc<dyn Operator>, AtomicU32);

impl Failing {
    fn ask<'a, T: Send + 'a, E: From<LedgerError> + Send + 'a>(
        &'a self,
        ask: impl FnOnce(&'a dyn Operator) -> BoxFuture<'a, Result<T, E>>,
    ) -> BoxFuture<'a, Result<T, E>> {
        match self.1.try_update(Ordering::Relaxed, Ordering::Relaxed, |it| it.checked_sub(1)) {
            Ok(_) => ask(&*self.0),
            Err(_) => Box::pin(ready(Err(LedgerError::SessionLost.into()))),
        }
    }
}

impl Operator for Failing {
    oncegate_ledger::forward_operator!();

    fn resolve(
        &self,
        key: KeyId,
        attempt: FencingToken,
        answer: StoredResponse,
    ) -> BoxFuture<'_, Result<Arc<Record>, DecideError>> {
        self.0.resolve(key, attempt, answer)
    }

    fn describe(&self) -> BoxFuture<'_, LedgerStatus> {
        self.0.describe()
    }
}

#[tokio::test]
async fn a_search_is_incomplete_wherever_its_ledger_fails() {
    let mut harness = Harness::new(None);
    harness.left_unknown(1).await;
    for answers in 0_u32.. {
        let failing = Failing(Arc::clone(&harness.ledger) as _, answers.into());
        harness.api.operator = Arc::new(failing);
        let (ids, end) = finish(start(&harness.router(), "order-1").await).await;
        if end["complete"] == true {
            assert_eq!((ids, &end["seen"]), (vec![id(1)], &json!(1)), "after {answers} answers");
            assert!(answers > 3, "it has not read all states");
            break;
        }
        assert!(end["unseen"][0].as_str().unwrap().contains("the ledger failed"), "{end}");
    }
}

#[tokio::test]
async fn only_two_searches_scan_and_no_client_keeps_a_place() {
    let harness = Harness::new(None);
    harness.left_unknown(1).await;
    let router = harness.router();
    let mut open = Vec::new();
    for _ in 0..8 {
        open.push(start(&router, "order-1").await);
    }
    assert_eq!(start(&router, "order-1").await.status(), 429);
    let (ids, end) = finish(open.remove(2)).await;
    assert_eq!((ids, &end["complete"]), (vec![id(1)], &json!(false)));
    assert!(end["unseen"][0].as_str().unwrap().contains("2 other searches"), "{end}");

    // The first two clients stay, and read nothing.
    open.truncate(2);
    while finish(start(&router, "order-1").await).await.1["complete"] != true {}
}

#[tokio::test]
async fn a_refusal_never_quotes_the_text() {
    let harness = Harness::new(None);
    let long = "4711".repeat(257);
    for body in [
        json!({ "text": " " }),
        json!({ "text": long }),
        json!({ "text": 4711 }),
        json!({ "text": "a", "4711": 1 }),
        json!("4711"),
    ] {
        let refusal = harness.post(FIND, &body).await;
        assert_eq!((refusal.status, refusal.code()), (400, "bad-request"), "{body}");
        assert!(!refusal.body.to_string().contains("4711"), "{refusal:?}");
    }
}
