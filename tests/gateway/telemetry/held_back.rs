//! An operator sees each request that a stored response keeps from the API.

use std::time::Duration;

use oncegate_core::domain::Clock;
use oncegate_embedded::{Embedded, Settings};
use oncegate_ledger::{Day, Ledger, Operator, Watch};
use oncegate_testing::{Config, Gateway, Home, Request, Step, Upstream, answer, eventually, post};
use serde_json::{Value, json};

use super::{answered, printed, report, shop, twice};
use crate::orders::{ORDER, carts, pay};

fn redirected(cart: &str, location: &str) -> Request {
    answered(cart, "302").header("X-Location", location)
}

fn row(cause: &str, count: u64, blocked: bool) -> Value {
    json!({ "cause": cause, "count": count, "blocked": blocked })
}

#[tokio::test]
async fn stored_errors_and_reused_orders_are_blocked_and_other_replays_are_not() {
    let upstream = shop();
    let (gateway, _home) = Gateway::start(&carts(&upstream, ORDER)).await;
    twice(&gateway, &answered("1", "201")).await;
    twice(&gateway, &redirected("2", "/thanks/2")).await;
    twice(&gateway, &answered("3", "400")).await;
    assert_eq!(gateway.ask(&answered("3", "201")).await.status, 400);
    assert_eq!(gateway.ask(&answered("1", "201").body("other")).await.code(), "key-reused");
    gateway.ask(&answered("4", "429")).await;
    // A client that chooses its keys can take a new one after `key-reused`.
    twice(&gateway, &post("k").header("X-Status", "500")).await;
    assert_eq!(gateway.ask(&post("k").body("other")).await.code(), "key-reused");
    assert_eq!(upstream.count(), 5);

    for (route, blocked, has_orders) in [("carts", 3.0, 1.0), ("charges", 1.0, 0.0)] {
        gateway.metric_is("oncegate_blocked_total", &[("route", route)], blocked).await;
        gateway.metric_is("oncegate_route_has_orders", &[("route", route)], has_orders).await;
    }
    // A second report counts nothing again.
    for _ in 0..2 {
        let report = report(&gateway).await;
        assert_eq!(report["blocked"], json!({ "carts": 3, "charges": 1 }));
        assert_eq!(report["responses"]["carts"], json!({ "stored": 3, "released": 1 }));
        let rows = [
            ("400", 2, true),
            ("201", 1, false),
            ("302 /thanks/…", 1, false),
            ("key-reused", 1, true),
        ];
        let rows = rows.map(|(cause, count, blocked)| row(cause, count, blocked));
        assert_eq!(report["held_back"]["carts"], json!(rows));
        assert_eq!(report["duplicates_stopped"], json!({ "carts": 4, "charges": 1 }));
        assert_eq!(report["routes"], json!({}));
        let keys = report["blocked_keys"].as_array().unwrap();
        let stored =
            |it: &Value| json!([it["cause"], it["key"]["response"]["status"], it["order"]]);
        let stored: Vec<_> = keys.iter().map(stored).collect();
        let paid = json!(["key-reused", 201, true]);
        assert_eq!(stored, [json!(["400", 400, true]), json!(["500", 500, false]), paid]);
    }
    let text = printed(&gateway).await;
    for part in [
        "3 requests blocked",
        "1 further request for an order",
        "A double payment was stopped.",
        "carts    2          yes          400\n",
        "at the provider",
    ] {
        assert!(text.contains(part), "{text}");
    }
}

#[tokio::test]
async fn the_report_begins_with_the_stored_5xx_and_calls_only_successes_duplicates() {
    let upstream = shop();
    let (gateway, _home) = Gateway::start(&Config::to(upstream.address)).await;
    for status in ["201", "402", "500", "501", "502"].repeat(2) {
        gateway.ask(&post(status).header("X-Status", status).body(status)).await;
    }
    assert_eq!(upstream.count(), 5);

    let (text, report) = (printed(&gateway).await, report(&gateway).await);

    let starts = [
        "Money at risk: 1 payment may have run",
        "2 payments got a 5xx today or yesterday",
        "1 duplicate stopped",
        "2 retries refused",
        "2 requests blocked",
    ];
    let mut lines = text.lines();
    assert!(starts.iter().all(|start| lines.next().unwrap().starts_with(start)), "{text}");
    let declined = gateway.look_up("402").await["id"].take();
    assert!(text.contains("no       402") && !text.contains(declined.as_str().unwrap()), "{text}");
    let counts = ["stored_5xx", "duplicates_stopped", "blocked"].map(|it| &report[it]["charges"]);
    assert_eq!(json!(counts), json!([2, 5, 3]));
    let sums = json!({ "charges": { "duplicates": 1, "refused": 2, "blocked": 2 } });
    assert_eq!(report["held_back_sums"], sums);
}

