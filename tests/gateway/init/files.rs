//! The files that `init` writes from recipes stop a double charge, and let a failed payment be repeated.

use oncegate_testing::{Request, Step, Upstream, answer, post};

use super::{form, start};

const HTML: &str = "Content-Type: text/html; charset=UTF-8\r\n";

/// Responds as the field `card` says, like a Django shop.
fn shop() -> Upstream {
    Upstream::scripted(|it| match String::from_utf8_lossy(&it.body).rsplit("card=").next() {
        Some("typo") => answer("422 Invalid", HTML, "form"),
        Some("page") => answer("200 OK", HTML, "form"),
        Some("crash") => answer("500 Error", HTML, "the provider timed out"),
        Some("timeout") => answer("504 Timeout", HTML, ""),
        Some("lost") => vec![Step::Close],
        Some(_) | None => answer("302 Found", "Location: /thanks/\r\nSet-Cookie: note=1\r\n", ""),
    })
}

#[tokio::test]
async fn an_order_is_paid_again_only_after_a_decline_or_invalid_input() {
    let upstream = Upstream::start();
    let flags = "order --path /pay --method PUT --order /id --caller X-Secret-Key \
                 --decline /state=declined,400";
    let (gateway, _home) = start(flags, &upstream).await;
    for (order, (first, runs)) in [
        (answer("200 OK", "", r#"{"state":"declined"}"#), 2),
        (answer("400 Invalid", "", ""), 2),
        (answer("200 OK", "", r#"{"state":"paid"}"#), 1),
        (answer("500 Error", "", r#"{"state":"declined"}"#), 1),
        (answer("503 Busy", "Retry-After: 1\r\n", ""), 1),
        (answer("504 Timeout", "", ""), 1),
        (vec![Step::Close], 1),
    ]
    .into_iter()
    .enumerate()
    {
        let pay = |card: u8| {
            let body = format!(r#"{{"id":{order},"card":{card}}}"#);
            Request::new("PUT", "/pay").header("X-Secret-Key", "1").body(body)
        };
        let before = upstream.count();
        upstream.now(move |_| first.clone());
        gateway.ask(&pay(1).header("Idempotency-Key", "a")).await;
        upstream.now(|_| answer("200 OK", "", "{}"));
        for retry in [pay(2), pay(2).header("Idempotency-Key", "b"), pay(1)] {
            gateway.ask(&retry).await;
        }
        assert_eq!(upstream.count() - before, runs, "{order}");
    }
    assert_eq!(gateway.ask(&Request::new("PUT", "/pay/coupon").body("{}")).await.status, 200);
}

#[tokio::test]
async fn an_order_is_paid_once_in_all_versions_of_its_path_and_blocks_no_invoice() {
    let upstream = Upstream::start();
    let flags =
        "order --path /v1/pay --path /v2/pay --path /v2/invoices/pay --order /id --caller X-Apikey";
    let (gateway, _home) = start(flags, &upstream).await;
    for (path, runs) in [("/v1/pay", 1), ("/v2/pay", 1), ("/v2/invoices/pay", 2)] {
        gateway.ask(&Request::new("POST", path).header("X-Apikey", "1").body(r#"{"id":7}"#)).await;
        assert_eq!(upstream.count(), runs, "{path}");
    }
}

#[tokio::test]
async fn a_key_runs_once_in_all_versions_of_its_path() {
    let upstream = Upstream::start();
    let flags = "keys --path /v1/sales --path /v2/sales --path /v2/refunds --caller X-Api-Key";
    let (gateway, _home) = start(flags, &upstream).await;
    for (path, runs) in [("/v1/sales", 1), ("/v2/sales", 1), ("/v2/refunds", 2)] {
        gateway.ask(&post("k").to(path)).await;
        assert_eq!(upstream.count(), runs, "{path}");
    }
}

#[tokio::test]
async fn a_corrected_form_pays_its_order_and_a_timeout_never_frees_it() {
    for (html, after_page) in [("no", 1), ("yes", 2)] {
        let upstream = shop();
        let flags = format!(
            "order --path /checkout/ --order form:order --caller cookie:sessionid --decline 402,422 \
             --release-html {html} --allow order-scope"
        );
        let (gateway, _home) = start(&flags, &upstream).await;
        for (card, runs) in
            [("typo", 2), ("page", after_page), ("crash", 1), ("timeout", 1), ("lost", 1)]
        {
            let before = upstream.count();
            for (token, typed) in [(1, card), (2, "good"), (3, "good")] {
                let fields = format!("csrfmiddlewaretoken={token}&order={card}&card={typed}");
                let response = gateway.ask(&form(&fields)).await;
                let is_confirmed = response.header("set-cookie") == Some("note=1");
                assert_eq!(is_confirmed, runs == 2 && token > 1, "{card} {token}");
            }
            assert_eq!(upstream.count() - before, runs, "{html} {card}");
        }
    }
}

#[tokio::test]
async fn a_double_click_on_a_form_pays_once_and_shows_the_confirmation() {
    let upstream = shop();
    let (gateway, _home) =
        start("form --path /checkout/ --caller cookie:sessionid", &upstream).await;
    for (token, host) in [(1, "shop.example"), (1, "www.shop.example")] {
        let click = form(&format!("csrfmiddlewaretoken={token}&card=good"));
        let click = click.without("Host").header("Host", host);
        assert_eq!(gateway.ask(&click).await.header("set-cookie"), Some("note=1"));
    }
    let guest = form("card=good").without("Cookie").header("Accept", "text/html");
    assert!(gateway.ask(&guest).await.header("content-type").unwrap().starts_with("text/html"));
    assert_eq!(upstream.count(), 1);
}

const KEYS: &str = "keys --path /pay --caller none";

fn keyed(key: &str, body: &str) -> Request {
    let media = if body.starts_with('{') { "json" } else { "x-www-form-urlencoded" };
    Request::new("POST", "/pay")
        .header("Content-Type", format!("application/{media}"))
        .header("Idempotency-Key", key)
        .body(body)
}

#[tokio::test]
async fn a_retry_may_reorder_its_json_but_another_payment_is_refused() {
    let upstream = Upstream::start();
    let (gateway, _home) = start(KEYS, &upstream).await;
    let pairs = [
        (r#"{"amount":5,"to":"b"}"#, r#"{"to":"b", "amount":5}"#, 201),
        (r#"{"to":9007199254740992}"#, r#"{"to":9007199254740993}"#, 422),
        (r#"{"to":100000000000000000000001}"#, r#"{"to":100000000000000000000002}"#, 422),
        (r#"{"a":0.1}"#, r#"{"a":0.10000000000000000001}"#, 422),
        (r#"{"a":1,"a":2}"#, r#"{"a":2,"a":1}"#, 422),
        (r#"{"a":1,"a":2}"#, r#"{"a":2}"#, 422),
        (r#"{"a":[1,2]}"#, r#"{"a":[2,1]}"#, 422),
        (r#"{"a":1"#, r#"{"a": 1"#, 422),
        ("amount=5&to=b", "amount=6&to=b", 422),
        ("amount=5&to=b", "to=b&amount=5", 422),
    ];
    for (index, (first, second, status)) in pairs.into_iter().enumerate() {
        let key = &format!("key-{index}");
        assert_eq!(gateway.ask(&keyed(key, first)).await.status, 201, "{first}");
        assert_eq!(gateway.ask(&keyed(key, second)).await.status, status, "{second}");
        assert!(gateway.ask(&keyed(key, first)).await.is_replay(), "{first}");
    }
    assert_eq!(upstream.count(), 10);
}

#[tokio::test]
async fn the_retry_of_a_500_is_sent_only_with_its_flag() {
    for (flag, status, calls) in [("", 500, 1), (" --resend-500", 201, 2)] {
        let upstream = Upstream::always(answer("500 Error", "", "rolled back"));
        let (gateway, _home) =
            start(&format!("{KEYS} --api-keeps-keys 24h{flag}"), &upstream).await;
        let payment = keyed("order-1", "{}");
        assert_eq!(gateway.ask(&payment).await.status, 500);

        upstream.now(|_| answer("201 Created", "", "{}"));
        assert_eq!(gateway.ask(&payment).await.status, status);
        assert!(gateway.ask(&payment).await.is_replay());
        assert_eq!(upstream.executions("order-1"), calls);
    }
}

#[tokio::test]
async fn a_key_in_another_header_and_method_pays_once_after_its_approval() {
    let upstream = Upstream::start();
    let flags = "keys --path / --caller none --method POST,PUT --key X-Bank-Key";
    let (gateway, _home) = start(flags, &upstream).await;
    for (method, calls) in [("POST", 2), ("PUT", 4)] {
        let pay = Request::new(method, "/pay").header("X-Bank-Key", method).body("{}");
        upstream.now(|_| answer("428 Precondition Required", "", ""));
        assert_eq!(gateway.ask(&pay).await.status, 428);
        upstream.now(|_| answer("200 OK", "", "{}"));
        let approved = pay.header("X-Approval", "yes");
        assert_eq!(gateway.ask(&approved).await.status, 200);
        assert!(gateway.ask(&approved).await.is_replay());
        assert_eq!(upstream.count(), calls);
    }
    assert_eq!(gateway.ask(&Request::new("GET", "/pay")).await.status, 200);
}

#[tokio::test]
async fn stored_keys_are_replayed_after_a_file_gets_the_lines_for_json_and_428() {
    let upstream = Upstream::start();
    let (gateway, home) = start(KEYS, &upstream).await;
    gateway.kill();
    let new = std::fs::read_to_string(home.file()).unwrap();
    let is_old = |line: &&str| !line.contains("body: json") && !line.contains("\"428\"");
    let old: String = new.split_inclusive('\n').filter(is_old).collect();
    assert_eq!(old.lines().count() + 2, new.lines().count());
    for (text, is_replay) in [(&old, false), (&new, true)] {
        let gateway = home.start_with(text).await;
        for request in [keyed("json", r#"{"b":1, "a":2}"#), keyed("form", "b=1&a=2")] {
            assert_eq!(gateway.ask(&request).await.is_replay(), is_replay);
        }
        // A key keeps the comparison of its first request.
        assert_eq!(gateway.ask(&keyed("json", r#"{"a":2,"b":1}"#)).await.status, 422);
        assert_eq!(upstream.count(), 2);
        gateway.kill();
    }
}
