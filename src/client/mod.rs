//! The HTTP client for everything but upstreams: commands, traces and the demo.
//!
//! It sends a request at most once, because the request can be an operator's decision. So it never
//! retries and follows no redirect. Each request has its own connection, which the server can't
//! have closed for being idle. Requests that change nothing can use a [`pool`] instead.

pub(crate) mod pool;
#[cfg(test)]
mod tests;

use std::{error::Error, io, iter, sync::Arc};

use bytes::Bytes;
use http::{HeaderValue, Request, Response, header, uri::Scheme};
use http_body_util::{BodyExt, Full, Limited};
use hyper_rustls::HttpsConnector;
use hyper_util::{
    client::legacy::{Client, connect::HttpConnector},
    rt::TokioExecutor,
};
use oncegate_core::BoxError;
use rustls::{ClientConfig, RootCertStore, crypto::aws_lc_rs};
use tokio::{sync::OnceCell, task::spawn_blocking};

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
    mut request: Request<Bytes>,
    max_body: usize,
) -> Result<Response<Bytes>, BoxError> {
    let tls = match tls {
        Some(tls) => tls,
        None if request.uri().scheme() == Some(&Scheme::HTTPS) => {
            trusting(Arc::clone(SYSTEM_ROOTS.get_or_try_init(system_roots).await?))?
        }
        None => trusting(Arc::new(RootCertStore::empty()))?,
    };
    let mut tcp = HttpConnector::new();
    tcp.enforce_http(false);
    tcp.set_nodelay(true);
    let client = Client::builder(TokioExecutor::new())
        .retry_canceled_requests(false)
        .pool_max_idle_per_host(0)
        .build(HttpsConnector::from((tcp, tls)));
    request.headers_mut().insert(header::CONNECTION, HeaderValue::from_static("close"));
    let response = client.request(request.map(Full::new)).await;
    let (head, body) = response.map_err(|error| root_cause(&error))?.into_parts();
    let body = Limited::new(body, max_body).collect().await?;
    Ok(Response::from_parts(head, body.to_bytes()))
}

fn trusting(roots: Arc<RootCertStore>) -> Result<Arc<ClientConfig>, rustls::Error> {
    let tls = ClientConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()))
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