#[tokio::test]
async fn a_5xx_of_yesterday_is_still_in_the_headline() {
    let upstream = shop();
    let config = Config::to(upstream.address).durable();
    let (gateway, home) = Gateway::start(&config).await;
    gateway.ask(&post("k").header("X-Status", "500")).await;
    assert_eq!(report(&gateway).await["stored_5xx"]["charges"], 1);
    gateway.kill();
    let open = |home: &Home| Embedded::open(&Settings::file(home.ledger())).unwrap();
    let counts = open(&home).watched(2).await.unwrap().remove(0);

    for (days_ago, is_shown) in [(1, true), (2, false)] {
        let home = Home::new();
        let day = Day::before(Clock::system().wall(), Duration::from_hours(24 * days_ago));
        let ledger = open(&home);
        ledger.store_counts(day, "earlier", &counts).await.unwrap();
        ledger.close().await;
        drop(ledger);

        let text = printed(&home.start(&config).await).await;

        assert_eq!(text.starts_with("1 payment got a 5xx today or yesterday"), is_shown, "{text}");
    }
}

#[tokio::test]
async fn a_stored_5xx_counts_once_although_its_client_has_left() {
    let upstream = Upstream::always([vec![Step::Wait], answer("500 Any", "", "")].concat());
    let (gateway, _home) = Gateway::start(&Config::to(upstream.address)).await;
    let client = gateway.send(&post("k")).await;
    upstream.received(1).await;
    drop(client);
    upstream.go();

    assert!(gateway.ask(&post("k")).await.is_replay());

    assert_eq!(report(&gateway).await["stored_5xx"], json!({ "charges": 1 }));
}

#[tokio::test]
async fn a_released_order_leaves_the_list_and_its_count_stays() {
    let upstream = shop();
    let (gateway, _home) = Gateway::start(&carts(&upstream, ORDER)).await;
    twice(&gateway, &answered("1", "400")).await;
    let id = report(&gateway).await["blocked_keys"][0]["id"].take();

    let words = format!("release {} --completed --reason test --yes", id.as_str().unwrap());
    assert_eq!(gateway.keys(&words).await.0, 0);

    assert_eq!(report(&gateway).await["blocked_keys"], json!([]));
    assert_eq!(gateway.ask(&answered("1", "201")).await.status, 201);
    let report = report(&gateway).await;
    assert_eq!((&report["blocked_keys"], &report["blocked"]["carts"]), (&json!([]), &json!(1)));
    assert_eq!(upstream.count(), 2);
}

#[tokio::test]
async fn a_row_has_no_id_no_query_and_no_markup() {
    let upstream = shop();
    let (gateway, _home) = Gateway::start(&carts(&upstream, ORDER)).await;
    let long = "/again".repeat(500);
    let cut = format!("302 {}/…", "/again".repeat(9));
    let cases = [
        ("https://me:pw@shop.test/order/AB3DE/ORD-12/paid/?token=secret", "302 /order/…/…/paid/"),
        ("//shop.test?next=/secret", "302 /"),
        ("/Checkout/ThankYou/pi_3MtwBw#/secret", "302 /Checkout/ThankYou/…"),
        ("/order-received/qwertzuiopasdfgh/done.php", "302 /order-received/…/done.php"),
        ("/u/johanna.schneider-mueller/a-b-c", "302 /u/…/…"),
        ("/cart;jsessionid=secret", "302 /…"),
        ("/<b>/a\u{202e}b/a\u{9b}b/me@shop.test/a, then b", "302 /…/…/…/…/…"),
        ("?order=secret", "302"),
        (&long, &cut),
    ];
    for (cart, (location, _)) in cases.iter().enumerate() {
        twice(&gateway, &redirected(&cart.to_string(), location)).await;
    }

    let rows = report(&gateway).await["held_back"]["carts"].take();

    for (location, cause) in cases {
        assert!(rows.as_array().unwrap().contains(&row(cause, 1, false)), "{location}: {rows}");
    }
}

#[tokio::test]
async fn the_tables_are_bounded_and_lose_no_count_also_after_a_restart() {
    let upstream = shop();
    let config = carts(&upstream, ORDER).durable();
    let (mut gateway, home) = Gateway::start(&config).await;
    for number in 0..48_u8 {
        if number == 24 {
            report(&gateway).await;
            gateway.kill();
            gateway = home.start(&config).await;
        }
        let word: String =
            [b'a' + number / 26, b'a' + number % 26].map(char::from).iter().collect();
        twice(&gateway, &redirected(&word, &format!("/{word}"))).await;
        twice(&gateway, &answered(&number.to_string(), &(450 + u16::from(number)).to_string()))
            .await;
        if number % 16 == 0 {
            report(&gateway).await;
        }
    }

    let report = report(&gateway).await;

    let rows = report["held_back"]["carts"].as_array().unwrap();
    assert_eq!(rows.len(), 22);
    assert_eq!([&rows[20]["cause"], &rows[21]["cause"]], ["3xx", "4xx"]);
    assert_eq!(rows.iter().map(|row| row["count"].as_u64().unwrap()).sum::<u64>(), 96);
    assert_eq!(report["blocked"]["carts"], 48);
    // Each of the two processes has stored its ten newest keys.
    let keys = report["blocked_keys"].as_array().unwrap().iter();
    let mut causes: Vec<u16> =
        keys.map(|it| it["cause"].as_str().unwrap().parse().unwrap()).collect();
    causes.sort_unstable();
    assert_eq!(causes, (464..474).chain(488..498).collect::<Vec<_>>());
}

