//! What `try` says about a request that runs twice, or never.

use oncegate_testing::{Home, post, run_with};

use super::{file, try_in, try_with, with_json, without_key};

#[tokio::test]
async fn the_table_comes_with_advice_and_a_verdict() {
    let home = Home::new();
    home.write(&file("namespace: charges").top("allow: [ledger-embedded, ledger-memory]"));
    let request =
        "curl 'https://api.test/v1/charges' -H 'X-Api-Key: a' -H 'Idempotency-Key: k' -d a=1";
    let ended = run_with(
        &["try", "--config", home.file().to_str().unwrap(), "--request", "-"],
        &[],
        request,
    )
    .await;
    let table = String::from_utf8(ended.stdout).unwrap();
    assert_eq!((ended.status.code(), &*ended.stderr), (Some(0), &[][..]));
    assert!(table.lines().all(|line| line.len() <= 100), "{table}");
    assert_eq!(table, include_str!("advice.txt"));
}

#[tokio::test]
async fn a_request_that_misses_its_route_gets_the_nearest_protected_path() {
    let config = file("").route(
        "name: refunds, match: { path: '/v1/refunds/{id}', host: other.test }, idempotency: { scope: none }",
    );
    let config =
        config.route("name: rest, match: { path_prefix: /v1/refunds }, unprotected: allowed");
    for (request, runs, advice) in [
        (post("k").to("/api/v1/charges"), 2, ["`plain` has no `idempotency`", "`/v1/charges`"]),
        (post("k").to("/v1/Charges"), 0, ["Some servers", "`/v1/charges`"]),
        (post("k").to("/v1/refunds/7"), 2, ["`/v1/refunds/{id}`", "`match.host` is other.test"]),
        (post("k").method("PUT"), 2, ["PUT", "`match.methods`"]),
    ] {
        try_with(&config, &[request]).await.assert(1, "retry", runs, &advice);
    }
}

#[tokio::test]
async fn a_refused_request_gets_the_setting_that_helps() {
    let config = file("max_request_body: 100B").listen("max_header_size: 8KiB");
    for (request, advice) in [
        (without_key(), "`keyless`"),
        (without_key().header("X-Idempotency-Key", "k"), "`header: x-idempotency-key`"),
        (post("k").without("X-Api-Key"), "`scope`"),
        (post("k").body("a".repeat(101)), "`max_request_body`"),
        (post("k").header("Cookie", "a".repeat(8192)), "`listen.max_header_size`"),
    ] {
        try_with(&config, &[request]).await.assert(1, "retry", 0, &[advice]);
    }
}

