//! A client that retries only as HTTP's standard advises gets past an open circuit breaker.

use std::time::Duration;

use oncegate_testing::{Gateway, Upstream, answer, eventually, post};
use tokio::time::Instant;

use crate::{
    config,
    refusals::held,
    sdk::{Library, Outcome, Payment, Sdk},
};

const SHORTEST_RETRY_AFTER: Duration = Duration::from_secs(1);

/// Sends payments of many callers to the failing API, until the breaker is open for all callers.
async fn open_breaker(gateway: &Gateway) {
    let mut number = 0;
    eventually("an open breaker", async || {
        number += 1;
        let name = format!("failing-{number}");
        gateway.ask(&post(&name).header("Authorization", &name)).await;
        gateway.metric("oncegate_circuit_open", &[]).await > 0.0
    })
    .await;
}

async fn has_refused(gateway: &Gateway) -> bool {
    gateway.metric("oncegate_requests_total", &[("outcome", "upstream_unreachable")]).await > 0.0
}

#[tokio::test]
async fn urllib3_waits_at_an_open_breaker_and_then_pays_once() {
    let upstream = Upstream::always(answer("500 Internal Server Error", "", ""));
    let config = config(upstream.address);
    let (gateway, _home) = Gateway::start(&config).await;
    let mut sdk = Sdk::start(Library::Urllib3);
    open_breaker(&gateway).await;

    // The API holds the payments that pass as trials, so the breaker stays open and refuses one.
    upstream.now(|_| held());
    let mut keys = Vec::new();
    let mut last_sent_at = Instant::now();
    while !has_refused(&gateway).await {
        let key = format!("order-{}", keys.len());
        let payment = Payment { key: key.clone(), retries: 30, ..Payment::default() };
        last_sent_at = Instant::now();
        sdk.send(gateway.address, &payment).await;
        let has_arrived = async || upstream.executions(&key) > 0 || has_refused(&gateway).await;
        eventually("a trial or a refusal", has_arrived).await;
        keys.push(key);
    }
    assert!(!keys.is_empty(), "the refused payment must be one of urllib3");
    for _ in &keys {
        upstream.go();
    }

    for _ in &keys {
        assert_eq!(sdk.outcome().await, Outcome::Paid);
    }
    // Its `Retry` has no backoff, so only `Retry-After` makes it wait.
    assert!(last_sent_at.elapsed() >= SHORTEST_RETRY_AFTER);
    for key in &keys {
        assert_eq!(upstream.executions(key), 1, "{key}");
    }
}
