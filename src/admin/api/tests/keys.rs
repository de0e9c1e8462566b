//! What the API shows, and the decisions that it stores.

use std::assert_matches;

use axum::body::Body;
use http::Method;
use oncegate_core::domain::StoredBody;
use oncegate_ledger::{Begun, Takeover};
use serde_json::{Value, json};

use super::{
    super::OPEN_API,
    support::{Harness, id, local},
};

#[tokio::test]
async fn keys_are_listed_shown_and_found_by_their_name() {
    let harness = Harness::new(None);
    harness.left_unknown(1).await;
    let _hold = harness.executing(2, Takeover::Never).await;

    let listed = harness.get("/api/v1/keys?state=unknown&route=charges&limit=5&explain=true").await;
    assert_eq!(listed.status, 200);
    assert_eq!(listed.headers["cache-control"], "no-store");
    assert_eq!(listed.body["keys"].as_array().unwrap().len(), 1);
    let shown = harness.get(&format!("/api/v1/keys/{}", id(1))).await.body;
    assert_eq!(shown, listed.body["keys"][0]);
    assert_eq!(shown["id"], id(1));
    assert_eq!(shown["state"], "unknown");
    assert_eq!(shown["cause"], "timed-out");
    assert_eq!((&shown["route"], &shown["gateway"]), (&json!("charges"), &json!("gateway-1")));
    assert_eq!((&shown["attempt"], &shown["waiters"]), (&json!(1), &json!(3)));
    assert_eq!(shown["request"]["fingerprint"], "09".repeat(32));
    assert_eq!(shown["request"]["key"], "order-1");
    assert_eq!(shown["request"]["path"], "/v1/charges");
    let wanted = json!({ "route": "charges", "key": "k", "scope": { "X-Api-Key": "secret" } });
    assert_eq!(harness.post("/api/v1/keys/lookup", &wanted).await.body, shown);
    let lines = json!({ "X-Api-Key": ["a", " b "] });
    let wanted = json!({ "route": "charges", "key": "k", "scope": lines });
    harness.post("/api/v1/keys/lookup", &wanted).await;
    let asked = harness.asked.lock().unwrap();
    let values: Vec<_> = asked[1].scope.get_all("x-api-key").iter().collect();
    assert_eq!(values, ["a", "b"]);
    assert!(!format!("{:?}", asked[0]).contains("secret"));
}

#[tokio::test]
async fn missing_keys_and_invalid_requests_get_a_problem() {
    let harness = Harness::new(None);
    let lookup = |route: &str, scope: Value| json!({ "route": route, "key": "k", "scope": scope });
    let key = |scope: Value| lookup("charges", scope);
    let pasted = json!({ "x-api-key": "a", "claim:sub": "shop\n" });
    let alice = || json!({ "X-Api-Key": "a" });
    for (target, body, status, code) in [
        (format!("/api/v1/keys/{}", id(1)), None, 404, "key-absent"),
        ("/api/v1/keys/nonsense".into(), None, 400, "bad-request"),
        ("/api/v1/keys?limit=0".into(), None, 400, "bad-request"),
        ("/api/v1/keys?limit=1001".into(), None, 400, "bad-request"),
        ("/api/v1/keys?state=odd".into(), None, 400, "bad-request"),
        ("/api/v1/keys?after=odd".into(), None, 400, "bad-request"),
        ("/api/v1/keys?odd=1".into(), None, 400, "bad-request"),
        ("/api/v1/keys/lookup".into(), Some(key(alice())), 404, "key-absent"),
        ("/api/v1/keys/lookup".into(), Some(key(json!({}))), 400, "bad-request"),
        ("/api/v1/keys/lookup".into(), Some(key(json!({ "a b": "c" }))), 400, "bad-request"),
        ("/api/v1/keys/lookup".into(), Some(key(json!({ "a": "\n" }))), 400, "bad-request"),
        ("/api/v1/keys/lookup".into(), Some(key(pasted)), 400, "bad-request"),
        ("/api/v1/keys/lookup".into(), Some(lookup("plain", alice())), 400, "bad-request"),
        ("/api/v1/keys/lookup".into(), Some(lookup("odd", alice())), 404, "no-route"),
        ("/api/v1/keys/lookup".into(), Some(json!({ "key": "k" })), 400, "bad-request"),
    ] {
        let answer = match &body {
            Some(body) => harness.post(&target, body).await,
            None => harness.get(&target).await,
        };
        assert_eq!((answer.status, answer.code()), (status, code), "{target} {body:?}");
        assert_eq!(answer.headers["content-type"], "application/problem+json");
    }
}

