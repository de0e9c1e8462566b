//! Sends spans to the collector: one HTTP/1.1 request per connection.
//!
//! The library's own client would add HTTP/2 to the dependencies.

use std::{future::Future, pin::Pin};

use bytes::Bytes;
use http::{HeaderValue, Request, Response, Uri, header::HOST};
use http_body_util::{BodyExt, Full, Limited};
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use opentelemetry_http::{HttpClient, HttpError};
use tokio::net::TcpStream;

#[derive(Debug)]
pub(super) struct Collector {
    /// `host:port`.
    pub(super) authority: String,
}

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
        Box::pin(self.send(request))
    }
}

// === impl Collector ===

impl Collector {
    async fn send(&self, mut request: Request<Bytes>) -> Result<Response<Bytes>, HttpError> {
        let stream = TcpStream::connect(&self.authority).await?;
        let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await?;
        if let Some(target) = request.uri().path_and_query() {
            *request.uri_mut() = Uri::from(target.clone());
        }
        request.headers_mut().insert(HOST, HeaderValue::from_str(&self.authority)?);
        let exchange = async {
            let response = sender.send_request(request.map(Full::new)).await?;
            let (parts, body) = response.into_parts();
            let body = Limited::new(body, MAX_ANSWER).collect().await?.to_bytes();
            Ok(Response::from_parts(parts, body))
        };
        // The block drops the connection when it ends, which fails a request that it has not sent.
        let driven = async move { connection.await.map_err(HttpError::from) };
        tokio::select! {
            answer = exchange => answer,
            // After a clean end, the response may still wait to be read.
            Err(error) = driven => Err(error),
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::{
        io::{AsyncReadExt, AsyncWriteExt},
        net::TcpListener,
    };

    use super::*;

    /// Sends a request to a collector that writes `response` and closes the connection.
    async fn export(response: &str) -> Result<Response<Bytes>, HttpError> {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let collector = Collector { authority: listener.local_addr().unwrap().to_string() };
        let serve = async {
            let (mut stream, _) = listener.accept().await.unwrap();
            let mut request = Vec::new();
            while !request.ends_with(b"spans") {
                request.push(stream.read_u8().await.unwrap());
            }
            stream.write_all(response.as_bytes()).await.unwrap();
        };
        let request = Request::post("/v1/traces").body(Bytes::from("spans")).unwrap();
        tokio::join!(collector.send(request), serve).0
    }

    #[tokio::test]
    async fn a_response_counts_although_the_collector_closes_the_connection() {
        for rest in ["content-length: 0\r\n\r\n", "content-length: 2\r\n\r\nok", "\r\nok"] {
            let response = format!("HTTP/1.1 200 OK\r\nconnection: close\r\n{rest}");
            assert_eq!(export(&response).await.unwrap().status(), 200);
        }
    }

    #[tokio::test]
    async fn a_missing_or_partial_response_is_an_error() {
        for response in ["", "HTTP/1.1 200 OK\r\ncontent-length: 9\r\n\r\nok"] {
            export(response).await.unwrap_err();
        }
    }
}
