//! A reload doesn't protect a route that is not ready, unless the operator accepts that.

use oncegate_testing::{Config, Gateway, Home, post};
use rustix::process::Signal;

use super::{ROUTE, api, keyless, paste_routes, pay_and_wait, reload, reload_calmly, watching};

const SEARCH: &str = "/v1/charges/search";
const REFUSING: &str = "this route may now refuse requests that the API accepted in shadow mode";

#[tokio::test]
async fn the_switch_is_refused_until_the_new_file_has_the_cure() {
    let api = api();
    let (gateway, home) = Gateway::start(&watching(&api)).await;
    gateway.ask(&keyless(SEARCH)).await;
    home.change("mode: watch", "mode: protect");

    let signalled = gateway.reload().await;
    let (code, errors) = reload(&gateway, &[]).await;

    assert!(signalled["reason"].as_str().unwrap().contains("is not ready"), "{signalled}");
    assert_eq!(code, 1, "{errors}");
    for part in [
        "`POST /v1/charges/search`: 1 request had no key",
        "--accept",
        "the next start would switch",
    ] {
        assert!(errors.contains(part), "{errors}");
    }
    assert_eq!(gateway.ask(&keyless(SEARCH)).await.status, 201);

    paste_routes(&home, &errors);
    reload_calmly(&gateway).await;
    for request in [keyless(SEARCH), post("k"), post("k")] {
        assert_eq!(gateway.ask(&request).await.status, 201);
    }
    assert_eq!(api.executions("k"), 1);
}

#[tokio::test]
async fn another_name_or_a_part_of_the_route_is_asked_about_too() {
    let part = "  - { name: part, match: { path: /v1/charges/search }, upstream: payments, \
                idempotency: { scope: [X-Api-Key] } }\n  - name: charges\n";
    for changes in
        [&[(ROUTE, "  - name: renamed\n"), ("mode: watch", "mode: protect")][..], &[(ROUTE, part)]]
    {
        let api = api();
        let (gateway, home) = Gateway::start(&watching(&api)).await;
        gateway.ask(&keyless(SEARCH)).await;
        for (from, to) in changes {
            home.change(from, to);
        }

        let (code, errors) = reload(&gateway, &[]).await;

        assert!(code == 1 && errors.contains("is not ready"), "{errors}");
        assert_eq!(gateway.ask(&keyless(SEARCH)).await.status, 201);
    }
}

#[tokio::test]
async fn a_route_that_was_renamed_while_it_watched_is_still_asked_about() {
    let api = api();
    let (gateway, home) = Gateway::start(&watching(&api)).await;
    gateway.ask(&keyless(SEARCH)).await;
    home.change(ROUTE, "  - name: renamed\n");
    reload_calmly(&gateway).await;
    home.change("mode: watch", "mode: protect");

    let (code, errors) = reload(&gateway, &[]).await;

    assert!(code == 1 && errors.contains("Route renamed is not ready"), "{errors}");
}

#[tokio::test]
async fn a_switch_to_stricter_settings_says_that_they_were_not_watched() {
    for (from, to) in [("1KiB", "1KiB, header: X-Key"), ("1KiB", "10B"), ("/v1/charges", "/v1")] {
        let api = api();
        let (gateway, home) = Gateway::start(&watching(&api)).await;
        pay_and_wait(&gateway, &post("k")).await;
        home.change(from, to);
        home.change("mode: watch", "mode: protect");

        let (code, errors) = reload(&gateway, &[]).await;

        assert!(code == 0 && errors.contains("has watched other settings"), "{to}: {errors}");
    }
}

#[tokio::test]
async fn a_route_that_is_not_ready_keeps_no_other_change_from_applying() {
    let api = api();
    let (gateway, home) = Gateway::start(&watching(&api)).await;
    gateway.ask(&keyless(SEARCH)).await;
    let refunds = "  - { name: refunds, match: { path: /v1/refunds }, upstream: payments, \
                   idempotency: { scope: [X-Api-Key] } }\n";

    home.change(ROUTE, &format!("{refunds}{ROUTE}"));

    reload_calmly(&gateway).await;
    assert_eq!(gateway.ask(&keyless("/v1/refunds")).await.status, 400);
}

#[tokio::test]
async fn after_an_accepted_switch_the_refusal_of_an_unprotected_route_prints_one_that_works() {
    let api = api();
    let rules = "mode: watch, header: X-Key, fingerprint: { body: json, ignore: ['/a,b'] }, retention: { completed: 2d }";
    let (gateway, home) = Gateway::start(&Config::to(api.address).rules(rules)).await;
    let paid = post("k").header("X-Key", "k").to(SEARCH);
    gateway.ask(&keyless(SEARCH)).await;
    home.change("mode: watch", "mode: protect");

    let (code, errors) = reload(&gateway, &["--accept"]).await;

    assert!(code == 0 && errors.contains("route `charges` was not ready"), "{errors}");
    assert_eq!(gateway.logged(REFUSING).await["path"], SEARCH);
    assert_eq!(gateway.ask(&keyless(SEARCH)).await.status, 400);
    assert_eq!(gateway.ask(&paid).await.status, 201);
    reload_calmly(&gateway).await;

    let search =
        format!("  - name: search\n    match: {{ path: {SEARCH} }}\n    upstream: payments\n");
    home.change(ROUTE, &format!("{search}{ROUTE}"));
    let (code, errors) = reload(&gateway, &[]).await;
    assert_eq!(code, 1, "{errors}");
    let retired = errors.lines().find(|line| line.starts_with("    idempotency: { mode: retire"));
    home.change(ROUTE, &format!("{}\n{ROUTE}", retired.expect(&errors)));

    let (code, errors) = reload(&gateway, &[]).await;
    assert_eq!(code, 0, "{errors}");
    assert_eq!(gateway.ask(&keyless(SEARCH)).await.status, 201);
    assert!(gateway.ask(&paid).await.is_replay());
    assert_eq!(api.executions("k"), 1);
}

#[tokio::test]
async fn a_start_protects_and_logs_the_rows() {
    let (api, home) = (api(), Home::new());
    let gateway = home.start(&watching(&api).durable()).await;
    gateway.ask(&keyless(SEARCH)).await;
    gateway.signal(Signal::TERM);
    assert_eq!(gateway.exit_code().await, 0);

    let gateway = home.start(&Config::to(api.address).durable()).await;

    let line = gateway.logged(REFUSING).await;
    assert_eq!(
        [&line["route"], &line["path"], &line["reason"]],
        ["charges", SEARCH, "key-missing"]
    );
    assert_eq!(gateway.ask(&keyless(SEARCH)).await.status, 400);
}
