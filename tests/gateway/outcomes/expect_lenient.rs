//! With `expect_continue`, a handler that runs without its body still runs only once.

use oncegate_testing::{Config, Gateway, Request, post, soon};
use rustix::process::Signal;
use tokio::{
    io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader},
    net::{TcpListener, TcpStream},
};

const CONTINUE: &str = "HTTP/1.1 100 Continue\r\n\r\n";

/// An API that runs its handler for each head, so each connection is an execution.
struct Lenient(TcpListener);

impl Lenient {
    async fn start() -> (Self, Config) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let config = Config::to(listener.local_addr().unwrap()).rules("expect_continue: true");
        (Self(listener), config)
    }

    /// Waits for the next head.
    async fn execution(&self) -> BufReader<TcpStream> {
        let mut stream = BufReader::new(soon("a request", self.0.accept()).await.unwrap().0);
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            assert_ne!(stream.read_line(&mut head).await.unwrap(), 0);
        }
        stream
    }

    /// Returns the status of a retry, which must not run.
    async fn retry(&self, gateway: &Gateway, request: &Request) -> u16 {
        tokio::select! {
            biased;
            _ = self.0.accept() => panic!("ran twice: {}", request.bytes().escape_ascii()),
            answer = gateway.ask(request) => answer.status,
        }
    }
}

fn response(status: u16) -> String {
    format!("HTTP/1.1 {status} Status\r\nContent-Length: 0\r\nConnection: close\r\n\r\n")
}

async fn stall(body: &str) {
    let (api, config) = Lenient::start().await;
    let config = config.upstream("connect_timeout: 1s, request_timeout: 2s");
    let (gateway, _home) = Gateway::start(&config).await;
    let request = post("k").body(body);
    let mut client = gateway.send(&request).await;

    let mut read = Vec::new();
    soon("the timeout", api.execution().await.read_to_end(&mut read)).await.ok();
    let first = client.answer().await;

    assert_eq!((first.status, api.retry(&gateway, &request).await), (504, 409));
    assert_eq!(read, body.as_bytes());
}

/// The handler runs, writes `reply` at once, and ends the connection. Returns the status of a retry.
async fn fail(api: &Lenient, gateway: &Gateway, request: &Request, reply: &str) -> u16 {
    let mut client = gateway.send(request).await;
    let mut stream = api.execution().await;
    stream.write_all(reply.as_bytes()).await.unwrap();
    stream.shutdown().await.ok();
    client.answer().await;
    api.retry(gateway, request).await
}

#[tokio::test]
#[ignore = "is slow: run tests/run.sh"]
async fn a_stalled_refund_runs_once_and_with_its_amount() {
    stall("amount=5").await;
}

#[tokio::test]
#[ignore = "is slow: run tests/run.sh"]
async fn a_stalled_or_slow_capture_runs_once() {
    stall("{}").await;
}

#[tokio::test]
async fn a_capture_that_ends_in_an_exception_runs_once() {
    let (api, config) = Lenient::start().await;
    let (gateway, _home) = Gateway::start(&config).await;

    assert_eq!(fail(&api, &gateway, &post("go").body("{}"), "").await, 409);
    assert_eq!(fail(&api, &gateway, &post("uvicorn").body("{}"), &response(500)).await, 500);
}

#[tokio::test]
async fn a_failure_in_the_same_read_as_the_100_frees_no_key() {
    let (api, config) = Lenient::start().await;
    let (gateway, _home) = Gateway::start(&config).await;
    for (status, retried) in [(500, 500), (502, 409), (503, 409), (417, 417)] {
        let reply = format!("{CONTINUE}{}", response(status));
        assert_eq!(fail(&api, &gateway, &post(&status.to_string()), &reply).await, retried);
    }
    gateway.metric_is("oncegate_setting_suspended", &[], 0.0).await;
}

#[tokio::test]
async fn a_connection_that_ends_after_any_bytes_frees_no_key() {
    let (api, config) = Lenient::start().await;
    let (gateway, _home) = Gateway::start(&config).await;
    let replies = [CONTINUE, "HTTP/1.1 201 Cr", "HTTP/1.1 103 Hints\r\n\r\n", "paid\r\n\r\n"];
    for (key, reply) in replies.into_iter().enumerate() {
        assert_eq!(fail(&api, &gateway, &post(&key.to_string()), reply).await, 409);
    }
}

#[tokio::test]
async fn other_failures_before_a_100_follow_the_route_and_a_500_suspends_the_setting() {
    let (api, config) = Lenient::start().await;
    let (gateway, _home) = Gateway::start(&config).await;
    for (status, retried) in [(408, 409), (504, 409), (501, 501), (500, 500)] {
        let request = post(&status.to_string());
        assert_eq!(fail(&api, &gateway, &request, &response(status)).await, retried);
        gateway.metric_is("oncegate_setting_suspended", &[], f64::from(status == 500)).await;
    }
}

#[tokio::test]
async fn a_key_is_unknown_if_the_gateway_stops_after_the_head() {
    let (api, config) = Lenient::start().await;
    let config = config.durable().top("drain_timeout: 100ms");
    let (gateway, home) = Gateway::start(&config).await;
    let mut client = gateway.send(&post("k")).await;
    let _running = api.execution().await;

    gateway.signal(Signal::TERM);
    client.answer().await;
    drop(client);
    gateway.exit_code().await;

    assert_eq!(api.retry(&home.start(&config).await, &post("k")).await, 409);
}
