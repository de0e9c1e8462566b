//! Shadow mode counts a retry that ends before its first try, as it does while an API hangs.

use std::time::Duration;

use oncegate_testing::{Config, Gateway, Step, Upstream, answer, eventually, post};
use tokio::time::Instant;

use super::counted;
use crate::telemetry::printed;

/// Holds a request that names a status until `go`, and pays each other one at once.
fn api() -> Upstream {
    Upstream::scripted(|request| match request.header("x-late") {
        None => answer("201 Created", "", "paid"),
        Some("lost") => vec![Step::Wait, Step::Close],
        Some(status) => {
            let mut script = answer(&format!("{status} Any"), "", "");
            script.insert(0, Step::Wait);
            script
        }
    })
}

/// The ledger has whole milliseconds, so it can't order events that are closer than that.
async fn wait_for_clock() {
    let start = Instant::now();
    eventually("a later time", async || start.elapsed() > Duration::from_millis(3)).await;
}

async fn wait_for_key(gateway: &Gateway) {
    let is_stored = async || gateway.ask_api("/api/v1/keys").await["keys"][0].is_object();
    eventually("the stored key", is_stored).await;
}

#[tokio::test]
async fn a_retry_that_overtakes_its_failing_first_try_counts_as_refused() {
    for (late, first) in
        [("504", Some("504")), ("lost", Some("no response")), ("201", None), ("409", None)]
    {
        let api = api();
        let (gateway, _home) = Gateway::start(&Config::to(api.address).rules("mode: watch")).await;
        let request = post("k").header("X-Late", late).header("Connection", "close");
        let mut hanging = gateway.send(&request).await;
        eventually("the first try", async || api.count() == 1).await;
        wait_for_clock().await;
        assert_eq!(gateway.ask(&post("k")).await.status, 201);
        wait_for_key(&gateway).await;

        api.go();
        hanging.rest().await;

        let refused = u64::from(first.is_some());
        counted(&gateway, &[("duplicates", 1), ("refused_retries", refused)]).await;
        assert_eq!(api.executions("k"), 2);
        if let Some(first) = first {
            let text = printed(&gateway).await;
            assert!(text.contains(&format!("yes      {first}, then 201")), "{text}");
            let reason = format!("retry after {first}");
            eventually("its line", async || gateway.log_text().contains(&reason)).await;
        }
    }
}

#[tokio::test]
async fn a_retry_that_fails_after_a_success_is_only_a_duplicate() {
    let api = Upstream::always(answer("201 Created", "", "paid"));
    let (gateway, _home) = Gateway::start(&Config::to(api.address).rules("mode: watch")).await;
    gateway.ask(&post("k")).await;
    wait_for_key(&gateway).await;
    wait_for_clock().await;
    api.now(|_| answer("502 Bad Gateway", "", ""));

    assert_eq!((gateway.ask(&post("k")).await.status, api.count()), (502, 2));

    counted(&gateway, &[("duplicates", 1), ("refused_retries", 0)]).await;
}