#[tokio::test]
async fn a_resolved_key_has_the_answer_of_the_operator() {
    let harness = Harness::new(None);
    let token = harness.left_unknown(1).await;
    let decision = json!({
        "reason": "the upstream's log says so", "actor": "alice", "fencing_token": token,
        "status": 201,
        "headers": [["Content-Type", "text/plain"], ["X-Note", "a"], ["X-Note", "Zoë"]],
        "body_base64": "AP8K",
    });

    let answer = harness.post(&format!("/api/v1/keys/{}/resolve", id(1)), &decision).await;

    assert_eq!((answer.status, &answer.body["state"]), (200, &json!("completed")));
    let wanted = json!({
        "status": 201, "headers": ["content-type", "x-note", "x-note"],
        "body_bytes": 3, "replayable": true, "encrypted": false, "erased": false,
        "releasable": false,
    });
    assert_eq!(answer.body["response"], wanted);
    let Begun::Completed(record) = harness.begin(1, Takeover::Never).await else { panic!() };
    assert_eq!(record.response.body, StoredBody::Kept(bytes::Bytes::from_static(b"\0\xff\n")));
    let again = harness.post(&format!("/api/v1/keys/{}/resolve", id(1)), &decision).await;
    assert_eq!((again.status, again.code()), (409, "key-completed"));
}

#[tokio::test]
async fn a_released_key_is_absent_and_a_held_one_is_refused() {
    let harness = Harness::new(None);
    let token = harness.left_unknown(1).await;
    let hold = harness.executing(2, Takeover::Never).await;
    let why = |token: u64| json!({ "reason": "it did not run", "fencing_token": token });
    let force = |token: u64| json!({ "reason": "it hangs", "fencing_token": token, "force": true });
    let release = |key: u8| format!("/api/v1/keys/{}/release", id(key));

    assert_eq!(harness.post(&release(1), &force(token)).await.code(), "key-not-held");
    let answer = harness.post(&release(1), &why(token)).await;
    assert_eq!(answer.body, json!({ "id": id(1), "state": "absent" }));
    assert_eq!(harness.post(&release(1), &why(token)).await.code(), "key-absent");

    assert_eq!(harness.post(&release(2), &why(hold.token().get())).await.code(), "key-in-progress");
    let forced = harness.post(&release(2), &force(hold.token().get())).await;
    assert_eq!((forced.status, forced.code()), (409, "force-refused"));
    assert!(forced.body["detail"].as_str().unwrap().contains("stop the gateway"));
    hold.release().await.unwrap();
}

#[tokio::test]
async fn a_decision_must_name_the_attempt_that_the_key_holds() {
    let harness = Harness::new(None);
    let first = harness.left_unknown(1).await;
    let hold = harness.executing(1, Takeover::UpTo(2)).await;
    let second = hold.token().get();
    hold.abandon(oncegate_core::domain::Cause::TimedOut).await.unwrap();
    let decide = async |action: &str, mut decision: Value, token: Option<u64>| {
        decision["fencing_token"] = json!(token);
        harness.post(&format!("/api/v1/keys/{}/{action}", id(1)), &decision).await
    };
    for (action, decision) in [
        ("resolve", json!({ "reason": "r", "status": 200 })),
        ("release", json!({ "reason": "r" })),
    ] {
        assert_eq!(decide(action, decision.clone(), None).await.code(), "bad-request");
        let refused = decide(action, decision, Some(first)).await;
        assert_eq!((refused.status, refused.code()), (409, "key-changed"));
        assert!(refused.body["detail"].as_str().unwrap().contains(&second.to_string()));
    }
    let force = json!({ "reason": "r", "force": true });
    assert_eq!(decide("release", force, Some(first)).await.code(), "key-changed");
    assert_eq!(decide("release", json!({ "reason": "r" }), Some(second)).await.status, 200);
}

#[tokio::test]
async fn a_decision_without_a_reason_or_with_an_answer_that_cannot_be_replayed_is_refused() {
    let harness = Harness::new(None);
    let token = harness.left_unknown(1).await;
    let resolve = format!("/api/v1/keys/{}/resolve", id(1));
    let long = "x".repeat(1001);
    for mut wrong in [
        json!({ "status": 200 }),
        json!({ "status": 200, "reason": " " }),
        json!({ "status": 200, "reason": "two\nlines" }),
        json!({ "status": 200, "reason": long }),
        json!({ "status": 200, "reason": "r", "actor": "\u{7}" }),
        json!({ "reason": "r" }),
        json!({ "reason": "r", "status": 101 }),
        json!({ "reason": "r", "status": 600 }),
        json!({ "reason": "r", "status": 204, "body": "x" }),
        json!({ "reason": "r", "status": 200, "body": "x", "body_base64": "eA==" }),
        json!({ "reason": "r", "status": 200, "body_base64": "?" }),
        json!({ "reason": "r", "status": 200, "force": true }),
        json!({ "reason": "r", "status": 200, "headers": [["a b", "c"]] }),
        json!({ "reason": "r", "status": 200, "headers": [["a", "b\r\nc: d"]] }),
        json!({ "reason": "r", "status": 200, "headers": [["Content-Length", "5"]] }),
        json!({ "reason": "r", "status": 200, "headers": [["Transfer-Encoding", "chunked"]] }),
        json!({ "reason": "r", "status": 200, "headers": [["Set-Cookie", "a=b"]] }),
        json!({ "reason": "r", "status": 200, "headers": [["Connection", "X-A"], ["X-A", "b"]] }),
        json!({ "reason": "r", "status": 200, "headers": [["Idempotent-Replayed", "true"]] }),
        json!({ "reason": "r", "status": 200, "headers": [["Idempotency-Error-Source", "x"]] }),
    ] {
        wrong["fencing_token"] = token.into();
        let answer = harness.post(&resolve, &wrong).await;
        assert_eq!((answer.status, answer.code()), (400, "bad-request"), "{wrong}");
    }
    let large = json!({ "reason": "r", "status": 200, "body": "x".repeat(512 * 1024 + 1) });
    assert_eq!(harness.post(&resolve, &large).await.code(), "request-too-large");
    let huge = json!({ "reason": "r", "status": 200, "body": "x".repeat(1024 * 1024) });
    assert_eq!(harness.post(&resolve, &huge).await.code(), "request-too-large");
    assert_matches!(harness.begin(1, Takeover::Never).await, Begun::Unknown(_));

    let largest = json!({
        "reason": "r", "fencing_token": token, "status": 200, "body": "x".repeat(512 * 1024),
    });
    assert_eq!(harness.post(&resolve, &largest).await.status, 200);
}

