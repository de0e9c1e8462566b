//! What the console shows: the story of a key, the newest keys, and the stopped duplicates.

use oncegate_testing::{
    Config, Gateway, PaymentApi, Request, Upstream, ask, payments_found as found, post,
};
use serde_json::{Value, json};

/// A request as a browser on this machine sends it.
fn admin(gateway: &Gateway, method: &str, target: &str) -> Request {
    let host = gateway.admin.to_string();
    Request::new(method, &format!("/api/v1/{target}")).without("Host").header("Host", host)
}

async fn api(gateway: &Gateway, target: &str) -> Value {
    ask(gateway.admin, &admin(gateway, "GET", target)).await.json()
}

/// The names of what happened to the only key.
async fn story(gateway: &Gateway, id: &str) -> Vec<(String, u64)> {
    let past = api(gateway, &format!("keys/{id}/events")).await;
    let name = |event: &Value| {
        (event["event"].as_str().unwrap().to_owned(), event["times"].as_u64().unwrap())
    };
    past["events"].as_array().unwrap().iter().map(name).collect()
}

#[tokio::test]
async fn a_lost_payment_is_settled_by_a_question_and_its_story_is_told() {
    let payments = PaymentApi::start();
    payments.finds(|_| found(Vec::new()));
    let (gateway, _home) = Gateway::start(&payments.config()).await;
    assert_eq!(gateway.ask(&post("k")).await.code(), "upstream-interrupted");
    assert_eq!(gateway.ask(&post("k")).await.code(), "outcome-unknown");
    let listed = api(&gateway, "keys?state=unknown&order=oldest").await;
    let id = listed["keys"][0]["id"].as_str().unwrap();
    let past = story(&gateway, id).await;
    let names: Vec<&str> = past.iter().map(|(name, _)| &**name).collect();
    assert_eq!(names[..3], ["begun", "sent", "unknown"]);
    // In the background, the gateway may have asked once more.
    assert!(names.contains(&"asked") && names.contains(&"refused"), "{names:?}");

    payments.finds(found);
    let question = admin(&gateway, "POST", &format!("keys/{id}/ask"))
        .header("Content-Type", "application/json")
        .body(r#"{"actor":"ann"}"#);
    let answer = ask(gateway.admin, &question).await;

    // The gateway also asks by itself, and may have been faster.
    let is_settled = answer.json()["state"] == "completed" || answer.code() == "key-completed";
    assert!(is_settled, "{answer:?}");
    for _ in 0..3 {
        assert_eq!(gateway.ask(&post("k")).await.json()["id"], "ch_1");
    }
    let past = story(&gateway, id).await;
    let resolved = ("resolved".to_owned(), 1);
    assert!(past.contains(&resolved), "{past:?}");
    // The first one was read from the ledger.
    assert_eq!(past.last(), Some(&("replayed".to_owned(), 2)));
    assert_eq!(payments.payments(), 1);
}

#[tokio::test]
async fn the_newest_keys_are_in_order_and_only_duplicates_count_as_stopped() {
    let upstream = Upstream::start();
    let (gateway, _home) = Gateway::start(&Config::to(upstream.address)).await;
    let mut sent = Vec::new();
    for number in 0..103 {
        let answer = gateway.ask(&post(&format!("k{number}"))).await;
        sent.insert(0, json!(answer.header("x-request-id")));
    }
    for _ in 0..2 {
        assert!(gateway.ask(&post("k0")).await.is_replay());
    }
    assert_eq!(gateway.ask(&post("k0").body("amount=6")).await.code(), "key-reused");
    assert_eq!(upstream.count(), 103);

    for (query, count) in [("", 15), ("route=charges&limit=100", 100), ("route=other", 0)] {
        let newest = api(&gateway, &format!("keys/newest?{query}")).await;
        let keys = newest["keys"].as_array().unwrap().iter();
        assert_eq!(keys.map(|key| key["request_id"].clone()).collect::<Vec<_>>(), sent[..count]);
    }
    assert_eq!(api(&gateway, "keys/newest").await["count"], 100);
    assert_eq!(api(&gateway, "keys/newest?limit=101").await["code"], "bad-request");
    // A second report counts nothing again.
    for _ in 0..2 {
        let report = api(&gateway, "report").await;
        assert_eq!(report["duplicates_stopped"], json!({ "charges": 2 }));
        assert_eq!(report["routes"], json!({}));
    }
}
