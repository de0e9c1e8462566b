//! Shadow mode counts the retries that protection refuses, and shows its keys as they are.

use oncegate_testing::{Config, Gateway, Home, Request, Step, Upstream, answer, eventually, post};
use serde_json::{Value, json};

use super::counted;
use crate::telemetry::{printed, report};

/// Pays, unless the request names a fault.
fn api() -> Upstream {
    Upstream::scripted(|request| match request.header("x-fault") {
        None => answer("201 Created", "", "paid"),
        Some("lost") => vec![Step::Close],
        Some("cut") => {
            vec![Step::Write(b"HTTP/1.1 201 OK\r\nContent-Length: 9\r\n\r\npa".into()), Step::Close]
        }
        Some("later") => answer("503 Unavailable", "Retry-After: 1\r\n", ""),
        Some(status) => answer(&format!("{status} Any"), "", ""),
    })
}

async fn start(api: &Upstream, mode: &str, rules: &str) -> (Gateway, Home) {
    Gateway::start(&Config::to(api.address).rules(&format!("mode: {mode}{rules}"))).await
}

/// Reads whatever comes, because a response can break off.
async fn fail(gateway: &Gateway, request: Request, fault: &str) {
    let request = request.header("X-Fault", fault).header("Connection", "close");
    gateway.send(&request).await.rest().await;
}

/// Shadow mode stores a request only after its response.
async fn stored_keys(gateway: &Gateway, count: usize) -> Vec<Value> {
    let keys = async || gateway.ask_api("/api/v1/keys").await["keys"].as_array().unwrap().clone();
    eventually("the stored keys", async || keys().await.len() == count).await;
    keys().await
}

fn refusals_in_log(gateway: &Gateway) -> usize {
    gateway.log_text().matches("would have refused").count()
}

