//! Sends one request to an admin address on a connection of its own, for the commands.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use http::{StatusCode, Uri, request::Builder};
use oncegate_core::BoxError;
use rustls::ClientConfig;
use tokio::time::timeout;

use crate::client;

/// Why an exchange failed.
#[derive(Debug, thiserror::Error)]
pub enum AskError {
    #[error("{url} is not an http or https URL with a host; write one like http://127.0.0.1:9090")]
    Url { url: String },
    #[error("no answer within {0:?}")]
    TimedOut(Duration),
    #[error("could not reach {address}")]
    Unreachable {
        address: String,
        #[source]
        source: BoxError,
    },
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Limits {
    /// For the whole exchange.
    pub(super) timeout: Duration,
    /// Bytes of the answer's body.
    pub(super) max_answer: usize,
}

/// Sends a request for `target` to the admin address `url` (`http[s]://host:port`). Without `tls`,
/// it trusts the CAs of the system.
///
/// Not cancel safe: the gateway may have received a request that changes something.
pub(super) async fn exchange(
    (url, tls): (&str, Option<Arc<ClientConfig>>),
    target: &str,
    request: Builder,
    body: Bytes,
    limits: Limits,
) -> Result<(StatusCode, Bytes), AskError> {
    let invalid = || AskError::Url { url: url.to_owned() };
    let uri: Uri = url.parse().map_err(|_| invalid())?;
    let authority = uri.authority().ok_or_else(invalid)?;
    let (scheme, default_port) = match uri.scheme_str() {
        Some(scheme @ "http") => (scheme, 80),
        Some(scheme @ "https") => (scheme, 443),
        Some(_) | None => return Err(invalid()),
    };
    let address = format!("{}:{}", authority.host(), authority.port_u16().unwrap_or(default_port));
    let request = request.uri(format!("{scheme}://{address}{target}")).body(body);

    let asking = async { client::send_with(tls, request?, limits.max_answer).await };
    let answer = timeout(limits.timeout, asking).await;
    let answer = answer.map_err(|_| AskError::TimedOut(limits.timeout))?;
    let answer = answer.map_err(|source| AskError::Unreachable { address, source })?;
    Ok((answer.status(), answer.into_body()))
}
