//! Lets the OTLP exporter send spans with the crate's HTTP client.

use std::{
    fmt,
    future::Future,
    io::{self, Write},
    pin::Pin,
    sync::Arc,
};

use bytes::Bytes;
use flate2::{Compression, write::GzEncoder};
use http::{HeaderMap, HeaderValue, Request, Response, header};
use opentelemetry_http::{HttpClient, HttpError};
use parking_lot::Mutex;
use rustls::{ClientConfig, pki_types::ServerName};
use tokio::{sync::watch, task::spawn_blocking};

use crate::client::{self, pool::Pool};

/// The way to a collector. Clones share their state.
#[derive(Clone)]
pub(crate) struct Collector {
    compresses: bool,
    state: Arc<Mutex<State>>,
}

/// How to reach an `https` collector.
pub(crate) struct Https {
    /// Changes with the files of the certificates.
    pub(crate) config: watch::Receiver<Arc<ClientConfig>>,
    pub(crate) server_name: Option<ServerName<'static>>,
}

struct State {
    headers: HeaderMap,
    https: Option<(Https, Arc<Pool>)>,
    /// Why the latest request got no response. The library only reports "network error".
    failure: Option<String>,
}

/// Bytes of the collector's answer.
const MAX_ANSWER: usize = 64 * 1024;

// === impl Collector ===

impl Collector {
    /// The values of `headers` must be marked as sensitive.
    pub(crate) fn new(headers: HeaderMap, https: Option<Https>, compresses: bool) -> Self {
        let https = https.map(|mut https| {
            let pool = https.pool();
            (https, pool)
        });
        Self { compresses, state: Arc::new(Mutex::new(State { headers, https, failure: None })) }
    }

    /// Replaces the headers of all later requests.
    pub(crate) fn set_headers(&self, headers: HeaderMap) {
        self.state.lock().headers = headers;
    }

    pub(super) fn take_failure(&self) -> Option<String> {
        self.state.lock().failure.take()
    }

    async fn send(&self, mut request: Request<Bytes>) -> Result<Response<Bytes>, HttpError> {
        // The library adds the headers of the OTEL variables, also those that the gateway has refused.
        let agent = request.headers_mut().remove(header::USER_AGENT);
        let headers = request.headers_mut();
        headers.clear();
        headers.extend(agent.map(|agent| (header::USER_AGENT, agent)));
        headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("application/x-protobuf"));
        if self.compresses {
            let body = request.body().clone();
            *request.body_mut() = spawn_blocking(move || gzip(&body)).await??.into();
            request
                .headers_mut()
                .insert(header::CONTENT_ENCODING, HeaderValue::from_static("gzip"));
        }
        let pool = {
            let mut state = self.state.lock();
            request.headers_mut().extend(state.headers.clone());
            state.pool()
        };
        let response = match pool {
            Some(pool) => pool.send(request, MAX_ANSWER).await,
            None => client::send(request, MAX_ANSWER).await,
        };
        self.state.lock().failure =
            response.as_ref().err().map(|error| explained(error.to_string()));
        response
    }
}

impl HttpClient for Collector {
    fn send_bytes<'client, 'sending>(
        &'client self,
        request: Request<Bytes>,
    ) -> Pin<Box<dyn Future<Output = Result<Response<Bytes>, HttpError>> + Send + 'sending>>
    where
        'client: 'sending,
        Self: 'sending,
    {
        Box::pin(self.send(request))
    }
}

impl fmt::Debug for Collector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Collector").finish_non_exhaustive()
    }
}

// === impl State ===

impl State {
    /// Connections don't outlast the certificates that they were opened with.
    fn pool(&mut self) -> Option<Arc<Pool>> {
        let (https, pool) = self.https.as_mut()?;
        if https.config.has_changed().unwrap_or(false) {
            *pool = https.pool();
        }
        Some(Arc::clone(pool))
    }
}

// === impl Https ===

impl Https {
    fn pool(&mut self) -> Arc<Pool> {
        let config = Arc::clone(&self.config.borrow_and_update());
        Arc::new(Pool::new(Some(config), self.server_name.clone()))
    }
}

fn gzip(body: &[u8]) -> io::Result<Vec<u8>> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(body)?;
    encoder.finish()
}

/// The client gives the errors of TLS only as text.
fn explained(error: String) -> String {
    if error.to_ascii_lowercase().contains("certificate") {
        format!(
            "{error}; check tracing.tls, or the variables for certificates in docs/operations/tracing.md"
        )
    } else {
        error
    }
}
