//! Runs the API over a ledger with keys in each state.

use std::{
    sync::{Arc, Mutex},
    time::Duration,
};

use axum::{Router, body::Body};
use bytes::Bytes;
use http::{HeaderMap, Method, Request, request::Builder};
use http_body_util::BodyExt;
use metrics_exporter_prometheus::PrometheusBuilder;
use oncegate_core::domain::{
    BodyMode, Cause, ClientRequest, Clock, Fingerprint, KeyId, Origin, Peer, Recipe, Retention,
    Secret, StoredKey, Subject, Timestamp,
};
use oncegate_embedded::{Embedded, Settings};
use oncegate_ledger::{Begin, Begun, Hold, Ledger, Takeover};
use serde_json::Value;
use tower::ServiceExt;

use super::{
    super::{Api, router},
    directory::Numbered,
};
use crate::{
    admin::{Access, KeyName, Operators, Readiness},
    telemetry::{Metrics, log::DroppedLines},
};

pub(super) const TOKEN: &str = "operator-token";

pub(super) struct Harness {
    pub(super) ledger: Arc<Embedded>,
    pub(super) api: Api,
    token: Option<Secret>,
    pub(super) operators: Operators,
    pub(super) metrics: Metrics,
    pub(super) asked: Arc<Mutex<Vec<KeyName>>>,
}

/// An answer of the API.
#[derive(Debug)]
pub(super) struct Answer {
    pub(super) status: u16,
    pub(super) headers: HeaderMap,
    pub(super) body: Value,
}

fn settings(clock: Clock) -> Settings {
    Settings { clock, ..Settings::memory() }
}

pub(super) fn id(key: u8) -> String {
    KeyId::from_bytes([key; 32]).to_string()
}

// === impl Harness ===

impl Harness {
    pub(super) fn new(token: Option<&str>) -> Self {
        let ledger = Embedded::open(&settings(Clock::system())).unwrap();
        Self::over(ledger, token)
    }

    /// Each step of the ledger takes `latency`, in paused time.
    pub(super) fn slow(latency: Duration) -> Self {
        let clock = Clock::following_tokio(Timestamp::from_millis(0));
        Self::over(Embedded::with_latency(&settings(clock), latency), None)
    }

    fn over(ledger: Embedded, token: Option<&str>) -> Self {
        let ledger = Arc::new(ledger);
        let asked = Arc::<Mutex<Vec<KeyName>>>::default();
        let api = Api::new(Arc::clone(&ledger) as _, Arc::new(Numbered(Arc::clone(&asked))));
        let token = token.map(|token| Secret::new(token.as_bytes()));
        let recorder = PrometheusBuilder::new().build_recorder();
        let metrics = Metrics::new(recorder.handle(), DroppedLines::default());
        Self { ledger, api, token, operators: Operators::default(), metrics, asked }
    }

    pub(super) fn router(&self) -> Router {
        let readiness = Readiness::new(Arc::clone(&self.ledger) as _);
        let access = Access { token: self.token.clone(), operators: self.operators.clone() };
        router(self.api.clone(), Arc::new(move || access.clone()), readiness, self.metrics.clone())
    }

    pub(super) async fn ask(&self, request: Builder, body: impl Into<Body>) -> Answer {
        let peer = Peer(([127, 0, 0, 1], 5).into());
        let request = request.extension(peer).body(body.into()).unwrap();
        let response = self.router().oneshot(request).await.unwrap();
        let (parts, body) = response.into_parts();
        let bytes = body.collect().await.unwrap().to_bytes();
        let body = serde_json::from_slice(&bytes).unwrap_or(Value::Null);
        Answer { status: parts.status.as_u16(), headers: parts.headers, body }
    }

    pub(super) async fn get(&self, target: &str) -> Answer {
        self.ask(local(Method::GET, target), Body::empty()).await
    }

    pub(super) async fn post(&self, target: &str, body: &Value) -> Answer {
        let request = local(Method::POST, target).header("content-type", "application/json");
        self.ask(request, body.to_string()).await
    }

    /// An attempt under key number `key`, its first byte sent.
    pub(super) async fn executing(&self, key: u8, takeover: Takeover) -> Hold {
        let begun = self.begin(key, takeover).await;
        let Begun::Owner(hold) = begun else { panic!("{begun:?}") };
        hold.gate().open().unwrap();
        hold
    }

    /// Returns the fencing token.
    pub(super) async fn left_unknown(&self, key: u8) -> u64 {
        let hold = self.executing(key, Takeover::Never).await;
        let token = hold.token();
        hold.abandon(Cause::TimedOut).await.unwrap();
        token.get()
    }

    pub(super) async fn begin(&self, key: u8, takeover: Takeover) -> Begun {
        let recipe = Recipe::new(BodyMode::Raw, Vec::new(), true);
        let subject = Subject {
            method: Method::POST,
            authority: "api.example.com".into(),
            path: "/v1/charges".into(),
            query: None,
            headers: HeaderMap::new(),
            body: Bytes::from_static(b"amount=100"),
            secret: None,
        };
        let begin = Begin {
            key: KeyId::from_bytes([key; 32]),
            subject: Arc::new(subject),
            fingerprint: Fingerprint { recipe: Arc::new(recipe), digest: [9; 32], outline: None },
            origin: Origin {
                route: "charges".into(),
                gateway: "gateway-1".into(),
                request_id: "request-1".into(),
                trace: None,
                link: None,
            },
            client_request: Some(Arc::new(ClientRequest {
                method: "POST".into(),
                path: "/v1/charges".into(),
                key: StoredKey::Plain((*b"order-1").into()),
            })),
            annex: None,
            retention: Retention {
                completed: Duration::from_hours(24),
                unknown: Some(Duration::from_hours(48)),
            },
            settles_within: None,
            takeover,
            wait_until: None,
            arrived_at: None,
            is_caller_over_limit: false,
            observer: None,
        };
        self.ledger.begin(begin).await.unwrap()
    }
}

/// A request of a script on this machine.
pub(super) fn local(method: Method, target: &str) -> Builder {
    Request::builder().method(method).uri(target).header("host", "127.0.0.1:9090")
}

// === impl Answer ===

impl Answer {
    pub(super) fn code(&self) -> &str {
        self.body["code"].as_str().unwrap_or_default()
    }
}
