//! What `try` says about responses that block an order, or free it.

use oncegate_testing::{Config, Gateway, Home, Request, Upstream, answer, post};
use serde_json::json;

use super::{Tried, file, try_in, try_with, with_json, without_key};

const NOTHING_PAID: &str = "Nothing-Paid: true\r\n";

fn orders() -> Config {
    file("key: { from: /order, client_key: ignore }, responses: { 402: release }")
        .rules("retention: { completed: 90d, unknown: never }, max_stored_body: 1KiB")
        .rules(
            "response_rules: [{ status: 2xx, body: { /approved: false }, then: release }, \
             { status: 408, then: unknown }, \
             { status: 4xx, header: { Nothing-Paid: 'true' }, then: release }]",
        )
}

fn order(id: usize) -> Request {
    with_json(without_key(), &format!(r#"{{"order":{id}}}"#))
}

async fn try_response(config: &Config, request: Request, response: &str) -> Tried {
    let home = Home::new();
    home.write(config);
    home.save("response", response);
    let option = format!("--response={}", home.path().join("response").display());
    try_in(&home, &[request], &["--json", &option]).await
}

#[tokio::test]
async fn an_order_says_which_refusals_block_it_and_for_how_long() {
    let tried = try_with(&orders(), &[order(1)]).await;
    tried.assert_in(
        "notes",
        &[
            "like 200, 302, 400, 404, 409, 422 or 500, a corrected request is blocked for 90d",
            "After 503, it is blocked while the outcome is unknown. After 402, it runs.",
            "by `/approved` and `nothing-paid`",
        ],
    );
    assert!(!try_with(&file(""), &[post("k")]).await.text.contains("blocked"));
}

#[tokio::test]
async fn each_setting_that_releases_a_success_is_an_assumption() {
    let tried = try_with(&orders(), &[order(1)]).await;
    tried.assert_in("stand_ins", &["has paid fits `response_rules[0]` (by `/approved`). Such"]);
    let rules =
        "responses: { 303: release }, response_rules: [{ header: { Again: a }, then: release }]";
    let tried = try_with(&file(rules), &[post("k")]).await;
    tried.assert_in("stand_ins", &["`response_rules[0]` (by `again`) or `responses.303`"]);
}

#[tokio::test]
async fn try_predicts_what_the_real_gateway_does_with_a_response() {
    let (api, large) = (Upstream::start(), "a".repeat(2000));
    let (gateway, _home) =
        Gateway::start(&Config { endpoints: vec![api.address], ..orders() }).await;
    let in_use = r#"{"code":"idempotency_in_flight"}"#;
    let responses = [
        ("400 Bad Request", "", "secret", "store", "By default, this response is final for 90d"),
        ("400 Bad Request", NOTHING_PAID, "secret", "release", "By `response_rules[2]`"),
        ("402 Payment Required", "", "", "release", "By `responses`"),
        ("200 OK", "", r#"{"approved":false}"#, "release", "only if nothing was paid"),
        ("302 Found", "Location: /secret\r\n", "", "store", "the order is blocked"),
        ("200 OK", "", &large, "store", "`max_stored_body`"),
        ("504 Gateway Timeout", "", "", "unknown", "an operator decides"),
        ("409 Conflict", NOTHING_PAID, in_use, "unknown", "still in use"),
    ];
    for (id, (status, lines, body, effect, advice)) in responses.into_iter().enumerate() {
        let text = format!("HTTP/1.1 {status}\r\n{lines}\r\n{body}");
        let tried = try_response(&orders(), order(id), &text).await;
        let (before, body) = (api.count(), body.to_owned());
        api.now(move |_| answer(status, lines, &body));
        let statuses = [gateway.ask(&order(id)).await.status, gateway.ask(&order(id)).await.status];

        tried.assert(0, "response", (api.count() - before).try_into().unwrap(), &[advice]);
        assert_eq!(tried.case("response")["statuses"], json!(statuses), "{status}");
        assert_eq!(tried.json()["response"], effect, "{status}");
        assert!(!tried.text.contains("secret") && !tried.text.contains("twice"), "{}", tried.text);
    }
}

#[tokio::test]
async fn a_corrected_request_is_not_called_blocked_after_a_response_that_frees_its_order() {
    let home = Home::new();
    home.write(&orders());
    home.save("response", format!("HTTP/1.1 400 Bad Request\r\n{NOTHING_PAID}"));
    let option = format!("--response={}", home.path().join("response").display());
    let corrected = with_json(without_key(), r#"{"order":1,"email":"a"}"#);
    let tried = try_in(&home, &[order(1), corrected], &["--json", &option]).await;
    tried.assert(0, "again", 1, &["after that one, this request runs"]);
}

#[tokio::test]
async fn a_403_is_final_only_for_a_request_with_a_key() {
    let config = file("keyless: { window: 1m }");
    for (request, runs, effect) in [(post("k"), 1, "store"), (without_key(), 2, "release")] {
        let tried = try_response(&config, request, "HTTP/1.1 403 Forbidden").await;
        assert_eq!(tried.json()["response"], effect);
        assert_eq!(tried.case("response")["runs"], runs, "{}", tried.text);
    }
}

#[tokio::test]
async fn a_resend_after_a_response_is_no_release() {
    let config = file("unknown_outcome: { retry: { within: 1h } }");
    let tried = try_response(&config, post("k"), "HTTP/1.1 504 Gateway Timeout").await;
    tried.assert(0, "response", 2, &["outcome unknown", "allows this resend"]);
    assert_eq!(tried.json()["response"], "unknown");
}

#[tokio::test]
async fn a_response_is_read_as_tools_print_it() {
    for text in [
        "HTTP/2 200 \ncontent-encoding: gzip\ncontent-length: 38\n\nBODY\n",
        "HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\nBODY",
        "HTTP/1.1 200 Connection established\n\nHTTP/2 200\n\nBODY",
        "\u{feff}\n# Declined\n:status: 200\nserver: a\n\n\nBODY\n\n",
    ] {
        let text = text.replace("BODY", r#"{"approved":false}"#);
        assert_eq!(try_response(&orders(), order(1), &text).await.json()["response"], "release");
    }
    for (text, said) in [
        ("", "it has no response"),
        ("{\"secret\":1}", "line 1: write a status line"),
        ("HTTP/2 400\nsecret", "line 2: write a header"),
        ("HTTP/2 400\nServer: a\n\nNothing-Paid: secret\n\n{}", "line 4: this looks like a header"),
        ("HTTP/2 302\nLocation: /secret\n\nHTTP/2 200\n\na", "line 4: a second response"),
        ("HTTP/2 200\nContent-Length: 18\n", "but no body"),
        ("HTTP/1.1 200 OK\nTransfer-Encoding: chunked\n\n2\n{}\n0\n\n", "line 6: the body is in"),
    ] {
        try_response(&orders(), order(1), text).await.assert_refused(said);
    }
}

#[tokio::test]
async fn a_request_near_a_route_of_orders_gets_a_route_of_its_own() {
    for request in [order(1).to("/v1/refunds"), order(1).method("DELETE")] {
        try_with(&orders(), &[request]).await.assert(1, "retry", 2, &["a new route, with its own"]);
    }
    let tried = try_with(&file(""), &[post("k").to("/v1/refunds")]).await;
    tried.assert(1, "retry", 2, &["If the request belongs there, add its path"]);
}

#[tokio::test]
async fn a_route_with_an_id_in_its_path_is_not_approved() {
    let config = file("")
        .route("name: pay, match: { path: /orders/1234/pay }, idempotency: { scope: [X-Api-Key] }");
    for (path, is_warned, verdict) in [
        ("/orders/1234/pay", true, "ONLY THIS ID"),
        ("/orders/1235/pay", true, "NOT PROTECTED"),
        ("/v1/charges", false, "Retries and double clicks run once"),
    ] {
        let tried = try_with(&config, &[post("k").to(path)]).await;
        tried.assert_in("verdict", &[verdict]);
        assert_eq!(tried.json()["notes"].to_string().contains("[path-id]"), is_warned, "{path}");
    }
}

#[tokio::test]
async fn a_body_that_is_not_the_json_that_it_should_be_gets_its_line_and_no_verdict() {
    let json = "Content-Type: application/problem+json; charset=utf-8";
    for (header, body, said) in [
        (json, r#"{"approved":false}%"#, "line 4: text follows the JSON"),
        (json, "{\n\"approved\":false}\nsecret@host:~$ ", "line 6: text follows the JSON"),
        (json, "\n{\"approved\":false,\n\"secret\":\n", "line 6: the JSON ends too early"),
        (json, "<p>secret</p>", "line 4: the body is not valid JSON"),
        (json, "", "it has no body"),
        ("Content-Type: text/html", r#"{"approved":false}200"#, "line 4: text follows the JSON"),
    ] {
        let text = format!("HTTP/2 200\n{header}\n\n{body}");
        try_response(&orders(), order(1), &text).await.assert_refused(said);
    }
    for rest in ["Content-Length: 3\n\n{}%", "Content-Type: application/x-ndjson\n\n{}\n{}"] {
        let tried = try_response(&orders(), order(1), &format!("HTTP/2 200\n{rest}")).await;
        assert_eq!(tried.json()["response"], "store");
    }
}

#[tokio::test]
async fn a_500_for_an_order_leads_to_another_recipe() {
    let tried = try_response(&orders(), order(1), "HTTP/1.1 500 Oops").await;
    tried.assert(0, "response", 1, &["No setting frees a 5xx", "--recipe form"]);
    assert!(!tried.text.contains("how to free"), "{}", tried.text);
}

#[tokio::test]
async fn an_order_in_the_path_is_found_whatever_it_looks_like() {
    for (path, verdict) in [("/pay/kqzp", "ONLY THIS ID"), ("/pay/{order}", "Protected")] {
        let config = file("").route(&format!(
            "name: pay, match: {{ path: '{path}' }}, \
             idempotency: {{ scope: [X-Api-Key], key: {{ from: /order, client_key: ignore }} }}"
        ));
        let request = with_json(without_key(), r#"{"order":"kqzp"}"#).to("/pay/kqzp");
        let tried = try_with(&config, &[request]).await;
        tried.assert_in("verdict", &[verdict]);
        assert_eq!(tried.text.contains("Segment 2 of"), verdict != "Protected", "{}", tried.text);
    }
}

#[tokio::test]
async fn the_verdict_names_a_renewed_token_while_the_route_has_that_warning() {
    let route = "name: pay, match: { path: /pay }, idempotency: { scope: [Authorization] }";
    let warned = file("").route(route);
    let allowed = file("").route(route).top("allow: [scope-authorization]");
    for (config, path, is_said) in [
        (&warned, "/pay", true),
        (&warned, "/v1/charges", false),
        (&warned, "/other", false),
        (&allowed, "/pay", false),
    ] {
        let tried = try_with(config, &[post("k").to(path).header("Authorization", "a")]).await;
        let verdict = tried.json()["verdict"].to_string();
        assert_eq!(verdict.contains("[scope-authorization]"), is_said, "{path}: {verdict}");
    }
}

#[tokio::test]
async fn the_verdict_names_each_token_that_a_retry_must_repeat() {
    let signed = post("k").header("Authorization", "Signature 1").header("X-Auth-Token", "1");
    let tried = try_with(&file("scope: [X-Api-Key]"), &[signed]).await;
    tried.assert_in("verdict", &["A retry must repeat `authorization` and `x-auth-token`."]);

    let tried = try_with(&file("scope: [X-Api-Key]"), &[post("k")]).await;
    assert!(!tried.json()["verdict"].to_string().contains("must repeat"), "{}", tried.text);
}
