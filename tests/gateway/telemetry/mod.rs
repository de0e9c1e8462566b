//! Logs, metrics, spans and the counts of the report.

mod attempts;
mod blocked_log;
mod held_back;
mod observe;
mod otlp;
mod tracing;

use oncegate_testing::{Gateway, Request, Upstream, answer, run};
use serde_json::Value;

use crate::orders::pay;

/// Responds with the status and the location that the request names.
pub(crate) fn shop() -> Upstream {
    Upstream::scripted(|request| {
        let location = request.header("x-location").map(|to| format!("Location: {to}\r\n"));
        let status = request.header("x-status").unwrap_or("201");
        answer(&format!("{status} Any"), &location.unwrap_or_default(), "")
    })
}

pub(crate) fn answered(cart: &str, status: &str) -> Request {
    pay(cart, "k").header("X-Status", status)
}

pub(crate) async fn twice(gateway: &Gateway, request: &Request) {
    gateway.ask(request).await;
    assert!(gateway.ask(request).await.is_replay());
}

pub(crate) async fn report(gateway: &Gateway) -> Value {
    gateway.ask_api("/api/v1/report").await
}

pub(crate) async fn printed(gateway: &Gateway) -> String {
    let report = run(&["report", "--admin", &format!("http://{}", gateway.admin)]).await;
    String::from_utf8(report.stdout).unwrap()
}
