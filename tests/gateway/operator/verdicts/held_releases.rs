//! A failed question erases no finding, so no release of a list frees a key that may have paid.

use oncegate_testing::{Config, Gateway, Home, PaymentApi, Step, answer, payments_found, post};
use serde_json::{Value, json};

use super::post_api;
use crate::{lost_responses::lose, operator::at_a_terminal};

/// Returns the id of a key whose payment is pending. The search finds it only if `is_found`.
async fn start(is_found: bool) -> (PaymentApi, Gateway, Home, String) {
    let api = PaymentApi::start();
    api.creates(|payment| payment["status"] = "pending".into());
    api.finds(move |payments| payments_found(if is_found { payments } else { Vec::new() }));
    let (gateway, home) = Gateway::start(&api.config().durable()).await;
    lose(&gateway, "k").await;
    let id = gateway.look_up("k").await["id"].as_str().unwrap().to_owned();
    ask_again(&gateway, &id).await;
    (api, gateway, home, id)
}

/// The first request can join a question that began before the API changed.
async fn ask_again(gateway: &Gateway, id: &str) -> Value {
    let target = format!("keys/{id}/ask");
    post_api(gateway, &target, &json!({})).await;
    post_api(gateway, &target, &json!({})).await.json()
}

async fn release_list(gateway: &Gateway, home: &Home, id: &str) -> (i32, String) {
    home.save("ids.txt", format!("{id} {}\n", gateway.look_up("k").await["fencing_token"]));
    gateway
        .keys(&format!("release --ids {} --reason r --yes", home.path().join("ids.txt").display()))
        .await
}

async fn assert_blocked(api: &PaymentApi, gateway: &Gateway) {
    assert_eq!(gateway.ask(&post("k")).await.code(), "outcome-unknown");
    assert_eq!(api.payments(), 1);
}

#[tokio::test]
async fn a_finding_outlasts_a_failure_an_empty_result_and_a_restart() {
    let (api, gateway, home, id) = start(true).await;
    api.finds(|_| answer("500 Error", "", ""));
    let key = ask_again(&gateway, &id).await;
    assert_eq!(key["probe"]["detail"], "the API responded to the question with status 500");
    assert_eq!(key["release_held_back"]["reason"], "found");
    api.finds(|_| payments_found(Vec::new()));
    gateway.kill();
    let gateway = home.start(&api.config().durable()).await;
    assert_eq!(ask_again(&gateway, &id).await["probe"]["result"], "not-found");

    for list in ["list --state unknown", "list --state unknown --csv"] {
        let (_, text) = gateway.keys(list).await;
        assert!(text.contains("found-earlier") && !text.contains("not-found"), "{text}");
    }

    let listed = release_list(&gateway, &home, &id).await;
    let by_script = gateway.keys(&format!("release {id} --reason r")).await;
    let declined = at_a_terminal(&gateway, &["release", &id, "--reason", "r"], "y\nn\n").await;
    let target = format!("keys/{id}/release");
    let by_api = post_api(&gateway, &target, &json!({ "reason": "r" })).await;
    let other_reason =
        post_api(&gateway, &target, &json!({ "reason": "r", "confirm": "failed" })).await;

    for (code, text) in [listed, by_script] {
        assert!(
            code == 1 && text.contains("no final state") && text.contains("(release-held-back)"),
            "{text}"
        );
    }
    assert!(declined.contains("anyway?") && declined.contains("nothing was changed"), "{declined}");
    for refused in [by_api, other_reason] {
        assert_eq!((refused.status, &*refused.code()), (409, "release-held-back"));
    }
    assert_blocked(&api, &gateway).await;
    gateway.logged_where("the audit", |event| event["result"] == "release-held-back").await;

    let confirmed = at_a_terminal(&gateway, &["release", &id, "--reason", "r"], "y\ny\n").await;

    assert!(confirmed.contains("is free"), "{confirmed}");
    lose(&gateway, "k").await;
    assert_eq!(api.payments(), 2);
}

#[tokio::test]
async fn a_failed_question_holds_a_list_back_until_one_works() {
    let (api, gateway, home, id) = start(false).await;
    let maintenance = answer("200 OK", "Content-Type: text/html\r\n", "<h1>Back soon</h1>");
    for failure in [answer("401 Unauthorized", "", ""), maintenance, vec![Step::Close]] {
        api.finds(move |_| failure.clone());
        assert_eq!(ask_again(&gateway, &id).await["release_held_back"]["reason"], "failed");
        assert_eq!(release_list(&gateway, &home, &id).await.0, 1);
        assert_blocked(&api, &gateway).await;
    }

    api.finds(|_| payments_found(Vec::new()));
    ask_again(&gateway, &id).await;

    assert_eq!(release_list(&gateway, &home, &id).await, (0, "released 1 of 1 keys\n".to_owned()));
}

#[tokio::test]
async fn yes_confirms_a_key_that_is_named_by_itself_and_prints_the_finding() {
    let (_api, gateway, _home, id) = start(true).await;

    let (code, text) = gateway.keys(&format!("release {id} --reason r --yes")).await;

    assert!(
        code == 0 && text.contains("is free") && text.contains("warning: the probe has found"),
        "{text}"
    );
}

#[tokio::test]
async fn a_key_is_released_as_before_once_its_failing_probe_is_removed() {
    let (api, gateway, home, id) = start(false).await;
    api.finds(|_| answer("500 Error", "", ""));
    ask_again(&gateway, &id).await;
    home.write(&Config::to(api.upstream.address).durable());
    gateway.reload().await;

    assert_eq!(release_list(&gateway, &home, &id).await.0, 0);
}

#[tokio::test]
async fn a_failure_holds_nothing_back_if_only_a_retry_can_repeat_the_question() {
    let api = PaymentApi::start();
    api.finds(|_| answer("503 Unavailable", "", ""));
    let rules =
        PaymentApi::PROBE.replace("headers: { ", "headers: { X-Api-Key: '{scope.X-Api-Key}', ");
    let (gateway, home) = Gateway::start(&Config::to(api.upstream.address).rules(&rules)).await;
    lose(&gateway, "k").await;
    assert_blocked(&api, &gateway).await;
    let key = gateway.look_up("k").await;
    assert_eq!(key["probe"]["result"], "failed");

    assert_eq!(release_list(&gateway, &home, key["id"].as_str().unwrap()).await.0, 0);
}