#[tokio::test]
async fn a_frequent_row_enters_a_full_table() {
    let upstream = shop();
    let (gateway, _home) = Gateway::start(&carts(&upstream, ORDER)).await;
    for word in ('a'..='y').map(String::from) {
        twice(&gateway, &redirected(&word, &format!("/{word}"))).await;
    }
    for cart in 0..6 {
        twice(&gateway, &redirected(&cart.to_string(), "/cart")).await;
        if cart == 2 {
            report(&gateway).await;
        }
    }
    assert_eq!(report(&gateway).await["held_back"]["carts"][0], row("302 /cart", 6, false));
}

#[tokio::test]
async fn shadow_mode_shows_what_the_api_responded_and_proposes_no_release() {
    let upstream = shop();
    let config = carts(&upstream, &format!("mode: watch, {ORDER}")).rules("mode: watch");
    let (gateway, _home) = Gateway::start(&config).await;
    gateway.ask(&answered("1", "400")).await;
    let is_remembered = async || gateway.ask_api("/api/v1/keys").await["keys"] != json!([]);
    eventually("a record of the first request", is_remembered).await;

    gateway.ask(&redirected("1", "/thanks/1?token=secret")).await;
    gateway.ask(&answered("1", "201").body("other")).await;

    let rows = json!([
        { "cause": "400", "then": "302 /thanks/…", "count": 1, "blocked": true, "refused": true },
        { "cause": "key-reused after 400", "then": "201", "count": 1, "blocked": true },
    ]);
    let has_rows = async || report(&gateway).await["would_hold_back"]["carts"] == rows;
    eventually("both rows", has_rows).await;
    assert_eq!(upstream.count(), 3);
    assert_eq!(report(&gateway).await["blocked"], json!({}));
    let text = printed(&gateway).await;
    assert!(text.contains("400, then 302 /thanks/…\n"), "{text}");
    assert!(text.contains("Up to 1 retry in 7 days"), "{text}");
    assert!(text.contains("Only the shop's code can tell") && !text.contains("release"), "{text}");
}

#[tokio::test]
async fn shadow_mode_has_a_row_for_a_retry_after_a_lost_response() {
    let upstream = Upstream::always(vec![Step::Close]);
    let config = carts(&upstream, &format!("mode: watch, {ORDER}")).rules("mode: watch");
    let (gateway, _home) = Gateway::start(&config).await;
    for _ in 0..2 {
        gateway.ask(&pay("1", "k")).await;
    }

    let row = json!({ "cause": "no response", "then": "no response", "count": 1, "blocked": null,
                      "refused": true });
    let has_row = async || report(&gateway).await["would_hold_back"]["carts"][0] == row;
    eventually("the row", has_row).await;
    assert_eq!(upstream.count(), 2);
}

#[tokio::test]
async fn the_gateway_warns_if_a_route_of_orders_only_releases() {
    const WARNING: &str = "only releases its responses";
    let upstream = shop();
    let released = "responses: { '402': release }";
    let config = carts(&upstream, &format!("{ORDER}, {released}")).rules(released);
    let (gateway, _home) = Gateway::start(&config).await;
    let repeat = async |times: usize, request: Request| {
        for _ in 0..times {
            gateway.ask(&request).await;
        }
    };
    repeat(20, post("k").header("X-Status", "402")).await;
    repeat(20, answered("1", "429")).await;
    repeat(19, answered("1", "402")).await;
    repeat(1, answered("1", "201")).await;
    repeat(18, answered("2", "402")).await;
    repeat(1, answered("2", "402").header("X-Request-Id", "nineteenth")).await;
    repeat(22, answered("3", "402")).await;
    repeat(1, answered("3", "402").header("X-Request-Id", "last")).await;
    gateway.logged_where("the last request", |event| event["request_id"] == "last").await;

    let log = gateway.log_text();

    assert_eq!(log.matches(WARNING).count(), 1, "{log}");
    assert!(log.find("nineteenth").unwrap() < log.find(WARNING).unwrap(), "{log}");
    assert_eq!(upstream.count(), 102);
}

#[tokio::test]
async fn the_stored_counts_are_no_key_in_the_metrics() {
    let upstream = Upstream::scripted(|_| vec![Step::Close]);
    let (gateway, _home) = Gateway::start(&Config::to(upstream.address)).await;
    gateway.ask(&post("lost")).await;
    // The refusal is counted, and the report stores that.
    gateway.ask(&post("lost")).await;
    assert_eq!(report(&gateway).await["duplicates_stopped"]["charges"], 1);
    // This shows that the gauges were read after the counts were stored.
    gateway.ask(&post("later")).await;
    gateway.metric_is("oncegate_keys_stored", &[("state", "unknown")], 2.0).await;

    let completed = gateway.metric("oncegate_keys_stored", &[("state", "completed")]).await;
    assert_eq!(completed.to_string(), "0");
}
