//! Lets the OTLP exporter send spans with the crate's HTTP client.

use std::{future::Future, pin::Pin};

use bytes::Bytes;
use http::{Request, Response};
use opentelemetry_http::{HttpClient, HttpError};

use crate::client;

#[derive(Debug)]
pub(super) struct Collector;

/// Bytes of the collector's answer.
const MAX_ANSWER: usize = 64 * 1024;

impl HttpClient for Collector {
    fn send_bytes<'client, 'sending>(
        &'client self,
        request: Request<Bytes>,
    ) -> Pin<Box<dyn Future<Output = Result<Response<Bytes>, HttpError>> + Send + 'sending>>
    where
        'client: 'sending,
        Self: 'sending,
    {
        Box::pin(client::send(request, MAX_ANSWER))
    }
}
