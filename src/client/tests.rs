//! The client against a server that counts its requests. `tests/gateway/proxy/https.rs` covers TLS.

use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpStream},
};

use super::*;

const MAX_BODY: usize = 4;

async fn listen() -> (TcpListener, Request<Bytes>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let request = Request::post(format!("http://{}/", listener.local_addr().unwrap()));
    (listener, request.body(Bytes::from("decision")).unwrap())
}

async fn receive(listener: &TcpListener) -> TcpStream {
    let (mut stream, _) = listener.accept().await.unwrap();
    let mut request = Vec::new();
    while !request.ends_with(b"decision") {
        request.push(stream.read_u8().await.unwrap());
    }
    stream
}

/// Asks a server that writes `response` and closes the connection. Fails on a second request.
async fn ask_once(response: &str) -> Result<Response<Bytes>, BoxError> {
    let (listener, request) = listen().await;
    let second = async {
        receive(&listener).await.write_all(response.as_bytes()).await.unwrap();
        listener.accept().await
    };
    tokio::select! {
        result = send(request, MAX_BODY) => result,
        _ = second => panic!("the request was sent again after {response:?}"),
    }
}

#[tokio::test]
async fn a_response_counts_although_the_server_closes_the_connection() {
    for rest in ["content-length: 0\r\n\r\n", "content-length: 4\r\n\r\ndone", "\r\ndone"] {
        let response = format!("HTTP/1.1 200 OK\r\nconnection: close\r\n{rest}");
        assert_eq!(ask_once(&response).await.unwrap().status(), 200);
    }
}

#[tokio::test]
async fn a_missing_partial_or_oversized_response_is_an_error_and_causes_no_retry() {
    for response in
        ["", "HTTP/1.1 200 OK\r\ncontent-length: 4\r\n\r\nok", "HTTP/1.1 200 OK\r\n\r\nlarge"]
    {
        ask_once(response).await.unwrap_err();
    }
}

#[tokio::test]
async fn no_status_causes_a_second_request() {
    for status in [307, 408, 503] {
        let response = format!("HTTP/1.1 {status} X\r\nlocation: /\r\nretry-after: 0\r\n\r\n");
        assert_eq!(ask_once(&response).await.unwrap().status(), status);
    }
}

#[tokio::test]
async fn a_dropped_request_closes_its_connection() {
    let (listener, request) = listen().await;
    let mut stream = tokio::select! {
        result = send(request, MAX_BODY) => panic!("{result:?}"),
        stream = receive(&listener) => stream,
    };
    stream.read_u8().await.unwrap_err();
}
