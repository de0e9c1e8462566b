//! A client that retries as the manual says, and an operator who decides about its key.

use std::{sync::Arc, time::Duration};

use http::{Request, Response, StatusCode, header::RETRY_AFTER};
use http_body_util::BodyExt;
use oncegate_core::BoxError;
use oncegate_tower::{IdempotencyLayer, RequestBody};
use parking_lot::Mutex;
use serde_json::Value;
use tokio::time::sleep;
use tower::{Layer, ServiceExt, service_fn};

use super::{
    rules::Due,
    stage::{GATEWAYS, Stage},
};

/// What a client gets for one request.
#[derive(Debug)]
pub(super) enum Heard {
    Paid(String),
    /// The API's 429.
    Refusal,
    /// An error of the gateway.
    Problem {
        code: String,
        is_unknown: bool,
        retry_after: Option<Duration>,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Decision {
    Resolve,
    Release,
}

/// The pause after the API's 429, and after a decision that has failed.
const PAUSE: Duration = Duration::from_secs(1);

// === impl Stage ===

impl Stage {
    /// Sends the payment until it has a final response. A load balancer gives each retry to the other gateway.
    pub(super) async fn pay(self: &Arc<Self>, first: usize) {
        for gateway in (0..GATEWAYS).cycle().skip(first) {
            match self.send(gateway, self.gateway(gateway)).await {
                Heard::Paid(_) | Heard::Problem { retry_after: None, .. } => return,
                Heard::Refusal => sleep(PAUSE).await,
                Heard::Problem { retry_after: Some(pause), .. } => sleep(pause).await,
            }
        }
    }

    /// Sends the payment once.
    pub(super) async fn send(self: &Arc<Self>, gateway: usize, layer: &IdempotencyLayer) -> Heard {
        let own_status = Arc::new(Mutex::new(None));
        let (stage, noted) = (Arc::clone(self), Arc::clone(&own_status));
        let api = service_fn(move |request: Request<RequestBody>| {
            let (stage, noted) = (Arc::clone(&stage), Arc::clone(&noted));
            async move {
                let response = stage.call(gateway, request).await?;
                *noted.lock() = Some(response.status());
                Ok::<_, BoxError>(response)
            }
        });
        let request = Request::post("/payments")
            .header("x-api-key", "alice")
            .header("idempotency-key", format!("order-{}", self.book.lock().order))
            .body("amount=500".to_owned());
        let (parts, body) = layer.layer(api).oneshot(request.unwrap()).await.unwrap().into_parts();
        let body = String::from_utf8(body.collect().await.unwrap().to_bytes().into()).unwrap();
        let heard = match parts.status {
            StatusCode::CREATED => Heard::Paid(body),
            StatusCode::TOO_MANY_REQUESTS => Heard::Refusal,
            _ => {
                let problem: Value = serde_json::from_str(&body).unwrap();
                let seconds = |it: &http::HeaderValue| it.to_str().unwrap().parse().unwrap();
                let pause = parts.headers.get(RETRY_AFTER).map(seconds).map(Duration::from_secs);
                Heard::Problem {
                    code: problem["code"].as_str().unwrap().to_owned(),
                    is_unknown: problem["outcome"] == "unknown",
                    retry_after: (problem["retry_same_key"] == true)
                        .then(|| pause.unwrap_or(PAUSE)),
                }
            }
        };
        self.trace(format_args!("g{gateway} responds: {:.100}", format!("{heard:?}")));
        self.heard(&heard, *own_status.lock());
        heard
    }

    /// Decides about the key if it is unknown. After an error, the operator lists the keys again.
    pub(super) async fn decide(&self, decision: Decision) {
        const BODY: &str = "payment that the operator has found";
        self.settle().await;
        if self.book.lock().due != Due::Unknown {
            return;
        }
        let keys = self.gateway(1).unknown_keys();
        let mut has_tried = false;
        loop {
            match keys.list(None).await.map(|page| page.keys.into_iter().next()) {
                Ok(Some(key)) => {
                    let (id, token) = (&key.id, key.fencing_token);
                    let decided = match decision {
                        Decision::Release => keys.release(id, token, "not found").await,
                        Decision::Resolve => {
                            let response = Response::builder().status(201).body(BODY).unwrap();
                            keys.resolve(id, token, response, "found").await
                        }
                    };
                    self.trace(format_args!("the operator decides: {decided:?}"));
                    has_tried = true;
                    if decided.is_ok() {
                        break;
                    }
                }
                Ok(None) if has_tried => break,
                Ok(None) | Err(_) => {}
            }
            sleep(PAUSE).await;
        }
        self.book.lock().due = match decision {
            Decision::Resolve => Due::Response(BODY.to_owned()),
            Decision::Release => Due::Free,
        };
        self.settle().await;
    }
}
