//! Serves one accepted connection in the protocol that its client speaks.

use std::{convert::Infallible, sync::Arc};

use bytes::Bytes;
use http::{Request, Response};
use http_body::Body;
use oncegate_core::BoxError;
use tokio::sync::watch;
use tower::Service;

use super::{
    ClientBody,
    connection::{Client, Common, Protocol, Transport},
    first_bytes, http1, http2,
    room::Slot,
};

/// Serves the requests of a connection until it is closed, by either side.
///
/// Dropping the future closes the connection and drops the futures of its requests.
pub(super) async fn serve<T, S, B>(
    mut stream: T,
    client: Client,
    slot: &Slot,
    services: watch::Receiver<S>,
    common: Arc<Common>,
) where
    T: Transport,
    S: Service<Request<ClientBody>, Response = Response<B>, Error = Infallible, Future: Send>,
    S: Clone + Send + Sync + 'static,
    B: Body<Data = Bytes, Error: Into<BoxError>> + Send + 'static,
{
    let settings = &common.settings;
    let (protocol, first) = match client.protocol {
        // It announces a drain, and waits for the requests that are under way.
        Protocol::Http2 => (Protocol::Http2, Bytes::new()),
        agreed @ (Protocol::Http1 | Protocol::Unknown) => {
            let time_limit = settings.limits.header_timeout;
            let must_end = slot.idle_until(client.must_end(&common));
            match first_bytes::recognize(&mut stream, time_limit, must_end).await {
                Ok(Some((_, first))) if agreed == Protocol::Http1 => (agreed, first),
                Ok(Some((protocol, first))) => {
                    first_bytes::report(&first, protocol, !settings.http2, client.peer);
                    (if settings.http2 { protocol } else { Protocol::Http1 }, first)
                }
                // The client has left, or sends nothing.
                Ok(None) | Err(_) => return stream.announce_end(),
            }
        }
    };
    match protocol {
        Protocol::Http1 | Protocol::Unknown => {
            http1::serve(stream, first, client, slot, services, &common).await;
        }
        // In a box, so that connections of HTTP/1.1 don't need its memory.
        Protocol::Http2 => {
            Box::pin(http2::serve(stream, first, client, slot, services, &common)).await;
        }
    }
}
