//! Users who share an API key don't get each other's responses, because a retry repeats its `Authorization`.

use oncegate::IdempotencyLayer;
use oncegate_testing::{
    Config, Gateway, Home, Request, Step, Upstream, answer, ask, post, run, service::Service,
};
use serde_json::json;

use super::{accounts, by_account};
use crate::{outcomes::moved, shadow::counted};

const OPTED_OUT: &str = "fingerprint: { headers: [] }";

fn with_token(request: Request, token: &str) -> Request {
    request.header("Authorization", format!("Bearer {token}"))
}

fn pay(token: &str) -> Request {
    with_token(post("k"), token)
}

fn config(upstream: &Upstream, rules: &str) -> Config {
    Config { rules: rules.into(), ..Config::to(upstream.address) }
}

#[tokio::test]
async fn another_user_of_an_api_key_gets_422_and_is_told_to_look_the_payment_up() {
    let order = "scope: [X-Api-Key], key: { from: 'query:order', client_key: ignore }";
    for (rules, advice) in
        [("scope: [X-Api-Key]", "look the payment up"), (order, "Look the order up")]
    {
        let upstream = Upstream::start();
        let (gateway, _home) = Gateway::start(&config(&upstream, rules)).await;
        let send = async |request: Request| gateway.ask(&request.to("/v1/charges?order=7")).await;
        assert_eq!(send(pay("of-ann")).await.status, 201);

        for other in [pay("of-bob"), post("k")] {
            let refused = send(other).await;
            assert_eq!((refused.status, &*refused.code()), (422, "key-reused"));
            let detail = refused.json()["detail"].to_string();
            assert!(detail.contains("Authorization") && detail.contains(advice), "{detail}");
            assert!(!detail.contains("original request"), "{detail}");
        }
        assert!(send(pay("of-ann")).await.is_replay());
        assert_eq!(upstream.count(), 1);
        assert!(!gateway.log_text().contains("of-ann") && !gateway.log_text().contains("of-bob"));
    }
}

#[tokio::test]
async fn another_user_does_not_join_a_running_payment() {
    let upstream = Upstream::holding();
    let (gateway, _home) = Gateway::start(&Config::to(upstream.address)).await;
    let mut first = gateway.send(&pay("ann")).await;
    upstream.received(1).await;

    assert_eq!(gateway.ask(&pay("bob")).await.code(), "key-reused");

    upstream.go();
    assert_eq!((first.answer().await.status, upstream.count()), (201, 1));
}

#[tokio::test]
async fn a_renewed_token_gets_its_replay_where_the_default_does_not_apply() {
    let (upstream, accounts) = (Upstream::start(), accounts());
    let usual = || Config::to(upstream.address);
    let files = [
        usual().rules(OPTED_OUT),
        usual().rules("keyless: { window: 1m }"),
        by_account(&upstream, &accounts),
        config(&upstream, "scope: [X-Account-Id]").allow("scope-forgeable"),
        config(&upstream, "scope: [X-Api-Key, 'cookie:sessionid']"),
        config(&upstream, "scope: [X-Api-Key, Cookie]").allow("scope-authorization"),
        config(&upstream, "scope: none"),
    ];
    for (before, file) in files.iter().enumerate() {
        let (gateway, _home) = Gateway::start(file).await;
        let request = |token| {
            pay(token).caller("alice-1").header("X-Account-Id", "7").header("Cookie", "sessionid=a")
        };
        assert_eq!(gateway.ask(&request("old")).await.status, 201, "{}", file.rules);
        assert!(gateway.ask(&request("new")).await.is_replay(), "{}", file.rules);
        assert_eq!(upstream.count(), before + 1, "{}", file.rules);
    }
}

#[tokio::test]
async fn the_effective_configuration_shows_the_default() {
    let upstream = Upstream::start();
    for (rules, headers) in [
        ("scope: [X-Account-Id, X-Api-Key]", json!(["authorization"])),
        ("scope: [X-Api-Key], keyless: none", json!(["authorization"])),
        ("scope: [X-Api-Key, 'optional:Authorization']", json!([])),
    ] {
        let file = config(&upstream, rules).allow("scope-authorization");
        let (gateway, _home) = Gateway::start(&file).await;
        let shown = gateway.ask_api("/api/v1/config").await;
        assert_eq!(shown["routes"][0]["idempotency"]["fingerprint"]["headers"], headers, "{rules}");
    }
}

