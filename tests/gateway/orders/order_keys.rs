//! What counts as an order, and which requests for one get past its protection.

use oncegate_testing::{Config, Gateway, Home, Step, Upstream, post, run};

use super::{ORDER, carts, logged_id, pay};

const IN_BODY: &str = "key: { from: /id, client_key: ignore }";

async fn release(gateway: &Gateway, key: &str) -> i32 {
    let id = gateway.look_up(key).await["id"].take();
    let words = format!("release {} --completed --reason test --yes", id.as_str().unwrap());
    gateway.keys(&words).await.0
}

#[tokio::test]
async fn the_success_of_a_request_without_an_order_is_never_released() {
    let secrets = format!("answer_secrets: ['{}=']", "A".repeat(43));
    for top in ["", &secrets] {
        let upstream = Upstream::start();
        let config = Config::to(upstream.address).durable().top(top);
        let (gateway, _home) =
            Gateway::start(&config.rules(IN_BODY).rules("required: false")).await;
        let (own, order) = (post("own").body("{}"), post("7").body(r#"{"id":7}"#));
        for (key, request, is_order) in [("own", &own, false), ("7", &order, true)] {
            let first = gateway.ask(request).await;
            let shown = gateway.look_up(key).await["response"].take();
            assert_eq!(shown["releasable"], is_order);
            assert_eq!(shown["order"] == true, is_order);
            assert!(!shown["headers"].to_string().contains("expires"), "{shown}");
            let replay = gateway.ask(request).await;
            assert_eq!(replay.lines("idempotency-expires"), first.lines("idempotency-expires"));
            let reused = gateway.ask(&request.clone().to("/v1/charges/other")).await;
            assert_eq!(reused.json().to_string().contains("This order"), is_order);

            assert_eq!(release(&gateway, key).await == 0, is_order);

            gateway.ask(request).await;
            assert_eq!(upstream.executions(key), 1 + usize::from(is_order));
        }
    }
}

#[tokio::test]
async fn a_key_without_an_order_stays_ordinary_after_a_decision_and_an_erasure() {
    let upstream = Upstream::always(vec![Step::Close]);
    let config = Config::to(upstream.address).rules(IN_BODY).rules("required: false");
    let (gateway, _home) = Gateway::start(&config).await;
    let request = post("own").body("{}");
    gateway.ask(&request).await;
    let id = gateway.look_up("own").await["id"].take();
    for words in ["resolve ID --status 201 --yes", "erase ID"] {
        let words = words.replace("ID", id.as_str().unwrap());
        let (exit, text) = gateway.keys(&format!("{words} --reason test")).await;
        assert_eq!(exit, 0, "{text}");
        assert_ne!(release(&gateway, "own").await, 0);
    }
    gateway.ask(&request).await;
    assert_eq!(upstream.count(), 1);
}

#[tokio::test]
async fn a_key_from_the_path_gets_the_warnings_of_an_order() {
    let home = Home::new();
    for (rules, warning) in [
        ("", "order-scope"),
        ("responses: { '409': release }", "a 409 can follow a payment"),
        ("unknown_outcome: retry, fingerprint: { ignore: 'query:at' }", "resend of an order"),
    ] {
        for (from, is_order) in [("path:cart", true), ("query:cart", false)] {
            home.write(
                &carts(&Upstream::start(), &format!("key: {{ from: '{from}' }}, {rules}"))
                    .allow("scope-authorization"),
            );
            if rules.is_empty() {
                home.change("X-Api-Key", "Authorization");
            }
            let output = run(&["check", "--config", home.file().to_str().unwrap()]).await;
            assert_eq!(output.status.success(), !(is_order && rules.is_empty()), "{output:?}");
            let said = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
            assert_eq!(said.contains(warning), is_order, "{said}");
        }
    }
}

#[tokio::test]
async fn an_order_with_another_method_is_counted_without_a_key_header() {
    for rules in [ORDER, "key: { from: 'path:cart' }"] {
        let upstream = Upstream::start();
        let mut config = carts(&upstream, rules);
        config.routes = config.routes.replace("match: {", "match: { methods: [POST],");
        let (gateway, _home) = Gateway::start(&config).await;
        for method in ["GET", "POST", "PUT", "PATCH", "DELETE"] {
            gateway.ask(&pay("7", "").without("Idempotency-Key").method(method)).await;
        }
        gateway.ask(&post("").without("Idempotency-Key").method("PUT")).await;

        assert_eq!(upstream.count(), 6);
        gateway.metric_is("oncegate_keys_ignored_total", &[], 3.0).await;
        let message = "request has an idempotency key, but its route does not protect it";
        assert_eq!(gateway.logged(message).await["method"], "PUT");
    }
}

#[tokio::test]
async fn an_order_behind_a_script_is_refused_unless_a_route_protects_that_path() {
    let upstream = Upstream::start();
    let config = carts(&upstream, ORDER).route(
        "name: script, match: { path: /index.php/v1/charges }, idempotency: { scope: [X-Api-Key] }",
    );
    let config = config.route(
        "name: late, match: { path: /index.php/pay/9 }, idempotency: { scope: [X-Api-Key] }",
    );
    let (gateway, _home) = Gateway::start(&config.allow("path-id")).await;
    for path in ["/index.php/pay/7", "/app.php/pay/7", "/carts/7/complete/index.php"] {
        assert_eq!(gateway.ask(&post("k").to(path)).await.status, 400, "{path}");
    }
    assert_eq!(upstream.count(), 0);
    for path in ["/index.php/v1/charges", "/v1/charges", "/index.php/pay/9", "/index.php/login"] {
        assert_eq!(gateway.ask(&post(path).to(path)).await.status, 201, "{path}");
    }
}

#[tokio::test]
async fn a_request_is_logged_with_the_same_id_in_each_mode() {
    let request = post("k").to("/pay/7").body(r#"{"id":"8"}"#);
    for rules in ["required: true", ORDER, IN_BODY] {
        let upstream = Upstream::start();
        let config = |mode| carts(&upstream, &format!("{rules}, mode: {mode}"));
        let (gateway, home) = Gateway::start(&config("retire")).await;
        let mut ids = Vec::new();
        for mode in ["retire", "bypass", "protect"] {
            home.write(&config(mode));
            gateway.reload().await;
            ids.push(logged_id(&gateway, &request, mode).await);
        }
        assert!(ids.iter().all(|id| id.is_string() && *id == ids[2]), "{rules}: {ids:?}");
        assert_eq!(upstream.count(), 3);
    }
}

#[tokio::test]
async fn a_bypassed_order_is_logged_with_one_id_in_each_spelling() {
    let upstream = Upstream::start();
    let config = carts(&upstream, &format!("{IN_BODY}, mode: bypass"));
    let (gateway, _home) = Gateway::start(&config).await;
    let order = |id: &str| post("k").to("/pay/7").body(format!(r#"{{"id":"{id}"}}"#));

    let plain = logged_id(&gateway, &order("8"), "plain").await;

    assert!(plain.is_string());
    assert_eq!(logged_id(&gateway, &order("8 "), "padded").await, plain);
}

#[tokio::test]
async fn a_bypassed_body_arrives_whole_even_if_it_is_too_large_for_the_log() {
    let upstream = Upstream::start();
    let config = Config::to(upstream.address).rules(IN_BODY);
    let (gateway, _home) =
        Gateway::start(&config.rules("mode: bypass, max_request_body: 1KiB")).await;
    for length in [10, 2000] {
        let body = format!(r#"{{"id":"8","note":"{}"}}"#, "x".repeat(length));
        let (first, rest) = body.split_at(9);
        let mut client = oncegate_testing::Client::connect(gateway.address).await;
        let head =
            "POST /v1/charges HTTP/1.1\r\nHost: a\r\nX-Api-Key: a\r\nTransfer-Encoding: chunked";
        let chunks = format!("9\r\n{first}\r\n{:x}\r\n{rest}\r\n0\r\n\r\n", rest.len());
        client.send_bytes(format!("{head}\r\n\r\n{chunks}").as_bytes()).await;
        assert_eq!(client.answer().await.status, 201);
        assert_eq!(upstream.last().body, body.as_bytes());
    }
    gateway.logged_where("the small one", |it| it["key_id"].is_string()).await;
    assert_eq!(gateway.ask(&post("k").body([b'x'; 2000])).await.status, 201);
}

#[tokio::test]
async fn a_request_with_only_the_paths_part_of_an_optional_key_has_no_key() {
    let bare = pay("7", "").without("Idempotency-Key").body("{}");
    for (key, rules, runs) in [
        ("from: ['path:cart', /id]", "required: false", 2),
        ("from: ['path:cart', /id]", "keyless: { window: 1h }", 1),
        ("from: ['path:cart', /id]", "required: true", 0),
        ("from: ['path:cart', /id], client_key: ignore", "required: false", 0),
        ("from: ['path:cart', 'query:a', /id]", "required: false", 0),
    ] {
        let upstream = Upstream::start();
        let config = carts(&upstream, &format!("key: {{ {key} }}, {rules}"));
        let (gateway, _home) = Gateway::start(&config).await;
        for _ in 0..2 {
            let status = gateway.ask(&bare.clone().to("/carts/7/complete?a=1")).await.status;
            assert_eq!(status == 400, runs == 0, "{key}, {rules}");
        }
        assert_eq!(upstream.count(), runs, "{key}, {rules}");
        if runs == 0 {
            continue;
        }
        gateway.metric_is("oncegate_keys_only_in_path_total", &[("route", "carts")], 2.0).await;
        for request in [bare.clone().body(r#"{"id":1}"#), pay("7", "own").body("{}")] {
            gateway.ask(&request).await;
            assert!(gateway.ask(&request).await.is_replay());
        }
        assert_eq!(upstream.count(), runs + 2);
        assert_eq!(gateway.look_up_on("carts", "own").await["response"]["releasable"], false);
    }
}
