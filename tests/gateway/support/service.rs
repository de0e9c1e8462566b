//! A service inside the library's layer, on real sockets. It counts its executions.

use std::{convert::Infallible, net::SocketAddr};

use axum::{Router, routing::any};
use http::{Request, Response};
use hyper::server::conn::http1;
use hyper_util::{rt::TokioIo, service::TowerToHyperService};
use oncegate::{IdempotencyLayer, RequestBody};
use tokio::{net::TcpListener, sync::watch};
use tokio_util::sync::CancellationToken;
use tower::{Layer, service_fn};

/// Echoes the body. A request with `X-Hold` waits for `go`.
#[derive(Clone, Default)]
pub(crate) struct Service {
    pub(crate) runs: watch::Sender<usize>,
    pub(crate) go: CancellationToken,
}

// === impl Service ===

impl Service {
    pub(crate) fn count(&self) -> usize {
        *self.runs.borrow()
    }

    pub(crate) async fn with_axum(&self, layer: &IdempotencyLayer) -> SocketAddr {
        let ((listener, address), this) = (listen().await, self.clone());
        let pay = any(move |request: Request<RequestBody>| this.pay(request));
        let app = Router::new().route("/v1/charges", pay).layer(layer.clone());
        tokio::spawn(axum::serve(listener, app).into_future());
        address
    }

    pub(crate) async fn with_hyper(&self, layer: &IdempotencyLayer) -> SocketAddr {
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

    async fn pay(self, request: Request<RequestBody>) -> Result<Response<RequestBody>, Infallible> {
        self.runs.send_modify(|runs| *runs += 1);
        if request.headers().contains_key("x-hold") {
            self.go.cancelled().await;
        }
        Ok(Response::new(request.into_body()))
    }
}

async fn listen() -> (TcpListener, SocketAddr) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    (listener, address)
}
