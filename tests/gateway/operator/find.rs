//! Support finds a payment by its key or a reference, and learns what the search could not see.

use oncegate_testing::{Config, Gateway, Request, Step, Upstream, answer, post};
use serde_json::json;

use super::{SECRET, find, keys};
use crate::outcomes::moved;

const ALWAYS: &str = "store_key: always, references: { order: /order }";

#[tokio::test]
async fn an_order_that_was_paid_under_two_keys_is_found_and_named_as_such() {
    let upstream = Upstream::scripted(|received| match (received.key(), &*received.target) {
        ("lost", _) => vec![Step::Reset],
        ("declined", _) => answer("402 Payment Required", "", ""),
        ("moved", "/v1/charges") => moved("charges/"),
        _ => answer("201 Created", "", "paid"),
    });
    let config = Config::to(upstream.address).rules(ALWAYS).top(SECRET);
    let (gateway, _home) = Gateway::start(&config).await;
    let order = r#"{"order": "=o-4711"}"#;
    for key in ["\"a, b\"", "lost", "declined", "moved"] {
        gateway.ask(&post(key).body(order)).await;
    }
    gateway.ask(&post("moved").to("/v1/charges/").body(order)).await;
    gateway.ask(&post("other").body(r#"{"order": "=o-47110"}"#)).await;

    let (code, found) = find(&gateway, "=o-4711").await;
    assert_eq!((code, &found["complete"], &found["paid"]), (0, &json!(true), &json!(2)), "{found}");
    assert_eq!(found["keys"].as_array().unwrap().len(), 5, "{found}");
    assert_eq!(find(&gateway, "a, b").await.1["paid"], 1);
    let table = keys(&gateway, &["find", "=o-4711"], "").await;
    assert!(table.error.contains("PAID 2 TIMES") && table.text.contains(" 402 "), "{table:?}");
    let sheet = keys(&gateway, &["find", "other", "--csv"], "").await.text;
    assert!(sheet.ends_with(",'201,,,'=o-47110,key\n"), "{sheet}");
    let none = keys(&gateway, &["find", "o-4712"], "").await;
    assert!(none.code == 3 && none.error.starts_with("Not found."), "{none:?}");
    let found = keys(&gateway, &["find", "other"], "").await;
    for (told, has_hint) in [(&none.error, true), (&found.error, false)] {
        assert!(told.contains("keys that have expired, or were released"), "{told}");
        assert_eq!(told.contains("`oncegate keys lookup`"), has_hint, "{told}");
    }
    assert_eq!(keys(&gateway, &["find", &"a".repeat(1025)], "").await.code, 2);
    assert!(!gateway.log_text().contains("o-4711"));

    let id = gateway.look_up("other").await["id"].as_str().unwrap().to_owned();
    assert_eq!(gateway.keys(&format!("erase {id} --reason r --yes")).await.0, 0);
    assert_eq!(find(&gateway, "=o-47110").await.0, 4);
    assert_eq!(upstream.count(), 6);
}

#[tokio::test]
async fn a_search_that_cannot_see_some_keys_never_says_not_found() {
    let upstream = Upstream::always(answer("201 Created", "", "paid"));
    let watched = "name: watched, match: { path_prefix: /watched }, \
        idempotency: { scope: none, mode: watch }";
    let config = Config::to(upstream.address).rules("store_key: true").route(watched);
    let (gateway, _home) = Gateway::start(&config).await;
    gateway.ask(&post("k")).await;

    let unsure = keys(&gateway, &["find", "k"], "").await;
    assert_eq!((unsure.code, &*unsure.text), (4, ""), "{unsure:?}");
    assert!(!unsure.error.to_lowercase().contains("not found"), "{unsure:?}");
    for unseen in ["store no keys: watched.", "completed keys: charges.", ": 1 on charges."] {
        assert!(unsure.error.contains(unseen), "{unsure:?}");
    }
}

#[tokio::test]
async fn a_joined_key_is_found_by_each_part() {
    let upstream = Upstream::always(answer("201 Created", "", "paid"));
    let rules = "store_key: always, key: { from: [/shop, /order], client_key: ignore }";
    let (gateway, _home) = Gateway::start(&Config::to(upstream.address).rules(rules)).await;
    let request = Request::new("POST", "/v1/charges")
        .header("Content-Type", "application/json")
        .body(r#"{"shop": "north", "order": " 26/7 "}"#);
    assert_eq!(gateway.ask(&request).await.status, 201);

    for text in ["north", "26/7", "north/26%2F7"] {
        let (_, found) = find(&gateway, text).await;
        assert_eq!((found["keys"].as_array().unwrap().len(), &found["paid"]), (1, &json!(1)));
    }
    assert_eq!(find(&gateway, "26").await.0, 3);
    assert_eq!(find(&gateway, "#26/07").await.1["near"][0]["by"], "spelling");
}

#[tokio::test]
async fn keys_that_lack_the_reference_for_their_order_make_a_search_incomplete() {
    let both = "references: { order: /order, customer: /customer, amount: /amount }";
    let invoice = "references: { invoice: /order, total_cents: /amount }";
    let is_key = "key: { from: /id, client_key: ignore }, references: { order: /order }";
    let too_long = format!(r#"{{"order": "{}"}}"#, "A".repeat(129));
    for (rules, body, is_complete) in [
        (both, r#"{"order_id": "A-17", "amount": 5}"#, false),
        (both, r#"{"order": ["A-17"]}"#, false),
        (both, &*too_long, false),
        (both, r#"{"order": "B-2"}"#, true),
        (invoice, r#"{"amount": 5}"#, false),
        (invoice, r#"{"order": "B-2"}"#, true),
        ("references: { amount: /amount }", r#"{"order": "A-17", "amount": 5}"#, false),
        ("required: true", r#"{"order": "A-17"}"#, false),
        (is_key, r#"{"id": "B-2"}"#, true),
    ] {
        let upstream = Upstream::always(answer("201 Created", "", "paid"));
        let config = Config::to(upstream.address).rules("store_key: always").rules(rules);
        let (gateway, _home) = Gateway::start(&config).await;
        for key in ["one", "two"] {
            assert_eq!(gateway.ask(&post(key).body(body)).await.status, 201);
        }

        let found = keys(&gateway, &["find", "A-17"], "").await;

        assert_eq!(found.code, if is_complete { 3 } else { 4 }, "{rules} {body}: {found:?}");
        assert_eq!(found.error.contains("Not found"), is_complete, "{found:?}");
        assert_eq!(found.error.contains("`references`: 2 on charges."), !is_complete, "{found:?}");
    }
}

#[tokio::test]
async fn an_incomplete_search_names_a_request_that_has_no_order() {
    let long = format!("/v1/charges/\"\u{9b}2J\u{2028}\u{202e}{}", "x".repeat(30_000));
    for (path, start, end) in [
        ("/v1/charges/ch_1/capture", "`POST /v1/charges/ch_1/capture", "capture` on charges"),
        (&*long, "`POST /v1/charges/\"%C2%9B2J%E2%80%A8%E2%80%AExx", "x…` on charges"),
    ] {
        let upstream = Upstream::always(answer("201 Created", "", "paid"));
        let (gateway, _home) = Gateway::start(&Config::to(upstream.address).rules(ALWAYS)).await;
        gateway.ask(&post("charge").body(r#"{"order": "B-2"}"#)).await;
        let capture = post("capture").to(&format!("{path}?token=in-the-query")).body("{}");
        assert_eq!(gateway.ask(&capture).await.status, 201);

        let found = keys(&gateway, &["find", "A-17"], "").await;

        assert_eq!(found.code, 4, "{found:?}");
        let line = found.error.lines().find(|line| line.contains("such as a capture")).unwrap();
        assert!(line.contains(start) && line.contains(end), "{line}");
        assert!(line.len() < 1500 && !line.contains("in-the-query"), "{line}");
        assert_eq!(find(&gateway, "A-17").await.1["unseen"].as_array().unwrap().len(), 1);
    }
}

#[tokio::test]
async fn another_spelling_or_an_id_is_a_near_match_and_never_a_match() {
    let upstream = Upstream::always(answer("201 Created", "", "paid"));
    let config = Config::to(upstream.address).rules(ALWAYS).top(SECRET);
    let (gateway, _home) = Gateway::start(&config).await;
    for (key, order) in [("first", "ORD-1204"), ("second", "0042"), ("third", "Заказ-7")] {
        gateway.ask(&post(key).body(json!({ "order": order }).to_string().as_str())).await;
    }
    let id = gateway.look_up("first").await["id"].as_str().unwrap().to_owned();

    for (text, by, key) in [
        ("ord-1204", "spelling", "first"),
        ("#ORD-1204", "spelling", "first"),
        ("\"ORD-1204\"", "spelling", "first"),
        ("“ORD–1204”.", "spelling", "first"),
        ("ORD-12\u{200b}04\u{3164}", "spelling", "first"),
        ("ＯＲＤ　１２０４", "spelling", "first"),
        ("1204", "spelling", "first"),
        ("FIRST", "spelling", "first"),
        ("42", "spelling", "second"),
        ("Order 42", "spelling", "second"),
        ("заказ 7", "spelling", "third"),
        (&*id, "id", "first"),
        (&*format!("{}…", id[..8].to_uppercase()), "id", "first"),
    ] {
        let (code, found) = find(&gateway, text).await;
        assert_eq!((code, &found["keys"], &found["paid"]), (3, &json!([]), &json!(0)), "{text}");
        let [near] = &found["near"].as_array().unwrap()[..] else { panic!("{text}: {found}") };
        assert_eq!((&near["by"], &near["key"]["request"]["key"]), (&json!(by), &json!(key)));
    }
    for text in ["ORD-124", "INV-1204", "ORD", "420", "#", "0"] {
        assert_eq!(find(&gateway, text).await.1["near"], json!([]), "{text}");
    }
    let show = format!("oncegate keys show {id}");
    for (text, wanted) in [("ord-1204", "order=ORD-1204"), (&*id, &*show)] {
        let told = keys(&gateway, &["find", text], "").await;
        assert!(told.text.is_empty() && told.error.contains(wanted), "{told:?}");
        assert!(told.error.starts_with("No exact match."), "{told:?}");
    }
    assert!(!keys(&gateway, &["find", "ord-1204", "--csv"], "").await.text.contains(&id));

    for number in 0..21 {
        gateway.ask(&post(&format!("k{number}")).body(r#"{"order": "42"}"#)).await;
    }
    let (code, found) = find(&gateway, "0042").await;
    let counts = ["keys", "near"].map(|name| found[name].as_array().unwrap().len());
    assert_eq!((code, counts, &found["more_near"]), (0, [1, 20], &json!(true)));
}

#[tokio::test]
async fn a_success_beside_a_key_that_may_have_run_gets_a_warning() {
    let upstream = crate::telemetry::shop();
    let (gateway, _home) = Gateway::start(&Config::to(upstream.address).rules(ALWAYS)).await;
    for (order, warns) in [
        ("500-201", true),
        ("502-201", true),
        ("500-502", true),
        ("402-201", false),
        ("402-500", false),
    ] {
        for status in order.split('-') {
            let request = post(&format!("{order}.{status}")).header("X-Status", status);
            gateway.ask(&request.body(json!({ "order": order }).to_string())).await;
        }
        let told = keys(&gateway, &["find", order], "").await;
        assert_eq!((told.code, told.error.contains("may be paid twice")), (0, warns), "{told:?}");
    }
}

#[tokio::test]
async fn the_text_calls_no_order_paid_after_a_redirect_and_the_json_still_counts_it() {
    let upstream = Upstream::always(answer("303 See Other", "Location: /address\r\n", ""));
    let (gateway, _home) = Gateway::start(&Config::to(upstream.address).rules(ALWAYS)).await;
    for key in ["one", "two"] {
        gateway.ask(&post(key).body(r#"{"order": "17"}"#)).await;
    }

    let told = keys(&gateway, &["find", "17"], "").await;

    assert_eq!(told.text.matches("303 redirect").count(), 2, "{told:?}");
    assert!(told.error.contains("2 of the matches got a redirect"), "{told:?}");
    assert!(!told.error.contains("PAID") && !told.error.contains("success"), "{told:?}");
    let (_, found) = find(&gateway, "17").await;
    assert_eq!((&found["paid"], &found["redirected"]), (&json!(2), &json!(2)));
}
