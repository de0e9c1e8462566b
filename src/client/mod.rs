//! The HTTP client for everything but upstreams: commands, traces and the demo.
//!
//! It sends a request at most once, because the request can be an operator's decision. So it never
//! retries and follows no redirect. Each request has its own connection, which the server can't
//! have closed for being idle. Requests that change nothing can use a [`pool`] instead.

pub(crate) mod pool;
mod resolver;
#[cfg(test)]
mod tests;

use std::{error::Error, io, iter, sync::Arc, time::Duration};

use bytes::Bytes;
use http::{
    HeaderValue, Request, Response, Uri, header,
    uri::{Authority, PathAndQuery, Scheme},
};
use http_body_util::{BodyExt, Full, Limited};
use hyper::body::Incoming;
use hyper_rustls::HttpsConnector;
use hyper_util::{
    client::legacy::Client,
    rt::{TokioExecutor, TokioIo},
};
use oncegate_core::BoxError;
use rustls::{ClientConfig, RootCertStore};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    sync::OnceCell,
    task::spawn_blocking,
    time::{sleep, timeout},
};
use tower::ServiceExt;

pub(crate) use self::resolver::server_of;
use self::resolver::{Tcp, tcp};

/// How long a server has to react to a hang-up.
const HANG_UP_TIMEOUT: Duration = Duration::from_secs(10);

/// Read for the first `https` request. Plain HTTP also works on a system without CAs.
static SYSTEM_ROOTS: OnceCell<Arc<RootCertStore>> = OnceCell::const_new();

/// Sends a request to its `http` or `https` URL, and reads a body of up to `max_body` bytes.
///
/// The caller limits the time. Dropping the future closes the connection, but the server may have
/// received the request.
pub(crate) async fn send(
    request: Request<Bytes>,
    max_body: usize,
) -> Result<Response<Bytes>, BoxError> {
    send_with(None, request, max_body).await
}

/// Like [`send`]. Without `tls`, it trusts the CAs of the system.
pub(crate) async fn send_with(
    tls: Option<Arc<ClientConfig>>,
    request: Request<Bytes>,
    max_body: usize,
) -> Result<Response<Bytes>, BoxError> {
    let (head, body) = open(tls, request).await?.into_parts();
    let body = Limited::new(body, max_body).collect().await?;
    Ok(Response::from_parts(head, body.to_bytes()))
}

/// Like [`send_with`], but the caller reads the body and limits it.
pub(crate) async fn open(
    tls: Option<Arc<ClientConfig>>,
    mut request: Request<Bytes>,
) -> Result<Response<Incoming>, BoxError> {
    let connector = connector(tls, request.uri()).await?;
    let client = Client::builder(TokioExecutor::new())
        .retry_canceled_requests(false)
        .pool_max_idle_per_host(0)
        .build(connector);
    request.headers_mut().insert(header::CONNECTION, HeaderValue::from_static("close"));
    let response = client.request(request.map(Full::new)).await;
    Ok(response.map_err(|error| root_cause(&error))?)
}

/// Sends a head that announces the request's body, and hangs up after `pause`.
///
/// The caller limits the time. Dropping the future closes the connection.
pub(crate) async fn send_only_head(
    request: &Request<Bytes>,
    pause: Duration,
) -> Result<(), BoxError> {
    let (url, mut headers) = (request.uri(), request.headers().clone());
    let host = HeaderValue::from_str(url.authority().map_or("", Authority::as_str))?;
    headers.entry(header::HOST).or_insert(host);
    headers.insert(header::CONTENT_LENGTH, request.body().len().into());
    let path = url.path_and_query().map_or("/", PathAndQuery::as_str);
    let mut head = format!("{} {path} HTTP/1.1\r\n", request.method()).into_bytes();
    for (name, value) in &headers {
        head.extend([name.as_str().as_bytes(), b": ", value.as_bytes(), b"\r\n"].concat());
    }
    head.extend(b"\r\n");
    let mut stream = TokioIo::new(connector(None, url).await?.oneshot(url.clone()).await?);
    stream.write_all(&head).await?;
    stream.flush().await?;
    sleep(pause).await;
    // The server may have closed first. Its response or its close shows that it has seen the head.
    drop(stream.shutdown().await);
    drop(timeout(HANG_UP_TIMEOUT, stream.read_u8()).await);
    Ok(())
}

async fn connector(
    tls: Option<Arc<ClientConfig>>,
    url: &Uri,
) -> Result<HttpsConnector<Tcp>, BoxError> {
    let tls = match tls {
        Some(tls) => tls,
        None if url.scheme() == Some(&Scheme::HTTPS) => system_tls().await?,
        None => trusting(Arc::new(RootCertStore::empty()))?,
    };
    Ok(HttpsConnector::from((tcp(), tls)))
}

/// Returns settings that trust the CAs of the system.
pub(crate) async fn system_tls() -> Result<Arc<ClientConfig>, BoxError> {
    Ok(trusting(Arc::clone(SYSTEM_ROOTS.get_or_try_init(system_roots).await?))?)
}

fn trusting(roots: Arc<RootCertStore>) -> Result<Arc<ClientConfig>, rustls::Error> {
    let tls = ClientConfig::builder_with_provider(oncegate_core::tls::provider())
        .with_safe_default_protocol_versions()?
        .with_root_certificates(roots)
        .with_no_client_auth();
    Ok(Arc::new(tls))
}

async fn system_roots() -> Result<Arc<RootCertStore>, BoxError> {
    let mut roots = RootCertStore::empty();
    // Some files of the system may be broken. The others still count.
    roots.add_parsable_certificates(
        spawn_blocking(rustls_native_certs::load_native_certs).await?.certs,
    );
    if roots.is_empty() {
        return Err(
            "found no CA; install `ca-certificates`, or set SSL_CERT_FILE to a PEM file".into()
        );
    }
    Ok(Arc::new(roots))
}

/// The library's outer errors only name its own steps, like "client error (Connect)".
fn root_cause(error: &(dyn Error + 'static)) -> io::Error {
    let cause = iter::successors(Some(error), |&error| error.source()).last().unwrap_or(error);
    let kind = cause.downcast_ref().map_or(io::ErrorKind::Other, io::Error::kind);
    io::Error::new(kind, cause.to_string())
}
