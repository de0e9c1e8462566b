//! A service inside the library's layer, on real sockets. It counts its executions.

use std::{convert::Infallible, net::SocketAddr};

use axum::{Router, routing::any};
use http::{Request, Response};
use hyper::server::conn::http1;
use hyper_util::{rt::TokioIo, service::TowerToHyperService};
use oncegate_tower::{IdempotencyLayer, RequestBody};
use tokio::{net::TcpListener, sync::watch};
use tokio_util::sync::CancellationToken;
use tower::{Layer, service_fn};

use super::{ask, post};

/// Echoes the body. A request with `X-Hold` waits for `go`, and one with `X-Lose` gets an unknown outcome.
#[derive(Clone, Default)]
pub struct Service {
    pub runs: watch::Sender<usize>,
    pub go: CancellationToken,
}

// === impl Service ===

impl Service {
    pub fn count(&self) -> usize {
        *self.runs.borrow()
    }

    pub async fn with_axum(&self, layer: &IdempotencyLayer) -> SocketAddr {
        let ((listener, address), this) = (listen().await, self.clone());
        let pay = any(move |request: Request<RequestBody>| this.pay(request));
        let app = Router::new().route("/v1/charges", pay).layer(layer.clone());
        tokio::spawn(axum::serve(listener, app).into_future());
        address
    }

    pub async fn with_hyper(&self, layer: &IdempotencyLayer) -> SocketAddr {
        let ((listener, address), this) = (listen().await, self.clone());
        let service = layer.layer(service_fn(move |request| this.clone().pay(request)));
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let service = TowerToHyperService::new(service.clone());
                tokio::spawn(http1::Builder::new().serve_connection(TokioIo::new(stream), service));
            }
        });
        address
    }

    /// Loses two responses, and settles their keys in both ways. The layer must store keys.
    pub async fn settles_unknown_keys(&self, layer: &IdempotencyLayer) {
        let (address, before) = (self.with_axum(layer).await, self.count());
        for key in ["ran", "never-ran"] {
            ask(address, &post(key).header("X-Lose", "1")).await;
            assert_eq!(ask(address, &post(key)).await.status, 409);
        }
        let unknown = layer.unknown_keys();
        let keys = unknown.list(None).await.unwrap().keys;
        let find = |key| keys.iter().find(|it| it.key.as_deref() == Some(key)).unwrap();
        let (ran, other) = (find("ran"), find("never-ran"));
        let response = Response::builder().status(201).body("7").unwrap();
        unknown.resolve(&ran.id, ran.fencing_token, response, "found").await.unwrap();
        unknown.release(&other.id, other.fencing_token, "not found").await.unwrap();

        let late = unknown.release(&ran.id, ran.fencing_token, "too late").await;
        assert_eq!(late.unwrap_err().code(), "key-completed");
        let retry = ask(address, &post("ran")).await;
        assert!(retry.is_replay() && retry.status == 201 && retry.json() == 7);
        for is_replay in [false, true] {
            assert_eq!(ask(address, &post("never-ran")).await.is_replay(), is_replay);
        }
        assert_eq!(self.count() - before, 3);
        assert!(unknown.list(None).await.unwrap().keys.is_empty());
    }

    async fn pay(self, request: Request<RequestBody>) -> Result<Response<RequestBody>, Infallible> {
        self.runs.send_modify(|runs| *runs += 1);
        if request.headers().contains_key("x-hold") {
            self.go.cancelled().await;
        }
        let status = if request.headers().contains_key("x-lose") { 504 } else { 200 };
        Ok(Response::builder().status(status).body(request.into_body()).unwrap())
    }
}

async fn listen() -> (TcpListener, SocketAddr) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    (listener, address)
}