#[tokio::test]
async fn a_list_without_authorization_is_refused_unless_it_is_allowed() {
    let (upstream, home) = (Upstream::start(), Home::new());
    let listing = |names: &str| {
        Config::to(upstream.address).rules(&format!("fingerprint: {{ headers: [{names}] }}"))
    };
    for (file, is_valid) in [
        (listing("X-Currency"), false),
        (listing("X-Currency").allow("authorization-not-compared"), true),
        (listing("X-Currency").rules("keyless: { window: 1m }"), true),
        (listing("X-Currency").rules("mode: watch"), true),
        (listing("X-Currency, Authorization"), true),
        (listing(""), true),
    ] {
        home.write(&file);
        let checked = run(&["check", "--config", home.file().to_str().unwrap()]).await;
        assert_eq!(checked.status.success(), is_valid, "{checked:?}");
        let said = format!("{checked:?}");
        let has_cure = said.contains("add `Authorization` to this list");
        assert!(is_valid || has_cure && said.contains("[authorization-not-compared]"), "{said}");
    }
}

#[tokio::test]
async fn equal_lines_of_authorization_count_as_one() {
    for repeats_api_key in [false, true] {
        let upstream = Upstream::scripted(|received| match &*received.target {
            "/v1/charges/old" => moved("/v1/charges"),
            _ => answer("201 Created", "", "paid"),
        });
        let (gateway, _home) = Gateway::start(&Config::to(upstream.address)).await;
        let request = |key, lines| {
            (1..lines).fold(with_token(post(key), "ann"), |request, _| {
                let request = with_token(request, "ann");
                if repeats_api_key { request.header("X-Api-Key", "alice-secret") } else { request }
            })
        };
        for (key, first) in [("one", 1), ("two", 2)] {
            for lines in [first, 1, 2, 3] {
                assert_eq!(gateway.ask(&request(key, lines)).await.status, 201, "{key}, {lines}");
            }
            let with_another = with_token(request(key, 1), "bob");
            assert_eq!(gateway.ask(&with_another).await.code(), "key-reused");
            let changed = gateway.ask(&request(key, 3).body("amount=9")).await;
            assert!(changed.json()["detail"].to_string().contains("another body"), "{changed:?}");
            assert_eq!(upstream.executions(key), 1);
        }
        if !repeats_api_key {
            assert_eq!(gateway.ask(&request("hop", 2).to("/v1/charges/old")).await.status, 307);
            assert_eq!(gateway.ask(&with_token(post("hop"), "bob")).await.status, 422);
            for lines in [3, 1] {
                assert_eq!(gateway.ask(&request("hop", lines)).await.status, 201);
            }
            assert_eq!(upstream.executions("hop"), 2);
        }
    }
}

/// The file with `headers: []` stores the same keys as a release without the default.
#[tokio::test]
async fn a_key_is_compared_as_it_was_stored_also_if_its_resend_is_redirected() {
    let upstream = Upstream::start();
    let file = Config::to(upstream.address).rules("unknown_outcome: retry").rules(OPTED_OUT);
    let (gateway, home) = Gateway::start(&file).await;
    gateway.ask(&pay("old")).await;
    upstream.now(|_| vec![Step::Close]);
    gateway.ask(&with_token(post("lost"), "old")).await;
    home.change(OPTED_OUT, "fingerprint: {}");
    gateway.reload().await;

    assert!(gateway.ask(&pay("new")).await.is_replay());
    upstream.now(|received| match &*received.target {
        "/v1/charges" => moved("/v1/charges/eu"),
        _ => answer("201 Created", "", "paid"),
    });
    let resend = with_token(post("lost"), "new");
    assert_eq!(gateway.ask(&resend).await.status, 307);
    assert_eq!(gateway.ask(&resend.to("/v1/charges/eu")).await.status, 201);
    assert_eq!((upstream.executions("k"), upstream.executions("lost")), (1, 3));
}

