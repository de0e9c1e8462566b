//! Shows what this gateway is, and whether it is ready.

use axum::{extract::State, response::Response};
use serde_json::json;

use super::{super::Readiness, Api, answer, visitor::Visitor};
use crate::{admin::RouteSummary, telemetry::Metrics};

pub(super) async fn show(
    State((api, readiness, metrics)): State<(Api, Readiness, Metrics)>,
    visitor: Visitor,
) -> Response {
    let census = api.look().await.ok().map(|look| look.census);
    let trouble = readiness.check(true).err().map(|reason| reason.to_string());
    let switched_off = api.directory.switched_off();
    let routes = api.directory.routes().into_iter().map(
        |RouteSummary { name, is_protected, scope, has_probe }| {
            let mode = switched_off.get(&name);
            let protected = is_protected && mode.is_none();
            let mut route =
                json!({ "name": name, "protected": protected, "scope": scope, "probe": has_probe });
            if let Some(mode) = mode {
                route["mode"] = json!(mode);
            }
            if api.directory.is_circuit_open(&name) {
                route["circuit_open"] = true.into();
            }
            let suspended = api.directory.suspended(&name);
            if !suspended.is_empty() {
                route["suspended"] = json!(suspended);
            }
            route
        },
    );
    let status = json!({
        "version": env!("CARGO_PKG_VERSION"),
        "gateway": &*api.directory.gateway(),
        "started_at": metrics.started_at().to_rfc3339(),
        "uptime_seconds": metrics.uptime().as_secs(),
        "ready": trouble.is_none(),
        "trouble": trouble,
        "ledger_trouble": readiness.ledger_trouble(),
        "store_used_percent": metrics.store_used_percent(),
        "unknown_keys": census.map(|it| it.unknown),
        "keys_awaiting_retry": census.map(|it| it.awaiting_retry),
        "keys_ignored": metrics.keys_ignored(),
        "operator": visitor.operator.as_deref(),
        "role": visitor.role.as_str(),
        "routes": routes.collect::<Vec<_>>(),
    });
    answer(status.to_string())
}
