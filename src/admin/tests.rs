//! Probes, metrics and the commands' client, as an operator sees them.

use std::{assert_matches, sync::Arc, time::Duration};

use axum::body::Body;
use http::{Request, Response, StatusCode};
use http_body_util::BodyExt;
use metrics_exporter_prometheus::PrometheusBuilder;
use oncegate_core::{
    BoxError,
    domain::{KeyId, Record, Secret},
};
use oncegate_embedded::{Embedded, Settings};
use oncegate_ledger::{Begin, Begun, BoxFuture, Candidates, KeyRules, Ledger, LedgerError, Side};
use tokio::net::TcpListener;
use tower::{ServiceExt, make::Shared, service_fn};

use super::{
    Api, ApiClient, ApiError, Readiness, Starting,
    access::{Access, Operators},
    api::tests::directory::Numbered,
    exchange::AskError,
    health::{HealthError, check_health},
    routes::{self, router},
    types::{Key, Page},
};
use crate::telemetry::{Metrics, log::DroppedLines};

const SOON: Duration = Duration::from_secs(20);

/// A ledger that only reports its health.
#[derive(Debug)]
struct HealthOnly(Result<(), LedgerError>);

impl Ledger for HealthOnly {
    fn begin(&self, _begin: Begin) -> BoxFuture<'_, Result<Begun, LedgerError>> {
        Box::pin(std::future::pending())
    }

    fn begin_either(&self, ids: Candidates) -> BoxFuture<'_, Result<(Side, Begun), LedgerError>> {
        Box::pin(async move { Ok((Side::Current, self.begin(ids.current).await?)) })
    }

    fn completed(&self, _key: KeyId) -> BoxFuture<'_, Result<Option<Arc<Record>>, LedgerError>> {
        Box::pin(async { Ok(None) })
    }

    fn change_rules(&self, _rules: Arc<dyn KeyRules>) -> BoxFuture<'_, Result<(), BoxError>> {
        Box::pin(std::future::ready(Ok(())))
    }

    fn health(&self) -> Result<(), LedgerError> {
        self.0.clone()
    }

    fn close(&self) -> BoxFuture<'_, ()> {
        Box::pin(std::future::ready(()))
    }
}

fn healthy() -> Readiness {
    Readiness::new(Arc::new(HealthOnly(Ok(()))))
}

fn ill() -> Readiness {
    let reason = "no session".to_owned();
    Readiness::new(Arc::new(HealthOnly(Err(LedgerError::Unavailable { reason, source: None }))))
}

fn api() -> Api {
    let settings = Settings { timeout: SOON, ..Settings::memory() };
    let operator = Arc::new(Embedded::open(&settings).unwrap());
    Api::new(operator, Arc::new(Numbered::default()))
}

fn access() -> Access {
    Access { token: Some(Secret::new(*b"token")), operators: Operators::default() }
}

fn metrics() -> Metrics {
    Metrics::new(PrometheusBuilder::new().build_recorder().handle(), DroppedLines::default())
}

async fn ask(readiness: &Readiness, request: Request<Body>) -> (StatusCode, Response<String>) {
    let response = router(readiness.clone(), metrics(), api(), Arc::new(access))
        .oneshot(request)
        .await
        .unwrap();
    let (parts, body) = response.into_parts();
    let body = body.collect().await.unwrap().to_bytes().to_vec();
    (parts.status, Response::from_parts(parts, String::from_utf8(body).unwrap()))
}

async fn get(readiness: &Readiness, target: &str) -> (StatusCode, String) {
    let (status, response) =
        ask(readiness, Request::get(target).body(Body::empty()).unwrap()).await;
    (status, response.into_body())
}

#[tokio::test]
async fn it_is_ready_while_the_ledger_is_usable() {
    assert_eq!(get(&healthy(), "/readyz").await, (StatusCode::OK, "ok\n".into()));
}

#[tokio::test]
async fn without_a_ledger_it_is_not_ready_and_gives_the_reason() {
    let (status, body) = get(&ill(), "/readyz").await;
    assert_eq!(status, StatusCode::SERVICE_UNAVAILABLE);
    assert_eq!(body, "not ready: ledger is unavailable: no session\n");
}

#[tokio::test]
async fn a_probe_can_ignore_the_ledger() {
    assert_eq!(get(&ill(), "/readyz?exclude=ledger").await.0, StatusCode::OK);
    assert_eq!(get(&ill(), "/readyz?x=1&exclude=ledger").await.0, StatusCode::OK);
    assert_eq!(get(&ill(), "/readyz?exclude=else").await.0, StatusCode::SERVICE_UNAVAILABLE);
}

#[tokio::test]
async fn it_is_not_ready_from_the_moment_it_drains_but_alive() {
    let readiness = healthy();
    readiness.clone().drain();
    for target in ["/readyz", "/readyz?exclude=ledger"] {
        let unready = (StatusCode::SERVICE_UNAVAILABLE, "not ready: draining\n".to_owned());
        assert_eq!(get(&readiness, target).await, unready);
    }
    assert_eq!(get(&readiness, "/livez").await.0, StatusCode::OK);
}