#[tokio::test]
async fn a_change_of_the_scope_neither_runs_nor_leaks_a_key() {
    let upstream = Upstream::start();
    let (gateway, home) = Gateway::start(&Config::to(upstream.address)).await;
    let request = |token| pay(token).header("X-App-Key", "app");
    gateway.ask(&request("ann")).await;
    home.change("scope: [X-Api-Key]", "scope: [X-App-Key], previous_scope: [X-Api-Key]");
    gateway.reload().await;

    assert!(gateway.ask(&request("ann")).await.is_replay());
    assert_eq!(gateway.ask(&request("bob")).await.code(), "key-reused");
    assert_eq!(upstream.count(), 1);
}

#[tokio::test]
async fn an_unknown_key_is_sent_again_only_with_its_first_token() {
    for rules in ["unknown_outcome: { retry: { within: 1h } }", "receipts: true"] {
        let upstream = Upstream::always(answer("504 Gateway Timeout", "", ""));
        let (gateway, _home) = Gateway::start(&Config::to(upstream.address).rules(rules)).await;
        gateway.ask(&pay("old")).await;

        let refused = gateway.ask(&pay("new")).await.json();
        assert_eq!(
            (&refused["code"], &refused["outcome"]),
            (&json!("key-reused"), &json!("unknown"))
        );
        assert_eq!(upstream.count(), 1, "{rules}");
        gateway.ask(&pay("old")).await;
        assert_eq!(upstream.count(), 2, "{rules}");
    }
}

/// The API would otherwise pay again for a retry whose key the ledger lacks, as in `mode: bypass`.
#[tokio::test]
async fn the_default_does_not_change_the_receipt_of_a_request_without_a_token() {
    let upstream = Upstream::start();
    let config = Config::to(upstream.address).rules("receipts: true");
    for config in [config.clone(), config.rules(OPTED_OUT)] {
        let (gateway, _home) = Gateway::start(&config).await;
        gateway.ask(&post("k")).await;
    }
    let receipts: Vec<_> = upstream
        .all()
        .iter()
        .map(|it| it.header("idempotency-receipt").unwrap().to_owned())
        .collect();
    assert_eq!((receipts.len(), &receipts[0]), (2, &receipts[1]));
}

#[tokio::test]
async fn no_guess_of_a_password_can_be_tested_against_the_ledger_without_another_secret() {
    let upstream = Upstream::start();
    let (gateway, _home) = Gateway::start(&Config::to(upstream.address)).await;
    let request = |password| post("k").header("Authorization", format!("Basic {password}"));
    gateway.ask(&request("YW5uOjE=")).await;

    let compared = &gateway.look_up("k").await["request"]["compared_headers"];
    assert_eq!(*compared, json!(["authorization", "x-api-key"]));
    assert!(gateway.ask(&request("YW5uOjE=")).await.is_replay());
    let repeated = request("YW5uOjE=").header("X-Api-Key", "alice-secret");
    assert!(gateway.ask(&repeated).await.is_replay());
    assert_eq!(gateway.ask(&request("Ym9iOjI=")).await.code(), "key-reused");
    assert_eq!(upstream.count(), 1);
}

#[tokio::test]
async fn shadow_mode_counts_another_token_as_a_different_request() {
    let upstream = Upstream::start();
    let (gateway, _home) = Gateway::start(&Config::to(upstream.address).rules("mode: watch")).await;
    for request in [pay("ann"), with_token(pay("ann"), "ann"), pay("bob")] {
        assert_eq!(gateway.ask(&request).await.status, 201);
    }
    counted(&gateway, &[("requests", 3), ("duplicates", 1), ("mismatches", 1)]).await;
}

#[tokio::test]
async fn a_layer_has_the_same_default_and_the_same_error() {
    let builder = || IdempotencyLayer::builder("payments").scope(["x-api-key"]).memory();
    let listing = |names: &[&str]| builder().set("idempotency.fingerprint.headers", names);
    for (builder, status) in [(builder(), 422), (listing(&[]), 200)] {
        let (layer, service) = (builder.build().await.unwrap(), Service::default());
        let address = service.with_axum(&layer).await;
        assert_eq!(ask(address, &pay("ann")).await.status, 200);
        assert_eq!(ask(address, &pay("bob")).await.status, status);
        assert_eq!(service.count(), 1);
    }
    let error = listing(&["x-currency"]).build().await.unwrap_err().to_string();
    assert!(error.contains("[authorization-not-compared]"), "{error}");
}