#[tokio::test]
async fn a_new_key_leaves_an_order_alone_and_names_the_setting_that_ignores_it() {
    let order = with_json(without_key(), r#"{"order":7}"#);
    let tried = try_with(&file("key: { from: /order }"), &[order]).await;
    tried.assert(0, "new_key", 1, &["`key.client_key: ignore`"]);
    assert!(tried.text.contains("Every try repeats /order in the body"), "{}", tried.text);
    let other = with_json(without_key(), r#"{"ref":7}"#);
    try_with(&file("key: { from: /ref }"), &[other]).await.assert(0, "new_key", 2, &["new key"]);
}

#[tokio::test]
async fn keyless_behind_stripes_sdk_leads_to_the_recipe_for_orders() {
    let request = post("k").header("User-Agent", "Stripe/v1 NodeBindings/17.0.0");
    let tried = try_with(&file("keyless: { window: 30s }"), &[request]).await;
    tried.assert(0, "new_key", 2, &["`keyless` does nothing", "--recipe stripe-order"]);
    assert!(tried.json()["verdict"].as_str().unwrap().contains("twice in new_key"));
}

#[tokio::test]
async fn an_allowed_resend_is_marked_with_its_guarantee() {
    for (rules, guarantee) in [
        ("receipts: true", "records the receipt"),
        ("unknown_outcome: { retry: { within: 1h } }", "recognises the key"),
        ("unknown_outcome: retry", "pays twice unless"),
    ] {
        let tried = try_with(&file(rules), &[post("k")]).await;
        tried.assert(0, "lost_response", 2, &[guarantee]);
        assert_eq!(tried.case("lost_response")["resend"], true);
        let is_counted = tried.json()["verdict"].as_str().unwrap().contains("lost_response");
        assert_eq!(is_counted, guarantee == "pays twice unless", "{rules}");
    }
    let tried = try_with(&file("mode: bypass, unknown_outcome: retry"), &[post("k")]).await;
    assert_eq!(tried.case("lost_response")["resend"], false);
}

#[tokio::test]
async fn again_names_the_part_that_differs_and_never_a_value() {
    let keyed =
        file("fingerprint: { body: json, headers: [X-Shop, Authorization], ignore: [/time] }");
    let keyless =
        file("scope: ['cookie:session'], keyless: { window: 1m }, fingerprint: { body: form }");
    let json = |body: &str| with_json(post("secret-1"), body);
    let pay = || json(r#"{"card":{"cvc":"secret"},"time":1}"#);
    let form = |cookie: &str, body: &str| {
        let request = without_key().header("Cookie", format!("session={cookie}")).body(body);
        request.header("Content-Type", "application/x-www-form-urlencoded")
    };
    let click = || form("secret-1", "csrf=secret-1&a=1");
    for (config, requests, runs, part) in [
        (
            &keyed,
            [pay(), pay().without("Idempotency-Key").header("Idempotency-Key", "secret-2")],
            2,
            "key, from the header idempotency-key.",
        ),
        (&keyed, [pay(), pay().caller("secret-2")], 2, "in x-api-key,"),
        (&keyed, [pay(), pay().header("Authorization", "secret")], 1, "a claim of a `verifier`"),
        (&keyed, [pay(), pay().method("PATCH")], 1, "in the method."),
        (&keyed, [pay(), pay().to("/v1/charges/secret")], 1, "in the path."),
        (&keyed, [pay(), pay().to("/v1/charges?token=secret&secret")], 1, "and `query:token`."),
        (&keyed, [pay(), pay().header("X-Shop", "secret")], 1, "in the header x-shop."),
        (
            &keyed,
            [pay(), json(r#"{"card":{"cvc":1,"secret_4242424242":1},"time":2}"#)],
            1,
            "in `/card/cvc` and `/card/*`.",
        ),
        (&keyless, [click(), form("secret-1", "a=1&csrf=secret-2")], 2, "in `form:csrf`."),
        (&keyless, [click(), form("secret-2", "csrf=secret-1&a=1")], 2, "in cookie:session,"),
        (&keyless, [click(), click().header("Authorization", "secret")], 2, "in authorization,"),
    ] {
        let tried = try_with(config, &requests).await;
        tried.assert(i32::from(runs != 1), "again", runs, &[part]);
        assert!(!tried.text.contains("secret"), "{}", tried.text);
    }
}

#[tokio::test]
async fn a_variable_is_no_order_and_a_command_is_no_file() {
    let home = Home::new();
    home.write(&file(""));
    let config = format!("--config={}", home.file().display());
    for (request, input, said) in [
        ("-", "POST /v1/charges\n\n{\"order\": \"{{id}}\"}", "line 3: variables"),
        ("-", "curl a.test/v1/charges --data-raw 'order={{$guid}}'", "line 1: variables"),
        ("curl a.test -u secret:", "", "save the curl command"),
    ] {
        let ended = run_with(&["try", &config, "--request", request], &[], input).await;
        let text = String::from_utf8(ended.stderr).unwrap();
        assert!(
            ended.status.code() == Some(2) && text.contains(said) && !text.contains("secret"),
            "{text}"
        );
    }
}

#[tokio::test]
async fn a_wrong_file_or_request_exits_with_2() {
    let tried = try_with(&file("unknown_key: 1"), &[post("k")]).await;
    assert!(tried.code == 2 && tried.text.contains("unknown_key"), "{}", tried.text);
    assert_eq!(try_with(&file("").top("key_secret: '${BROKEN'"), &[post("k")]).await.code, 2);
    let home = Home::new();
    home.write(&file(""));
    for options in [&["--request", "/nowhere/pay.http"][..], &["--request=-", "--again=-"]] {
        assert_eq!(try_in(&home, &[], options).await.code, 2, "{options:?}");
    }
}
