//! Real SDKs pay through a real gateway: none of them takes a refusal for a payment. And the gateway
//! finds lost payments in a real API.
//!
//! Run them with `tests/sdk/run.sh`, which installs what they need.

mod breaker;
mod payments;
mod refusals;
mod sdk;
mod square;
mod stripe;

use std::net::SocketAddr;

use oncegate_core::domain::Code;
use oncegate_testing::{Config, Gateway, Refusing, Script, Step, Upstream, answer};

use self::{
    refusals::refused,
    sdk::{Library, Outcome, Payment, Sdk},
};

/// A gateway that knows its callers by the credential that SDKs send.
fn config(upstream: SocketAddr) -> Config {
    Config { rules: "scope: [Authorization]".into(), ..Config::to(upstream) }
        .allow("scope-authorization")
}

/// The upstream's answer to a payment.
fn charged() -> Script {
    answer("200 OK", "Content-Type: application/json\r\n", r#"{"id":"ch_1","object":"charge"}"#)
}

/// The exception, by its name and the code in it.
fn raised(outcome: Outcome) -> (String, String) {
    match outcome {
        Outcome::Raised { exception, code, .. } => (exception, code),
        Outcome::Paid => panic!("the SDK takes the refusal for a payment"),
    }
}

async fn every_refusal_is_an_error_with_a_text(library: Library) {
    let mut sdk = Sdk::start(library);
    for code in Code::ALL.into_iter().filter(|code| !code.needs_verifier()) {
        let outcome = refused(&mut sdk, code).await;
        let Outcome::Raised { code: named, message, .. } = outcome else {
            panic!("{library:?} takes {code:?} for a payment");
        };
        assert_eq!(named, code.as_str());
        assert!(message.ends_with('.') && !message.contains('{'), "{code:?}: {message}");
    }
}

#[tokio::test]
async fn stripe_for_node_rejects_its_promise_for_every_code() {
    every_refusal_is_an_error_with_a_text(Library::StripeNode).await;
}

#[tokio::test]
async fn stripe_for_python_raises_an_error_for_every_code() {
    every_refusal_is_an_error_with_a_text(Library::StripePython).await;
}

#[tokio::test]
async fn an_sdk_by_stainless_rejects_its_promise_for_every_code() {
    every_refusal_is_an_error_with_a_text(Library::ModernTreasury).await;
}

#[tokio::test]
async fn a_failed_request_without_a_key_is_an_error_too() {
    let nowhere = Refusing::new();
    let (gateway, _home) = Gateway::start(&config(nowhere.address)).await;
    for library in [Library::StripeNode, Library::StripePython, Library::ModernTreasury] {
        let look_up = Payment { call: "retrieve", id: "ch_1", ..Payment::default() };
        let outcome = Sdk::start(library).pay(gateway.address, &look_up).await;
        assert_eq!(raised(outcome).1, "upstream-unreachable", "{library:?}");
    }
}

#[tokio::test]
async fn a_payment_with_an_unknown_outcome_is_not_sent_again() {
    for library in [Library::StripeNode, Library::StripePython, Library::ModernTreasury] {
        let upstream = Upstream::always(vec![Step::Close]);
        let (gateway, _home) = Gateway::start(&config(upstream.address)).await;
        let payment = Payment { retries: 5, ..Payment::default() };

        let outcome = Sdk::start(library).pay(gateway.address, &payment).await;

        assert_eq!(raised(outcome).1, "upstream-interrupted", "{library:?}");
        gateway.metric_is("oncegate_requests_total", &[], 1.0).await;
        assert_eq!(upstream.count(), 1, "{library:?}");
    }
}

#[tokio::test]
async fn stripes_sdks_name_a_reused_key_where_errors_are_stripes() {
    for (library, exception) in [
        (Library::StripeNode, "StripeIdempotencyError"),
        (Library::StripePython, "IdempotencyError"),
    ] {
        let upstream = Upstream::always(charged());
        let (gateway, _home) = Gateway::start(&config(upstream.address).errors("stripe")).await;
        let mut sdk = Sdk::start(library);
        assert_eq!(sdk.pay(gateway.address, &Payment::default()).await, Outcome::Paid);

        let other = Payment { amount: 6, ..Payment::default() };
        let outcome = sdk.pay(gateway.address, &other).await;

        assert_eq!(raised(outcome), (exception.into(), "key-reused".into()));
        assert_eq!(upstream.count(), 1);
    }
}

#[tokio::test]
async fn a_payment_in_progress_is_sent_again_until_it_is_replayed() {
    for library in [Library::StripeNode, Library::StripePython, Library::ModernTreasury] {
        let upstream = Upstream::always(refusals::held());
        let config = config(upstream.address).errors("stripe").rules("in_progress: reject");
        let (gateway, _home) = Gateway::start(&config).await;
        let mut sdk = Sdk::start(library);
        let payment = Payment { retries: 9, ..Payment::default() };
        sdk.send(gateway.address, &payment).await;
        upstream.received(1).await;
        sdk.send(gateway.address, &payment).await;
        gateway.logged_where("a refusal", |event| event["outcome"] == "in_progress").await;

        upstream.go();

        assert_eq!([sdk.outcome().await, sdk.outcome().await], [Outcome::Paid, Outcome::Paid]);
        gateway.counted("replayed", 1).await;
        assert_eq!(upstream.count(), 1, "{library:?}");
    }
}
