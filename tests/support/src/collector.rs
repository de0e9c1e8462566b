//! A collector that receives spans over OTLP/HTTP and keeps them.

use std::{
    convert::Infallible,
    io::Read,
    net::SocketAddr,
    path::Path,
    sync::{Arc, Mutex},
};

use bytes::Bytes;
use flate2::read::GzDecoder;
use http::{HeaderMap, Request, Response, StatusCode};
use http_body_util::{BodyExt, Full};
use hyper::{body::Incoming, server::conn::http1, service::service_fn};
use hyper_util::rt::TokioIo;
use oncegate_core::tls::{
    ClientCertificates, Files, IdentityFiles, ServerRules, Side, Version, server_config,
};
use opentelemetry_proto::tonic::{
    collector::trace::v1::{ExportTraceServiceRequest, ExportTraceServiceResponse},
    common::v1::any_value::Value,
    trace::v1::{ResourceSpans, Span},
};
use prost::Message;
use tokio::{net::TcpListener, sync::watch, task::JoinHandle};
use tokio_rustls::TlsAcceptor;
use tokio_util::either::Either;

use super::soon;

/// Stops when it is dropped.
pub struct Collector {
    pub address: SocketAddr,
    shared: Arc<Shared>,
    accepting: JoinHandle<()>,
}

#[derive(Default)]
struct Shared {
    received: Mutex<Vec<ResourceSpans>>,
    /// The raw messages, to search for what must not be in them.
    bytes: Mutex<Vec<u8>>,
    /// The path and the headers of the latest request.
    latest: Mutex<(String, HeaderMap)>,
    spans: watch::Sender<usize>,
}

// === impl Collector ===

impl Collector {
    pub async fn start() -> Self {
        Self::listen(None).await
    }

    /// Speaks HTTPS. With `client_ca`, it requires a certificate.
    pub async fn start_secure(certificate: &Path, key: &Path, client_ca: Option<&Path>) -> Self {
        let identity =
            Some(IdentityFiles { certificate: certificate.into(), private_key: key.into() });
        let ca = client_ca.map(Into::into);
        let files = Files { section: "tls".into(), side: Side::Server, ca, identity };
        let client_certificate = ClientCertificates::Required;
        let rules = ServerRules { min_version: Version::Tls12, http2: false, client_certificate };
        let config = server_config(&files.load().unwrap(), rules).unwrap();
        Self::listen(Some(TlsAcceptor::from(Arc::new(config)))).await
    }

    async fn listen(tls: Option<TlsAcceptor>) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let shared = Arc::<Shared>::default();
        let all = Arc::clone(&shared);
        let accepting = tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let stream = match &tls {
                    None => Either::Left(stream),
                    Some(tls) => match tls.accept(stream).await {
                        Ok(stream) => Either::Right(stream),
                        Err(_) => continue,
                    },
                };
                let shared = Arc::clone(&all);
                let service = service_fn(move |request| receive(Arc::clone(&shared), request));
                let serving = http1::Builder::new().serve_connection(TokioIo::new(stream), service);
                // A gateway that stops closes its connection.
                tokio::spawn(async { serving.await.ok() });
            }
        });
        Self { address, shared, accepting }
    }

    /// The configuration line that sends spans here.
    pub fn line(&self) -> String {
        format!("tracing: {{ otlp_endpoint: 'http://{}' }}", self.address)
    }

    /// Waits for `count` spans and returns them.
    pub async fn spans(&self, count: usize) -> Vec<Span> {
        let mut spans = self.shared.spans.subscribe();
        let what = format!("{count} spans");
        soon(&what, spans.wait_for(|spans| *spans >= count)).await.unwrap();
        let received = self.shared.received.lock().unwrap();
        let scopes = received.iter().flat_map(|resource| &resource.scope_spans);
        scopes.flat_map(|scope| scope.spans.clone()).collect()
    }

    /// The attributes of the sender.
    pub fn resource(&self, name: &str) -> Option<String> {
        let received = self.shared.received.lock().unwrap();
        let resource = received.first()?.resource.as_ref()?;
        let found = resource.attributes.iter().find(|attribute| attribute.key == name)?;
        text(found.value.as_ref()?.value.as_ref()?)
    }

    /// Its path and its headers.
    pub fn latest_request(&self) -> (String, HeaderMap) {
        self.shared.latest.lock().unwrap().clone()
    }

    pub fn has_seen(&self, words: &str) -> bool {
        let bytes = self.shared.bytes.lock().unwrap();
        bytes.windows(words.len()).any(|window| window == words.as_bytes())
    }
}

impl Drop for Collector {
    fn drop(&mut self) {
        self.accepting.abort();
    }
}

async fn receive(
    shared: Arc<Shared>,
    request: Request<Incoming>,
) -> Result<Response<Full<Bytes>>, Infallible> {
    let (head, body) = request.into_parts();
    let mut body = body.collect().await.unwrap().to_bytes();
    if head.headers.get("content-encoding").is_some_and(|coding| coding == "gzip") {
        let mut plain = Vec::new();
        GzDecoder::new(&body[..]).read_to_end(&mut plain).unwrap();
        body = plain.into();
    }
    *shared.latest.lock().unwrap() = (head.uri.path().to_owned(), head.headers.clone());
    let is_right = head.method == "POST"
        && matches!(head.uri.path(), "/v1/traces" | "/otlp/v1/traces")
        && head.headers["content-type"] == "application/x-protobuf";
    let Some(export) = ExportTraceServiceRequest::decode(body.clone()).ok().filter(|_| is_right)
    else {
        let mut refused = Response::new(Full::default());
        *refused.status_mut() = StatusCode::BAD_REQUEST;
        return Ok(refused);
    };
    shared.bytes.lock().unwrap().extend_from_slice(&body);
    let scopes = export.resource_spans.iter().flat_map(|resource| &resource.scope_spans);
    let count: usize = scopes.map(|scope| scope.spans.len()).sum();
    shared.received.lock().unwrap().extend(export.resource_spans);
    shared.spans.send_modify(|spans| *spans += count);
    let answer = ExportTraceServiceResponse::default().encode_to_vec();
    Ok(Response::new(Full::from(answer)))
}

/// An attribute of a span, as text.
pub fn attribute(span: &Span, name: &str) -> Option<String> {
    let found = span.attributes.iter().find(|attribute| attribute.key == name)?;
    text(found.value.as_ref()?.value.as_ref()?)
}

fn text(value: &Value) -> Option<String> {
    if let Value::IntValue(number) = value {
        return Some(number.to_string());
    }
    if let Value::StringValue(text) = value { Some(text.clone()) } else { None }
}