/// Sends each fault and its retry to a watched and to a protected route, and compares the two after each.
/// Returns the faults whose retry protection has refused.
async fn compare(rules: &str, faults: &[&'static str], declines: &[&str]) -> Vec<&'static str> {
    let (watched_api, protected_api) = (api(), api());
    let (watched, _watched_home) = start(&watched_api, "watch", rules).await;
    let (protected, _protected_home) = start(&protected_api, "protect", rules).await;
    let mut refused = Vec::new();
    for (earlier, fault) in faults.iter().enumerate() {
        let request = post(fault).body(*fault);
        fail(&protected, request.clone(), fault).await;
        let retry = protected.ask(&request).await;
        if retry.status >= 400 && !declines.contains(fault) {
            assert_eq!(protected_api.executions(fault), 1, "{fault}");
            refused.push(*fault);
        }

        let duplicates = report(&watched).await["routes"]["charges"]["duplicates"].as_u64();
        let is_released = ["401", "429", "later"].contains(fault);
        fail(&watched, request.clone(), fault).await;
        stored_keys(&watched, earlier + usize::from(!is_released)).await;
        assert_eq!(watched.ask(&request).await.status, 201);
        stored_keys(&watched, earlier + 1).await;

        let duplicates = duplicates.unwrap_or_default() + u64::from(!is_released);
        counted(&watched, &[("duplicates", duplicates)]).await;
        let counts = report(&watched).await["routes"]["charges"].take();
        assert_eq!(counts["refused_retries"], refused.len(), "{fault}");
        eventually("a line for each", async || refusals_in_log(&watched) == refused.len()).await;
        assert_eq!(watched_api.executions(fault), 2);
    }
    refused
}

#[tokio::test]
async fn the_retries_that_shadow_mode_counts_are_those_that_protection_refuses() {
    let faults = [
        "201", "402", "400", "401", "429", "later", "502", "503", "504", "408", "500", "403",
        "lost", "cut",
    ];
    assert_eq!(compare("", &faults, &["402", "400"]).await, faults[6..]);
}

#[tokio::test]
async fn the_count_of_retries_follows_the_settings_of_the_route() {
    let unknown = ", responses: { '202': unknown }";
    assert_eq!(compare(unknown, &["200", "202"], &[]).await, ["202"]);

    let resends = ", unknown_outcome: { retry: { within: 1h } }";
    assert_eq!(compare(resends, &["502", "lost", "500"], &[]).await, ["500"]);
}

#[tokio::test]
async fn the_retries_after_an_outage_need_a_decision_and_no_cure() {
    let api = Upstream::always(answer("502 Bad Gateway", "", ""));
    let (gateway, _home) = start(&api, "watch", "").await;
    let orders = ["a", "b", "c"].map(|order| post(order).body(order));
    for (earlier, order) in orders.iter().enumerate() {
        assert_eq!(gateway.ask(order).await.status, 502);
        stored_keys(&gateway, earlier + 1).await;
    }
    assert_eq!(gateway.ask(&orders[0]).await.status, 502);
    api.now(|_| answer("201 Created", "", "paid"));
    for order in &orders {
        assert_eq!(gateway.ask(order).await.status, 201);
    }
    assert_eq!(api.count(), 7);
    counted(&gateway, &[("refused_retries", 4)]).await;
    eventually("a line for each", async || refusals_in_log(&gateway) == 4).await;

    let text = printed(&gateway).await;

    assert!(text.starts_with("Route charges has had too few requests to tell"), "{text}");
    assert!(text.contains("Will need a decision:") && !text.contains("Fix first"), "{text}");
    assert!(text.contains("Up to 4 retries in 7 days followed a lost response"), "{text}");
}

#[tokio::test]
async fn the_table_says_yes_only_for_the_retries_that_the_verdict_counts() {
    let api = api();
    let (gateway, _home) = start(&api, "watch", ", max_stored_body: 1B").await;
    for (earlier, fault) in ["402", "lost"].into_iter().enumerate() {
        fail(&gateway, post(fault).body(fault), fault).await;
        stored_keys(&gateway, earlier + 1).await;
        gateway.ask(&post(fault).body(fault)).await;
    }
    gateway.ask(&post("large")).await;
    counted(&gateway, &[("duplicates", 2), ("not_replayable", 1)]).await;

    let text = printed(&gateway).await;

    for part in [
        "Up to 1 retry in",
        "maybe    402, then 201",
        "yes      no response, then 201",
        "1 response in 7 days would have been too large to replay. A retry would then get 409",
    ] {
        assert!(text.contains(part), "{text}");
    }
}

#[tokio::test]
async fn a_request_that_the_api_refuses_with_401_is_no_obstacle() {
    for rules in [", max_request_body: 1KiB", ", max_request_body: 1KiB, key: { from: 'query:id' }"]
    {
        let api = api();
        let (gateway, _home) = start(&api, "watch", rules).await;
        let paid = || post("k").to("/v1/charges?id=k");
        let requests = [
            post("k").without("Idempotency-Key"),
            paid().without("X-Api-Key"),
            paid().body([b'x'; 1025]),
        ];
        for fault in ["401", "403"] {
            for request in &requests {
                fail(&gateway, request.clone(), fault).await;
            }
        }
        assert_eq!(api.count(), 6);

        counted(&gateway, &[("without_key", 1), ("without_scope", 1), ("would_refuse", 1)]).await;
        eventually("a line for each", async || refusals_in_log(&gateway) == 3).await;
        for unauthorized in &api.all()[..3] {
            let (log, id) = (gateway.log_text(), unauthorized.header("x-request-id").unwrap());
            assert!(!log.lines().any(|it| it.contains(id) && it.contains("would have refused")));
        }
    }
}

#[tokio::test]
async fn a_watched_key_shows_what_the_api_returned_and_that_a_retry_runs_again() {
    for (fault, returned, words) in
        [("502", json!("502"), "502"), ("lost", Value::Null, "no whole response in time")]
    {
        let api = api();
        let (gateway, _home) = start(&api, "watch", "").await;
        fail(&gateway, post("k"), fault).await;
        let key = stored_keys(&gateway, 1).await.remove(0);
        let id = key["id"].as_str().unwrap();
        assert_eq!(
            (&key["watched"], &key["response"]),
            (&json!({ "returned": returned }), &Value::Null)
        );

        let (shown, listed) =
            (gateway.keys(&format!("show {id}")).await.1, gateway.keys("list").await.1);
        let events = gateway.ask_api(&format!("/api/v1/keys/{id}/events")).await["events"].take();

        assert!(shown.contains(&format!("API returned   {words}\n")), "{shown}");
        assert!(shown.contains("Each retry reaches the API"), "{shown}");
        assert!(!shown.contains("too large") && !shown.contains("Retries get"), "{shown}");
        assert!(
            listed.contains("IN SHADOW MODE") && listed.contains(&format!("  {words}  ")),
            "{listed}"
        );
        let detail = returned.as_str().map(|status| format!("status {status}"));
        assert_eq!(
            json!([events[0]["event"], events[0]["detail"], events[1]]),
            json!(["watched", detail, null])
        );
        assert_eq!(gateway.ask_api("/api/v1/keys?status=2xx").await["keys"], json!([]));
        assert_eq!((gateway.ask(&post("k")).await.status, api.count()), (201, 2));
    }
}

#[tokio::test]
async fn an_erasure_never_makes_a_watched_key_look_blocked() {
    let api = api();
    let (gateway, _home) = start(&api, "watch", "").await;
    gateway.ask(&post("k")).await;
    let key = stored_keys(&gateway, 1).await.remove(0);
    let id = key["id"].as_str().unwrap();

    let (code, said) = gateway.keys(&format!("erase {id} --reason r --yes")).await;

    assert!(code == 0 && said.contains("each retry reaches the API"), "{said}");
    assert_eq!(stored_keys(&gateway, 1).await[0]["watched"], json!({ "returned": "201" }));
    assert_eq!((gateway.ask(&post("k")).await.status, api.count()), (201, 2));
    counted(&gateway, &[("duplicates", 1), ("refused_retries", 0)]).await;
}

#[tokio::test]
async fn the_report_says_that_it_can_miss_the_retries_after_an_unknown_outcome() {
    let api = Upstream::always(answer("200 OK", "X-State: pending\r\n", ""));
    let rule = ", response_rules: [{ status: 200, header: { X-State: pending }, then: unknown }]";
    let (gateway, _home) = start(&api, "watch", rule).await;
    gateway.ask(&post("k")).await;
    stored_keys(&gateway, 1).await;
    assert_eq!((gateway.ask(&post("k")).await.status, api.count()), (200, 2));
    counted(&gateway, &[("duplicates", 1), ("would_be_unknown", 1)]).await;

    let text = printed(&gateway).await;

    assert!(
        text.contains("1 outcome in 7 days would have been unknown. A retry can then get 409"),
        "{text}"
    );
}

#[tokio::test]
async fn an_api_cannot_make_a_protected_key_look_watched() {
    let api = Upstream::always(answer("204 No Content", "Oncegate-Watched-353032: 1\r\n", ""));
    let (gateway, _home) = start(&api, "protect", "").await;
    gateway.ask(&post("k")).await;

    let key = gateway.look_up("k").await;

    assert_eq!((key.get("watched"), &key["response"]["status"]), (None, &json!(204)));
    assert_eq!((gateway.ask(&post("k")).await.is_replay(), api.count()), (true, 1));
}
