//! Searches that miss a payment that ran, or have their own way to report no match.

use std::sync::{Arc, Mutex};

use oncegate_testing::{
    Config, Gateway, Home, Request, Script, Step, Upstream, answer, eventually, json_answer,
    payments_found, post, unix_time,
};
use serde_json::{Value, json};

use super::{RULES, missing, until_due};

/// An API that stores the order in `X-Stored`, as if it had rewritten the one in the body.
struct Shop {
    gateway: Gateway,
    upstream: Upstream,
    _home: Home,
}

impl Shop {
    /// `search` gets the value to search by, and the payments that have it.
    async fn start(
        rules: &str,
        search: impl Fn(&str, Vec<Value>) -> Script + Send + Sync + 'static,
    ) -> Self {
        let payments = Mutex::new(Vec::<Value>::new());
        let upstream = Upstream::scripted(move |request| {
            let mut payments = payments.lock().unwrap();
            if let Some((_, order)) = request.target.split_once("?order=") {
                let found = payments.iter().filter(|it| it["order"] == order);
                return search(order, found.cloned().collect());
            }
            let (order, account) = (request.header("x-stored"), request.header("x-api-key"));
            payments.push(json!({
                "order": order, "account": account, "status": "paid", "created": unix_time(),
            }));
            let fault = request.header("x-fault");
            fault.map_or_else(|| answer("201 Created", "", "paid"), |_| vec![Step::Reset])
        });
        let config = Config::to(upstream.address)
            .upstream("connect_timeout: 1s, request_timeout: 1s")
            .rules("circuit_breaker: false")
            .rules(&rules.replace("forward_key: strip, ", ""));
        let (gateway, home) = Gateway::start(&config).await;
        Self { gateway, upstream, _home: home }
    }

    async fn lose(&self, request: Request) {
        let lost = self.gateway.ask(&request.header("X-Fault", "reset")).await;
        assert_eq!(lost.json()["outcome"], "unknown");
    }

    async fn pay(&self, request: Request) {
        assert_eq!(self.gateway.ask(&request).await.status, 201);
    }

    /// Retries a payment, and returns how often the API has received it.
    async fn retry(&self, request: Request, order: &str) -> usize {
        self.gateway.ask(&request).await;
        self.upstream.executions(&format!("key-{order}"))
    }

    async fn assert_shows(&self, order: &str, why: &str) {
        let id = self.gateway.look_up(&format!("key-{order}")).await["id"].take();
        let (_, shown) = self.gateway.keys(&format!("show {}", id.as_str().unwrap())).await;
        assert!(shown.contains(why), "{why}: {shown}");
    }
}

fn stored_as(order: &str, stored: &str) -> Request {
    super::payment(order).header("X-Stored", stored)
}

fn kept(order: &str) -> Request {
    stored_as(order, order)
}

