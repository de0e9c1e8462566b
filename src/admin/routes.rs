//! The paths of the admin address. Only those below `/api/` need credentials.

use std::fmt::Display;

use axum::{
    Router,
    extract::{RawQuery, State},
    response::{IntoResponse, Response},
    routing::get,
};
use http::{StatusCode, header};

use super::{
    Api, Readiness,
    access::CurrentAccess,
    api, console,
    problem::{Code, Problem},
};
use crate::telemetry::Metrics;

/// The service until the ledger is open.
pub(super) fn starting(metrics: Metrics) -> Router {
    always(metrics)
        .route("/readyz", get(async || not_ready("starting")))
        .fallback(async || Problem::new(Code::LedgerUnavailable, "the gateway is starting"))
}

/// The service of a gateway that has started.
pub(super) fn router(
    readiness: Readiness,
    metrics: Metrics,
    api: Api,
    access: CurrentAccess,
) -> Router {
    let api = api::router(api, access, readiness.clone(), metrics.clone());
    always(metrics)
        .route("/readyz", get(readyz).with_state(readiness))
        .merge(api)
        .fallback(async || Problem::new(Code::NotFound, "there is nothing at this path"))
        .method_not_allowed_fallback(async || {
            Problem::new(Code::MethodNotAllowed, "this path accepts only the methods in `Allow`")
        })
}

/// The paths that need no ledger.
fn always(metrics: Metrics) -> Router {
    Router::new()
        .route("/livez", get(async || text(StatusCode::OK, "ok")))
        .route("/metrics", get(render_metrics).with_state(metrics))
        .merge(console::router())
}

async fn readyz(State(readiness): State<Readiness>, RawQuery(query): RawQuery) -> Response {
    let query = query.unwrap_or_default();
    let excludes_ledger = form_urlencoded::parse(query.as_bytes())
        .any(|(name, value)| name == "exclude" && value == "ledger");
    match readiness.check(!excludes_ledger) {
        Ok(()) => text(StatusCode::OK, "ok"),
        Err(reason) => not_ready(reason),
    }
}

fn not_ready(reason: impl Display) -> Response {
    text(StatusCode::SERVICE_UNAVAILABLE, format_args!("not ready: {reason}"))
}

async fn render_metrics(State(metrics): State<Metrics>) -> Response {
    ([(header::CONTENT_TYPE, Metrics::CONTENT_TYPE)], metrics.render()).into_response()
}

/// A line of text for people and probes that must not be cached.
fn text(status: StatusCode, line: impl Display) -> Response {
    let headers =
        [(header::CONTENT_TYPE, "text/plain; charset=utf-8"), (header::CACHE_CONTROL, "no-store")];
    (status, headers, format!("{line}\n")).into_response()
}