#[tokio::test]
async fn it_is_alive_without_a_ledger() {
    assert_eq!(get(&ill(), "/livez").await, (StatusCode::OK, "ok\n".into()));
}

#[tokio::test]
async fn metrics_have_the_format_of_prometheus() {
    let request = Request::get("/metrics").body(Body::empty()).unwrap();
    let (status, response) = ask(&healthy(), request).await;
    assert_eq!(status, StatusCode::OK);
    assert_eq!(response.headers()["content-type"], "text/plain; version=0.0.4; charset=utf-8");
    assert!(response.body().contains("\nprocess_open_fds "), "{}", response.body());
}

#[tokio::test]
async fn an_unknown_path_and_an_unknown_method_get_a_problem() {
    for (request, status, code) in [
        (Request::get("/nothing"), 404, "not-found"),
        (Request::post("/livez"), 405, "method-not-allowed"),
    ] {
        let (answered, response) = ask(&healthy(), request.body(Body::empty()).unwrap()).await;
        assert_eq!(answered, status);
        assert_eq!(response.headers()["content-type"], "application/problem+json");
        let problem: serde_json::Value = serde_json::from_str(response.body()).unwrap();
        assert_eq!(problem["status"], status);
        assert_eq!(problem["code"], code);
        assert_eq!(problem["type"], format!("urn:oncegate:problem:{code}"));
    }
}

/// The URL of a gateway that is starting, and what ends its start.
async fn start() -> (String, Starting) {
    let starting = Starting::new(metrics());
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let services = starting.service();
    let current = service_fn(move |request: Request<Body>| {
        let service = services.borrow().clone();
        service.oneshot(request)
    });
    tokio::spawn(async { axum::serve(listener, Shared::new(current)).await });
    (url, starting)
}

/// The URL of one that has started.
async fn started(readiness: Readiness) -> String {
    let (url, starting) = start().await;
    starting.end(readiness, api(), access);
    url
}

#[tokio::test]
async fn until_the_ledger_is_open_it_is_alive_but_not_ready() {
    let (url, starting) = start().await;
    let error = check_health(&url, None, false).await.unwrap_err().to_string();
    assert_eq!(error, "returned 503 Service Unavailable: not ready: starting");
    for (target, status) in [
        ("/livez", StatusCode::OK),
        ("/metrics", StatusCode::OK),
        ("/readyz?exclude=ledger", StatusCode::SERVICE_UNAVAILABLE),
        ("/api/v1/keys", StatusCode::SERVICE_UNAVAILABLE),
    ] {
        let request = Request::get(target).body(Body::empty()).unwrap();
        let response = routes::starting(metrics()).oneshot(request).await.unwrap();
        assert_eq!(response.status(), status, "{target}");
    }

    starting.end(healthy(), api(), access);

    check_health(&url, None, false).await.unwrap();
}

#[tokio::test]
async fn probes_and_metrics_need_no_token_and_the_api_does() {
    for target in ["/livez", "/readyz", "/metrics"] {
        assert_eq!(get(&healthy(), target).await.0, StatusCode::OK);
    }
    assert_eq!(get(&healthy(), "/api/v1/keys").await.0, StatusCode::UNAUTHORIZED);
}

/// Over a real socket, like the commands.
#[tokio::test]
async fn the_client_returns_the_answers_and_errors_of_the_api() {
    let url = started(healthy()).await;
    let client = |token: &[u8]| ApiClient::new(url.clone(), Some(&Secret::new(token))).unwrap();
    let page = client(b"token").get("/keys").await.unwrap();
    assert!(page.read::<Page<Key>>().unwrap().keys.is_empty());
    let refused = client(b"wrong").get("/keys").await.unwrap_err();
    assert_matches!(&refused, ApiError::Refused { code, .. } if code == "unauthorized");
    assert!(!format!("{:?}", client(b"wrong")).contains("wrong"));
    ApiClient::new(url.clone(), Some(&Secret::new(*b"to\nken"))).unwrap_err();
}

#[tokio::test]
async fn the_health_check_reports_why_a_gateway_is_not_ready() {
    let url = started(healthy()).await;
    check_health(&url, None, false).await.unwrap();
    check_health(&format!("{url}/"), None, false).await.unwrap();

    let url = started(ill()).await;
    let error = check_health(&url, None, false).await.unwrap_err();
    let expected = "returned 503 Service Unavailable: not ready: ledger is unavailable: no session";
    assert_eq!(error.to_string(), expected);
}

#[tokio::test]
async fn the_health_check_reports_an_unreachable_gateway() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    drop(listener);
    let error = check_health(&format!("http://{address}"), None, false).await.unwrap_err();
    assert!(matches!(&error, HealthError::NotAsked(AskError::Unreachable { .. })), "{error:?}");
}

#[tokio::test]
async fn the_health_check_refuses_what_is_not_an_http_url() {
    for url in ["", "127.0.0.1:9090", "ftp://127.0.0.1:9090", "/readyz", "http://"] {
        let error = check_health(url, None, false).await.unwrap_err();
        assert!(matches!(&error, HealthError::NotAsked(AskError::Url { .. })), "{url}: {error:?}");
    }
}