#[tokio::test]
#[ignore = "is slow: run tests/run.sh"]
async fn a_payment_whose_reference_the_api_has_rewritten_does_not_run_again() {
    let (long, hex) = ("x".repeat(40), "0123456789abcdef0123456789abcdef");
    let uuid = "01234567-89ab-cdef-0123-456789abcdef";
    let cases = [
        ("INV-2%20", "INV-2", "INV-300", "characters besides"),
        ("a%2Cb", "a", "abcd", "characters besides"),
        ("M%FCller-1", "Mueller-1", "Miller-1000", "is missing"),
        ("inv-4-", "inv-4", "inv-400", "at an end"),
        ("1e3", "1000", "1x34", "as a number"),
        ("true", "True", "truly", "as a constant"),
        ("9007199254740993", "9007199254740992", "9007199254740994", "as a number"),
        (&long, &long[..35], &long[..34], "a length of at least 40"),
        ("Inv5", "inv5", "inv6", "an uppercase letter"),
        ("Inv7", "INV7", "INV8", "a lowercase letter"),
        ("a-1", "a1", "a22", "a `-`"),
        ("b_1", "b-1", "b-2", "a `_`"),
        ("007", "7", "123", "a leading zero"),
        (hex, uuid, &uuid.replace('0', "1"), "32 hex digits"),
    ];
    let shop = Shop::start(RULES, |_, found| payments_found(found)).await;
    // Each case has its own path, and so its own control.
    let path = |control: &str| format!("/v1/charges/{control}");
    for (order, stored, control, _) in cases {
        shop.lose(stored_as(order, stored).to(&path(control))).await;
    }
    until_due(&shop.gateway, hex).await;

    let mut doubled = Vec::new();
    for (order, stored, control, _) in cases {
        shop.pay(kept(control).to(&path(control))).await;
        if shop.retry(stored_as(order, stored).to(&path(control)), order).await != 1 {
            doubled.push(order);
        }
    }

    assert_eq!(doubled, [""; 0]);
    for (order, _, _, why) in cases {
        shop.assert_shows(order, why).await;
    }
    assert!(!shop.gateway.look_up("key-M%FCller-1").await.to_string().contains('\u{fffd}'));
}

#[tokio::test]
#[ignore = "is slow: run tests/run.sh"]
async fn a_control_of_another_caller_frees_no_key() {
    let shop = Shop::start(RULES, |_, mut found| {
        found.retain(|it| it["account"] == "bob");
        payments_found(found)
    })
    .await;
    shop.lose(kept("o-1")).await;
    until_due(&shop.gateway, "o-1").await;
    shop.pay(kept("o-2").caller("bob")).await;

    assert_eq!(shop.retry(kept("o-1"), "o-1").await, 1);
    shop.assert_shows("o-1", "of this kind and caller").await;
}

#[tokio::test]
#[ignore = "is slow: run tests/run.sh"]
async fn a_fitting_control_outlasts_other_traffic_and_frees_a_key_without_a_retry() {
    let rules = RULES.replace("every: 1h", "every: 1s");
    let shop = Shop::start(&rules, |_, found| payments_found(found)).await;
    shop.lose(super::payment("00017")).await;
    until_due(&shop.gateway, "00017").await;
    for order in ["1", "00018", "2", "3"] {
        shop.pay(kept(order)).await;
    }
    shop.pay(kept("00019").caller("bob")).await;

    eventually("a release", async || missing(&shop.gateway, "00017").await.is_null()).await;

    assert_eq!(shop.retry(kept("00017"), "00017").await, 2);
}

