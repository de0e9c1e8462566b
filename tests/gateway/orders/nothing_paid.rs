//! `Nothing-Paid: true` frees an order, unless its handler may still be paying. tests/journeys has
//! the buyers' side.

use oncegate_testing::{Config, Gateway, Home, Request, Step, Upstream, answer, run};

use super::{ORDER, carts, pay};
use crate::init::{form, start};

const UNPAID: &str = "Nothing-Paid: true\r\n";
const IN_USE: &str = r#"{"error":{"code":"idempotency_key_in_use"}}"#;

async fn warnings(config: &Config) -> String {
    let home = Home::new();
    home.write(config);
    let output = run(&["check", "--config", home.file().to_str().unwrap()]).await;
    assert!(output.status.success(), "{output:?}");
    String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
}

#[tokio::test]
async fn the_recipe_frees_an_order_only_if_nothing_was_paid() {
    let upstream = Upstream::start();
    let flags = "order --path /pay/{order} --order path:order --caller X-Api-Key";
    let (gateway, _home) = start(flags, &upstream).await;
    let cases: [(&[u16], &str, &str, usize); 8] = [
        (&[200, 302, 303, 400, 404, 409, 422], UNPAID, "", 2),
        (&[200, 302, 303, 400, 404, 409, 422], "", "", 1),
        (&[402, 405, 413, 415, 419, 428, 431], "", "", 2),
        (&[408, 500, 502, 503, 504], UNPAID, "", 1),
        (&[503], "Nothing-Paid: true\r\nRetry-After: 1\r\n", "", 1),
        (&[409, 422], UNPAID, IN_USE, 1),
        (&[200], "Nothing-Paid: false\r\n", "", 1),
        (&[200], "Nothing-Paid: true\r\nNothing-Paid: false\r\n", "", 1),
    ];
    for (case, (statuses, lines, body, runs)) in cases.into_iter().enumerate() {
        for &status in statuses {
            let path = format!("/pay/{case}-{status}");
            let pay = |card| Request::new("POST", &path).header("X-Api-Key", "1").body(card);
            let before = upstream.count();
            upstream.now(move |_| answer(&format!("{status} Status"), lines, body));
            assert_eq!(gateway.ask(&pay("first")).await.status, status);
            upstream.now(|_| answer("201 Created", "", ""));
            for card in ["second", "first", "second"] {
                gateway.ask(&pay(card)).await;
            }
            assert_eq!(upstream.count() - before, runs, "{status} {lines} {body}");
        }
    }
}

#[tokio::test]
async fn a_rule_with_a_header_frees_a_409_unless_the_key_is_in_use() {
    let rules =
        format!("{ORDER}, response_rules: [{{ status: 409, header: {{ A: b }}, then: release }}]");
    for (body, runs) in [("", 2), (IN_USE, 1)] {
        let upstream = Upstream::always(answer("409 Conflict", "A: b\r\n", body));
        let (gateway, _home) = Gateway::start(&carts(&upstream, &rules)).await;
        gateway.ask(&pay("7", "a")).await;
        gateway.ask(&pay("7", "b")).await;
        assert_eq!(upstream.count(), runs, "{body}");
    }
}

#[tokio::test]
async fn no_header_lets_a_rule_free_a_408_or_a_5xx() {
    let upstream = Upstream::start();
    let unpaid = "header: { Nothing-Paid: 'true' }, then: release";
    let timeout = "{ status: 408, then: unknown }";
    for (rules, status) in [
        (format!("{{ status: 4xx, {unpaid} }}"), 408),
        (format!("{{ status: 4xx, {unpaid} }}, {timeout}"), 408),
        (format!("{{ status: 408, body: {{ /a: b }}, then: unknown }}, {{ {unpaid} }}"), 408),
        (format!("{timeout}, {{ {unpaid} }}"), 500),
        (format!("{timeout}, {{ status: 4xx, body: {{ /a: b }}, then: release }}"), 409),
    ] {
        let config = carts(&upstream, &format!("{ORDER}, response_rules: [{rules}]"));
        let (_, said) = Home::new().fail(&config).await;
        assert!(said.contains(&format!("would release a {status}")), "{rules}: {said}");
    }
}

#[tokio::test]
async fn only_a_safe_rule_for_the_header_gets_no_warning() {
    let upstream = Upstream::start();
    let unpaid = "header: { Nothing-Paid: 'true' }, then: release";
    for (rules, warns) in [
        (format!("{{ status: 3xx, {unpaid} }}"), false),
        (format!("{{ status: 408, then: unknown }}, {{ status: 4xx, {unpaid} }}"), false),
        (format!("{{ status: 4xx, {unpaid} }}"), true),
        (format!("{{ status: 5xx, {unpaid} }}"), true),
        (format!("{{ {unpaid} }}"), true),
        ("{ status: 3xx, header: { Nothing-Paid: 'false' }, then: release }".to_owned(), true),
    ] {
        let said = warnings(&carts(&upstream, &format!("response_rules: [{rules}]"))).await;
        assert_eq!(said.contains("[responses-release]"), warns, "{rules}: {said}");
    }
}

#[tokio::test]
async fn the_header_of_a_resend_says_nothing_about_the_first_attempt() {
    let rules = format!(
        "{ORDER}, forward_key: replace, unknown_outcome: {{ retry: {{ within: 23h }} }}, \
         response_rules: [{{ status: 2xx, header: {{ Nothing-Paid: 'true' }}, then: release }}]"
    );
    let upstream = Upstream::always(vec![Step::Close]);
    let (gateway, _home) = Gateway::start(&carts(&upstream, &rules)).await;
    gateway.ask(&pay("7", "a")).await;
    upstream.now(|_| answer("200 OK", UNPAID, "this order is already paid"));
    assert_eq!(gateway.ask(&pay("7", "a")).await.status, 200);
    gateway.ask(&pay("7", "b").body("another card")).await;
    assert_eq!(upstream.count(), 2);
}

#[tokio::test]
async fn keyless_that_ignores_a_csrf_token_gets_a_warning() {
    let upstream = Upstream::start();
    let keyless = "keyless: { window: 30s }";
    for (rules, body, ignored, warns) in [
        (keyless, "form", "form:csrfmiddlewaretoken", true),
        (keyless, "form", "form:authenticity_token", true),
        (keyless, "form", "form:_token", true),
        (keyless, "form", "form:__RequestVerificationToken", true),
        (keyless, "json", "/meta/XSRF-TOKEN", true),
        (keyless, "form", "form:card_token", false),
        (ORDER, "form", "form:csrf_token", false),
    ] {
        let rules = format!("{rules}, fingerprint: {{ body: {body}, ignore: ['{ignored}'] }}");
        let said = warnings(&carts(&upstream, &rules)).await;
        assert_eq!(said.contains("[keyless-csrf]"), warns, "{rules}: {said}");
    }
}

#[tokio::test]
async fn two_actions_of_next_js_with_equal_arguments_both_run() {
    let upstream = Upstream::start();
    let (gateway, _home) =
        start("form --path /checkout/ --caller cookie:sessionid", &upstream).await;
    for (action, runs) in [("quote", 1), ("pay", 2), ("pay", 2)] {
        let call = form(r#"["cart-1"]"#).without("Content-Type");
        gateway.ask(&call.header("Content-Type", "text/plain").header("Next-Action", action)).await;
        assert_eq!(upstream.count(), runs, "{action}");
    }
}
