//! A payment API without protection against retries: every POST charges.
//!
//! It counts its charges. The request header `X-Demo` makes it misbehave:
//!
//! | `X-Demo` | what happens                                                       |
//! |----------|--------------------------------------------------------------------|
//! | `real`   | charges, and takes as long as many real APIs: up to 250 ms         |
//! | `slow`   | charges, then takes three seconds to answer                        |
//! | `hold`   | charges, then waits for `POST /release`, at most for 25 seconds    |
//! | `fail`   | charges, then answers 500                                          |
//! | `cut`    | charges, then breaks the connection in the middle of the answer    |
//! | `lost`   | breaks the connection without charging                             |
//! | `busy`   | does nothing and answers 503 with `Retry-After`                    |
//!
//! `/checkout` and `/v1/payments` do the same. At the latter, a payment can also be found by its key.

use std::{
    io,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
    time::Duration,
};

use axum::{
    Router,
    extract::{Path, RawQuery, State},
    response::{IntoResponse, Response},
    routing::{get, post},
};
use bytes::Bytes;
use http::{HeaderMap, StatusCode, header};
use http_body::{Body, Frame};
use oncegate_core::domain::{Clock, without_bom};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use serde_json::json;
use tokio::{
    net::TcpListener,
    sync::Notify,
    time::{sleep, timeout},
};

/// How long `slow` takes.
pub(super) const SLOW: Duration = Duration::from_secs(3);

/// The longest `hold`. It ends before the gateway's `request_timeout`.
const HOLD: Duration = Duration::from_secs(25);

/// All charges, and the signal that ends each `hold`.
#[derive(Clone, Debug, Default)]
struct Charges(Arc<Mutex<Vec<Charge>>>, Arc<Notify>);

/// A charge that was made.
#[derive(Clone, Debug, Serialize)]
struct Charge {
    id: String,
    amount: u64,
    currency: String,
    /// The number of the attempt, from the gateway.
    attempt: Option<String>,
    #[serde(skip)]
    origin: Origin,
}

/// Who made a charge, and when.
#[derive(Clone, Debug)]
struct Origin {
    key: Option<String>,
    account: Option<String>,
    created: u64,
}

#[derive(Debug, Deserialize)]
pub(super) struct Order {
    pub(super) amount: u64,
    pub(super) currency: String,
}

/// A body that fails after its first part.
struct Broken(Option<Bytes>);

/// Serves until its future is dropped, with `more` routes.
pub(super) async fn serve(listener: TcpListener, more: Router) {
    let router = Router::new()
        .route("/v1/charges", post(charge).get(list))
        .route("/v1/charges/{id}", get(show))
        .route("/v1/payments", post(charge).get(find))
        .route("/checkout", post(charge))
        .route("/executions", get(count))
        .route("/release", post(release))
        .with_state(Charges::default())
        .merge(more);
    if let Err(error) = axum::serve(listener, router).await {
        tracing::error!(error = &error as &dyn std::error::Error, "sample API failed");
    }
}

async fn charge(State(charges): State<Charges>, headers: HeaderMap, body: Bytes) -> Response {
    let order = match Order::read(&body) {
        Ok(order) => order,
        Err(refusal) => return refusal.into_response(),
    };
    let effect = headers.get("x-demo").and_then(|value| value.to_str().ok()).unwrap_or_default();
    if effect == "busy" {
        return (StatusCode::SERVICE_UNAVAILABLE, [(header::RETRY_AFTER, "1")]).into_response();
    }
    if effect == "lost" {
        return cut();
    }
    let released = charges.1.notified();
    let charge = charges.execute(order, &headers);
    match effect {
        "real" => sleep(Duration::from_millis(50 + charge.amount % 200)).await,
        "slow" => sleep(SLOW).await,
        "hold" => timeout(HOLD, released).await.unwrap_or_default(),
        "fail" => return (StatusCode::INTERNAL_SERVER_ERROR, json(&charge)).into_response(),
        "cut" => return cut(),
        _ => {}
    }
    let location = format!("/v1/charges/{}", charge.id);
    (StatusCode::CREATED, [(header::LOCATION, location)], json(&charge)).into_response()
}

async fn release(State(charges): State<Charges>) {
    charges.1.notify_waiters();
}

async fn list(State(charges): State<Charges>) -> Response {
    json(&charges.all())
}

/// The payments with the key in the query, of all accounts.
async fn find(State(charges): State<Charges>, RawQuery(query): RawQuery) -> Response {
    let mut query = form_urlencoded::parse(query.as_deref().unwrap_or_default().as_bytes());
    let key = query.find_map(|(name, value)| (name == "idempotency_key").then_some(value));
    let mut found = charges.all();
    found.retain(|charge| charge.origin.key.as_deref() == key.as_deref());
    let payment = |Charge { id, amount, currency, origin, .. }: &Charge| {
        json!({
            "id": id, "amount": amount, "currency": currency, "status": "succeeded",
            "idempotency_key": origin.key, "account": origin.account, "created": origin.created,
        })
    };
    json(&json!({ "data": found.iter().map(payment).collect::<Vec<_>>() }))
}

async fn show(State(charges): State<Charges>, Path(id): Path<String>) -> Response {
    match charges.all().into_iter().find(|charge| charge.id == id) {
        Some(charge) => json(&charge),
        None => StatusCode::NOT_FOUND.into_response(),
    }
}

async fn count(State(charges): State<Charges>) -> String {
    format!("{}\n", charges.all().len())
}

/// JSON with a line break at the end, for terminals.
pub(super) fn json(value: &impl Serialize) -> Response {
    let mut body = serde_json::to_string(value).expect("plain structs are always JSON");
    body.push('\n');
    ([(header::CONTENT_TYPE, "application/json")], body).into_response()
}

/// An answer that ends after its first bytes.
pub(super) fn cut() -> Response {
    let broken = Broken(Some(Bytes::from_static(b"{\"id\": \"ch_")));
    Response::builder()
        .status(StatusCode::CREATED)
        .header(header::CONTENT_LENGTH, 1000)
        .body(axum::body::Body::new(broken))
        .unwrap_or_default()
}

// === impl Order ===

impl Order {
    pub(super) fn read(body: &[u8]) -> Result<Self, (StatusCode, &'static str)> {
        let text = "send JSON like {\"amount\": 1999, \"currency\": \"eur\"}\n";
        serde_json::from_slice(without_bom(body)).map_err(|_| (StatusCode::BAD_REQUEST, text))
    }
}

// === impl Broken ===

impl Body for Broken {
    type Data = Bytes;
    type Error = io::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        _cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, io::Error>>> {
        Poll::Ready(Some(match self.0.take() {
            Some(first) => Ok(Frame::data(first)),
            None => Err(io::ErrorKind::ConnectionAborted.into()),
        }))
    }
}

// === impl Charges ===

impl Charges {
    fn execute(&self, order: Order, headers: &HeaderMap) -> Charge {
        let mut charges = self.0.lock();
        let header = |name| headers.get(name)?.to_str().ok().map(str::to_owned);
        let charge = Charge {
            id: format!("ch_{}", charges.len() + 1),
            amount: order.amount,
            currency: order.currency,
            attempt: header("idempotency-attempt"),
            origin: Origin {
                key: header("idempotency-key"),
                account: header("x-api-key"),
                created: Clock::system().wall().as_millis() / 1000,
            },
        };
        charges.push(charge.clone());
        charge
    }

    fn all(&self) -> Vec<Charge> {
        self.0.lock().clone()
    }
}