#[tokio::test]
#[ignore = "is slow: run tests/run.sh"]
async fn only_a_complete_and_fresh_empty_result_frees_a_key() {
    let page = |mut members: Value| {
        members["data"] = json!([]);
        json_answer(&members)
    };
    let cases = Arc::new([
        (page(json!({ "nextToken": "a" })), Some("`/nextToken`")),
        (page(json!({ "cursor": 17 })), Some("`/cursor`")),
        (page(json!({ "meta": { "weiter": ["a"] } })), Some("`/meta/weiter`")),
        (page(json!({ "resume": { "limit": 5 } })), Some("`/resume`")),
        (page(json!({ "page": "a" })), Some("`/page`")),
        (page(json!({ "truncated": true })), Some("`/truncated`")),
        (answer("200 OK", "X-Next-Page: 2\r\n", r#"{"data":[]}"#), Some("`x-next-page`")),
        (answer("200 OK", "X-Has-More: true\r\n", r#"{"data":[]}"#), Some("`x-has-more`")),
        (answer("200 OK", "X-Page-Token: a\r\n", r#"{"data":[]}"#), Some("`x-page-token`")),
        (answer("200 OK", "X-Total-Count: 0\r\n", r#"{"data":[]}"#), None),
        (page(json!({ "success": false })), Some("`/success`")),
        (page(json!({ "isLastPage": false })), Some("`/isLastPage`")),
        (page(json!({ "done": true, "took": 3 })), None),
        (answer("200 OK", "Age: 0\r\n", r#"{"data":[]}"#), Some("from a cache")),
        (answer("404 Not Found", "Age: 7\r\n", ""), Some("from a cache")),
        (json_answer(&json!({ "data": null })), Some("neither an empty list")),
        (json_answer(&json!({})), Some("neither an empty list")),
        (answer("204 No Content", "", ""), Some("neither an empty list")),
        (page(json!({ "object": "list", "url": "/v1/charges", "has_more": false })), None),
        (page(json!({ "count": 0, "cursor": "", "meta": { "page": 1, "per_page": 20 } })), None),
        (answer("404 Not Found", "", r#"{"detail":"Not found."}"#), None),
    ]);
    let replies = Arc::clone(&cases);
    let shop = Shop::start(RULES, move |order, found| match order.strip_prefix("o-") {
        Some(index) => replies[index.parse::<usize>().unwrap()].0.clone(),
        None => payments_found(found),
    })
    .await;
    let orders: Vec<_> = (0..cases.len()).map(|index| format!("o-{index}")).collect();
    for order in &orders {
        shop.lose(kept(order)).await;
    }
    until_due(&shop.gateway, orders.last().unwrap()).await;
    shop.pay(kept("control-1")).await;

    let mut received = Vec::new();
    for order in &orders {
        received.push(shop.retry(kept(order), order).await);
    }

    assert_eq!(received, cases.each_ref().map(|(_, why)| if why.is_some() { 1 } else { 2 }));
    for (order, (_, why)) in orders.iter().zip(&*cases) {
        if let Some(why) = why {
            shop.assert_shows(order, why).await;
        }
    }
    for search in shop.upstream.all().iter().filter(|it| it.target.contains('?')) {
        assert_eq!(search.header("cache-control"), Some("no-cache"));
    }
}

#[tokio::test]
async fn a_payment_is_found_however_the_api_reports_no_match() {
    for (status, body) in [("200 OK", r#"{"data":null}"#), ("200 OK", "{}"), ("204 No Content", "")]
    {
        for list in ["list: /data, ", ""] {
            let rules = RULES.replace("list: /data, ", list).replace("{ref.order}", "{key}");
            let shop = Shop::start(&rules, move |_, found| match found.first() {
                None => answer(status, "", body),
                Some(payment) if list.is_empty() => json_answer(payment),
                Some(_) => payments_found(found),
            })
            .await;
            // The spelling with quotes has no match, either.
            let request = || post("\"k-1\"").header("X-Stored", "k-1");
            shop.lose(request()).await;

            shop.pay(request()).await;

            assert_eq!(shop.upstream.all().iter().filter(|it| !it.target.contains('?')).count(), 1);
        }
    }
}

#[tokio::test]
async fn a_payment_is_found_by_a_search_that_fails_for_values_of_another_shape() {
    type IsValid = fn(&str) -> bool;
    let cases: [(&str, IsValid); 4] = [
        ("1234567890", |it| it.parse::<i32>().is_ok()),
        ("0", |it| it.parse::<i32>().is_ok()),
        ("INV-204", |it| it.len() == 7 && it.starts_with("INV-")),
        ("abcdefab-cdef-7abc-8def-abcdefabcdef", |it| it.len() == 36 && it.contains("-7abc-8")),
    ];
    for (order, is_valid) in cases {
        let shop = Shop::start(RULES, move |value, found| {
            if is_valid(value) { payments_found(found) } else { answer("500 Error", "", "") }
        })
        .await;
        // Every other value with one digit exists.
        for neighbour in 1..=9 {
            shop.pay(kept(&neighbour.to_string())).await;
        }
        shop.lose(kept(order)).await;

        assert_eq!(shop.gateway.ask(&kept(order)).await.json()["order"], order);
        assert_eq!(shop.retry(kept(order), order).await, 1);
    }
}