#[tokio::test]
async fn the_ledger_and_the_masked_configuration_are_shown() {
    let harness = Harness::new(None);
    let ensemble = harness.get("/api/v1/ensemble").await.body;
    assert_eq!((&ensemble["ledger"], &ensemble["usable"]), (&json!("embedded"), &json!(true)));
    assert_eq!(harness.get("/api/v1/config").await.body["admin"]["token"], "<hidden>");
}

#[tokio::test]
async fn the_openapi_document_has_every_path_and_matches_the_answers() {
    let harness = Harness::new(None);
    let description = harness.get("/api/v1/openapi.json").await.body;
    assert_eq!(description, serde_json::from_str::<Value>(OPEN_API).unwrap());
    for (path, item) in description["paths"].as_object().unwrap() {
        for method in ["get", "post"] {
            let target = path.replace("{id}", &id(1));
            let request = local(method.to_uppercase().parse::<Method>().unwrap(), &target)
                .header("content-type", "application/json");
            let answer = harness.ask(request, Body::empty()).await;
            assert_eq!(answer.status != 405, item[method].is_object(), "{method} {path}");
        }
    }

    let token = harness.left_unknown(1).await;
    let hold = harness.executing(2, Takeover::Never).await;
    let key = |key: u8| format!("/api/v1/keys/{}", id(key));
    let why = json!({ "reason": "r", "fencing_token": token, "status": 200 });
    let validates = |schema: &str, value: &Value| {
        let mut whole = description.clone();
        whole["$ref"] = format!("#/components/schemas/{schema}").into();
        let validator = jsonschema::validator_for(&whole).unwrap();
        if let Err(error) = validator.validate(value) {
            panic!("{schema}: {error}: {value}");
        }
    };
    validates("Page", &harness.get("/api/v1/keys").await.body);
    validates("Key", &harness.get(&key(1)).await.body);
    validates("Key", &harness.get(&key(2)).await.body);
    validates("Problem", &harness.get(&key(3)).await.body);
    validates("Ensemble", &harness.get("/api/v1/ensemble").await.body);
    validates("Status", &harness.get("/api/v1/status").await.body);
    harness.metrics.sample();
    harness.metrics.sample();
    validates("Samples", &harness.get("/api/v1/samples").await.body);
    validates("Upstreams", &harness.get("/api/v1/upstreams").await.body);
    validates("InFlight", &harness.get("/api/v1/keys/in-flight").await.body);
    validates("Events", &harness.get(&format!("{}/events", key(1))).await.body);
    validates("Resolve", &why);
    validates("Key", &harness.post(&format!("{}/resolve", key(1)), &why).await.body);
    let why = json!({ "reason": "r" });
    validates("Erase", &why);
    validates("Key", &harness.post(&format!("{}/erase", key(1)), &why).await.body);
    validates("Problem", &harness.post(&format!("{}/erase", key(2)), &why).await.body);
    validates("Events", &harness.get(&format!("{}/events", key(1))).await.body);
    let why = json!({ "reason": "r", "fencing_token": hold.token().get() });
    hold.abandon(oncegate_core::domain::Cause::Interrupted).await.unwrap();
    validates("Release", &why);
    validates("Absent", &harness.post(&format!("{}/release", key(2)), &why).await.body);
}

#[tokio::test]
async fn every_wrong_id_in_a_path_is_answered_with_a_problem_document() {
    let harness = Harness::new(None);
    for id in ["%ff", "%00", "abc", "%F0%9F%A6%80"] {
        let shown = harness.get(&format!("/api/v1/keys/{id}")).await;
        let released = harness.post(&format!("/api/v1/keys/{id}/release"), &json!({})).await;
        for answer in [shown, released] {
            assert_eq!(answer.status, 400, "{id}");
            assert_eq!(answer.headers["content-type"], "application/problem+json", "{id}");
            assert_eq!(answer.body["code"], "bad-request", "{id}");
        }
    }
}
