//! Plays each case of `try` against the real binary and a real upstream, and compares the results.

use std::sync::{
    Arc,
    atomic::{AtomicBool, AtomicUsize, Ordering},
};

use oncegate_testing::{
    Config, Gateway, Request, Step, Upstream, answer, ask, poll_interval, post, unix_time,
};
use parking_lot::Mutex;
use serde_json::{Value, json};

use super::{SECRET, event, file, for_webhook, multipart, try_with, with_json, without_key};

/// Makes the request of a caller, with a key or without one.
type Make = fn(&str, Option<&str>) -> Request;

fn plain(caller: &str, key: Option<&str>) -> Request {
    key.map_or_else(without_key, post).caller(caller)
}

fn order(caller: &str, key: Option<&str>) -> Request {
    with_json(plain(caller, key), r#"{"order":"A-1"}"#)
}

fn key_in_body(caller: &str, key: Option<&str>) -> Request {
    let body = key.map_or(json!({}), |key| json!({ "idempotency_key": key }));
    with_json(plain(caller, None), &body.to_string())
}

fn key_in_query(caller: &str, key: Option<&str>) -> Request {
    plain(caller, None)
        .to(&format!("/v1/charges?a=1{}", key.map_or(String::new(), |it| format!("&key={it}"))))
}

/// It never has a key.
fn browser(caller: &str, _key: Option<&str>) -> Request {
    plain(caller, None).header("Cookie", format!("session={caller}")).header("Accept", "text/html")
}

/// Like a real client, it chooses a boundary for each request.
fn in_parts(request: Request) -> Request {
    static COUNT: AtomicUsize = AtomicUsize::new(0);
    multipart(request, &format!("boundary-{}", COUNT.fetch_add(1, Ordering::Relaxed)))
}

fn delivery(caller: &str, _key: Option<&str>) -> Request {
    event(caller, unix_time())
}

#[tokio::test(flavor = "multi_thread")]
async fn try_predicts_the_runs_and_statuses_of_the_real_gateway() {
    let form = "scope: ['cookie:session'], keyless: { window: 1m }, fingerprint: { body: form }";
    let form = || file(form).allow("scope-authorization");
    let key = Some("k-1");
    let webhook = || for_webhook(SECRET).rules("in_progress: { wait: 60s }");
    let scenes: [(Config, Make, Option<&str>); 19] = [
        (file(""), plain, key),
        (file(""), plain, None),
        (file("in_progress: reject, expect_continue: true"), plain, key),
        (file("required: false, unknown_outcome: retry"), plain, key),
        (file("receipts: true"), plain, key),
        (file("mode: watch"), plain, key),
        (file("mode: retire"), plain, key),
        (webhook().rules("responses: { 2xx: release }"), delivery, None),
        (file("previous_scope: none"), plain, key),
        (file(""), |caller, key| plain(caller, key).to("/v1/charge"), key),
        (file(""), |caller, key| plain(caller, key).to("/V1/Charges"), key),
        (file("key: { from: /order, client_key: ignore }"), order, key),
        (file("key: { from: /idempotency_key }, required: false"), key_in_body, key),
        (file("key: { from: 'query:key' }"), key_in_query, key),
        (form().errors("html"), browser, None),
        (webhook(), delivery, None),
        (file(""), |caller, key| in_parts(plain(caller, key)), key),
        (file("fingerprint: { body: multipart }"), |caller, key| in_parts(plain(caller, key)), key),
        (form(), |caller, key| in_parts(browser(caller, key)), None),
    ];
    for scene in scenes.map(|(config, make, key)| tokio::spawn(compare(config, make, key))) {
        scene.await.unwrap();
    }
}

async fn compare(config: Config, make: Make, key: Option<&'static str>) {
    let pair = |case: &str| match case {
        "new_key" => [make(case, key), make(case, Some("k-2"))],
        "no_key" => [make(case, None), make(case, None)],
        "again" => [make(case, key), make(case, key).header("X-Try", "2").method("PATCH")],
        _ => [make(case, key), make(case, key)],
    };
    let tried = try_with(&config, &pair("again")).await;
    let api = Upstream::start();
    let (gateway, _home) =
        Gateway::start(&Config { endpoints: vec![api.address], ..config.clone() }).await;
    let mut code = 0;
    for case in ["retry", "at_once", "hang_up", "lost_response", "new_key", "no_key", "again"] {
        let real = play(case, &gateway, &api, pair(case)).await;
        let row = tried.case(case);
        assert_eq!(json!([row["runs"], row["statuses"]]), real, "{case} with {}", config.rules);
        assert!(real[0] == 1 || row["advice"].is_string(), "{case} with {}", config.rules);
        code |= i32::from(real[0] != 1 && !matches!(case, "lost_response" | "new_key" | "no_key"));
    }
    assert_eq!(tried.code, code, "{}", config.rules);
}

/// Returns the runs and the statuses.
async fn play(case: &str, gateway: &Gateway, api: &Upstream, requests: [Request; 2]) -> Value {
    let (overlaps, loses) =
        (matches!(case, "at_once" | "hang_up"), AtomicBool::new(case == "lost_response"));
    // The number of responses that wait. `None` lets further ones pass.
    let held = Arc::new(Mutex::new(overlaps.then_some(0)));
    let holding = Arc::clone(&held);
    api.now(move |received| {
        if loses.swap(false, Ordering::SeqCst) {
            return vec![Step::Close];
        }
        let receipt = received.header("idempotency-receipt");
        let lines = receipt.map_or(String::new(), |it| format!("Idempotency-Receipt: {it}\r\n"));
        let is_held = holding.lock().as_mut().map(|count| *count += 1).is_some();
        is_held.then_some(Step::Wait).into_iter().chain(answer("200 OK", &lines, "{}")).collect()
    });
    let (before, address, mut clients) = (api.count(), gateway.address, Vec::new());
    for (index, request) in requests.into_iter().enumerate() {
        let runs = api.count();
        let client = tokio::spawn(async move { ask(address, &request).await.status });
        while !client.is_finished() {
            if overlaps
                && (api.count() > runs || gateway.metric("oncegate_waiters", &[]).await > 0.0)
            {
                break;
            }
            poll_interval().await;
        }
        if case == "hang_up" && index == 0 && api.count() > runs {
            client.abort();
        }
        clients.push(client);
    }
    (0..held.lock().take().unwrap_or(0)).for_each(|_| api.go());
    let mut statuses = Vec::new();
    for client in clients {
        statuses.extend(client.await.ok());
    }
    json!([api.count() - before, statuses])
}
