//! An API that limits the rate of the probe's requests.

use crate::{
    probe::{assert_still_asking, lose, reload},
    support::{Config, Gateway, PaymentApi, answer, payments_found, post},
};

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
