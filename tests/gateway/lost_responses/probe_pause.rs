//! An API that limits the rate of the probe's requests, or the length of its lists.

use std::time::Duration;

use oncegate_testing::{
    Config, Gateway, PaymentApi, answer, eventually, json_answer, payments_found, post,
};
use serde_json::json;
use tokio::time::Instant;

use super::{assert_still_asking, lose, reload};

#[tokio::test]
async fn an_api_that_asks_for_a_pause_gets_no_question_even_after_a_reload() {
    let api = PaymentApi::start();
    api.finds(|_| answer("429 Too Many Requests", "Retry-After: 600\r\n", ""));
    let (gateway, _home) = Gateway::start(&api.config()).await;
    lose(&gateway, "a").await;
    assert_still_asking(&gateway.ask(&post("a")).await);
    reload(&gateway).await;
    lose(&gateway, "b").await;

    assert_still_asking(&gateway.ask(&post("b")).await);

    assert_eq!((api.searches().len(), api.payments()), (1, 2));
}

#[tokio::test]
async fn a_pause_for_the_credential_of_one_caller_does_not_stop_the_others() {
    let api = PaymentApi::start();
    api.finds(|_| answer("429 Too Many Requests", "Retry-After: 600\r\n", ""));
    let own =
        PaymentApi::PROBE.replace("headers: { ", "headers: { X-Api-Key: '{scope.X-Api-Key}', ");
    let config = Config::to(api.upstream.address).rules(&own.replace("caller: /account, ", ""));
    let (gateway, _home) = Gateway::start(&config).await;
    lose(&gateway, "a").await;
    assert_still_asking(&gateway.ask(&post("a")).await);
    api.finds(payments_found);
    let other = post("b").caller("bob-secret");
    assert_eq!(gateway.ask(&other).await.code(), "upstream-interrupted");

    assert_eq!(gateway.ask(&other).await.json()["id"], "ch_2");

    assert_still_asking(&gateway.ask(&post("a")).await);
    assert_eq!(api.payments(), 2);
}

#[tokio::test]
async fn the_rate_of_the_file_spaces_the_questions() {
    let api = PaymentApi::start();
    let slow = PaymentApi::PROBE.replace("every: 1s", "every: 1h, rate: 1");
    let (gateway, _home) = Gateway::start(&Config::to(api.upstream.address).rules(&slow)).await;
    let started = Instant::now();
    lose(&gateway, "a").await;

    // The second question is for a key that doesn't exist.
    assert_eq!(gateway.ask(&post("a")).await.json()["id"], "ch_1");

    assert!(api.searches()[1] >= started + Duration::from_secs(1));
    assert_eq!(api.payments(), 1);
}

#[tokio::test]
async fn a_list_settles_no_key_while_its_own_cursor_announces_a_page() {
    let api = PaymentApi::start();
    api.finds(|payments| json_answer(&json!({ "data": payments, "paging": { "after": "x" } })));
    let paged = PaymentApi::PROBE.replace("list: /data", "list: /data, more: /paging/after");
    let (gateway, _home) = Gateway::start(&Config::to(api.upstream.address).rules(&paged)).await;
    lose(&gateway, "a").await;
    assert_still_asking(&gateway.ask(&post("a")).await);

    api.finds(|payments| json_answer(&json!({ "data": payments, "paging": { "after": null } })));

    eventually("the payment", async || gateway.ask(&post("a")).await.status == 201).await;
    assert_eq!(api.payments(), 1);
}
