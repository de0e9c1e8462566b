//! Keeps connections open, for frequent requests that change nothing.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use http::{Request, Response};
use http_body_util::{BodyExt, Full, Limited};
use hyper_rustls::{FixedServerNameResolver, HttpsConnector};
use hyper_util::{
    client::legacy::{
        Client,
        connect::{HttpInfo, capture_connection},
    },
    rt::{TokioExecutor, TokioTimer},
};
use oncegate_core::BoxError;
use oncegate_ledger::names;
use rustls::{ClientConfig, RootCertStore, pki_types::ServerName};

use super::{
    resolver::{Tcp, server_of, tcp},
    root_cause,
};

#[derive(Debug)]
pub(crate) struct Pool {
    reusing: Sender,
    fresh: Sender,
}

type Sender = Client<HttpsConnector<Tcp>, Full<Bytes>>;

/// Less than the 5 seconds after which Node.js and Apache close a connection.
const IDLE_TIMEOUT: Duration = Duration::from_secs(4);

// === impl Pool ===

impl Pool {
    /// Without `tls`, it trusts no `https` server.
    pub(crate) fn new(tls: Option<Arc<ClientConfig>>, name: Option<ServerName<'static>>) -> Self {
        let tls = tls.unwrap_or_else(|| {
            let nobody = Arc::new(RootCertStore::empty());
            super::trusting(nobody).expect("a provider supports a version of TLS")
        });
        let connector = match name.map(FixedServerNameResolver::new) {
            Some(name) => HttpsConnector::new(tcp(), tls, false, Arc::new(name)),
            None => HttpsConnector::from((tcp(), tls)),
        };
        let mut builder = Client::builder(TokioExecutor::new());
        builder.pool_timer(TokioTimer::new()).pool_idle_timeout(IDLE_TIMEOUT);
        let reusing = builder.build(connector.clone());
        Self { reusing, fresh: builder.pool_max_idle_per_host(0).build(connector) }
    }

    /// Like [`send`](super::send), but tries once more if the connection ends without a response.
    /// The server may have closed it for being idle.
    pub(crate) async fn send(
        &self,
        request: Request<Bytes>,
        max_body: usize,
    ) -> Result<Response<Bytes>, BoxError> {
        let (server, request) = (server_of(request.uri()), request.map(Full::new));
        let mut first = request.clone();
        let connection = capture_connection(&mut first);
        let response = match self.reusing.request(first).await {
            Err(error) if !error.is_connect() => self.fresh.request(request).await,
            response => response,
        };
        let (head, body) = response.map_err(|error| root_cause(&error))?.into_parts();
        // A busy connection is never idle for long enough to follow its name otherwise.
        if let Some(used) = head.extensions.get::<HttpInfo>()
            && names::has_left(&server, used.remote_addr().ip())
            && let Some(connection) = &*connection.connection_metadata()
        {
            connection.poison();
        }
        let body = Limited::new(body, max_body).collect().await?;
        Ok(Response::from_parts(head, body.to_bytes()))
    }
}
