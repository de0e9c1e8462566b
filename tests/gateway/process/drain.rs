//! A gateway that gets SIGTERM finishes the requests in flight.

use oncegate_testing::{Client, Config, Gateway, Home, Step, Upstream, eventually, get, post};
use rustix::process::Signal;
use serde_json::Value;
use tokio::net::TcpStream;

const STOPS: &str = "shutting down, draining requests in flight";

/// A gateway with a keyed request at the upstream.
async fn busy(upstream: &Upstream, top: &str) -> (Gateway, Home, Config, Client) {
    let config = Config::to(upstream.address).durable().top(top);
    let (gateway, home) = Gateway::start(&config).await;
    let client = gateway.send(&post("k")).await;
    upstream.received(1).await;
    (gateway, home, config, client)
}

async fn refuses_connections(gateway: &Gateway) {
    eventually("the listener to close", async || {
        TcpStream::connect(gateway.address).await.is_err()
    })
    .await;
}

#[tokio::test]
async fn a_drain_finishes_requests_in_flight_and_refuses_new_connections() {
    for signal in [Signal::TERM, Signal::INT] {
        let upstream = Upstream::holding();
        let (gateway, home, config, mut client) = busy(&upstream, "drain_timeout: 30s").await;
        let mut idle = gateway.send(&get("/v1/charges/../x")).await;
        assert_eq!(idle.answer().await.status, 400);

        gateway.signal(signal);
        gateway.logged(STOPS).await;
        refuses_connections(&gateway).await;
        assert!(idle.is_closed().await);
        drop(idle);
        let ready = gateway.ask_admin("/readyz").await;
        assert_eq!((ready.status, &*ready.body), (503, &b"not ready: draining\n"[..]));
        assert_eq!(gateway.ask_admin("/livez").await.status, 200);
        upstream.go();
        let first = client.answer().await;

        assert_eq!((first.status, first.header("connection")), (201, Some("close")));
        drop(client);
        assert_eq!(gateway.logged("gateway stopped").await.get("lost"), None);
        assert_eq!(gateway.exit_code().await, 0);
        let gateway = home.start(&config).await;
        assert_eq!(gateway.ask(&post("k")).await.lasting(), first.lasting());
        assert_eq!(upstream.count(), 1);
    }
}

#[tokio::test]
async fn a_drain_finishes_executions_whose_clients_have_disconnected() {
    let upstream = Upstream::holding();
    let (gateway, home, config, client) = busy(&upstream, "drain_timeout: 30s").await;
    drop(client);
    gateway.signal(Signal::TERM);
    gateway.logged(STOPS).await;
    upstream.go();
    assert_eq!(gateway.exit_code().await, 0);
    let gateway = home.start(&config).await;
    assert!(gateway.ask(&post("k")).await.is_replay());
    assert_eq!(upstream.count(), 1);
}

#[tokio::test]
async fn requests_that_outlast_the_drain_are_aborted_and_their_keys_unknown() {
    let upstream = Upstream::holding();
    let (gateway, home, config, mut client) = busy(&upstream, "drain_timeout: 100ms").await;
    gateway.signal(Signal::TERM);

    let answered = client.answer().await;

    assert_eq!((answered.status, answered.code().as_str()), (503, "session-lost"));
    assert_eq!(answered.json()["outcome"], "unknown");
    assert_eq!(answered.json()["retry_same_key"], false);
    assert_eq!(answered.header("retry-after"), None);
    drop(client);
    gateway.logged("outcome of the key is unknown; see `oncegate keys show`").await;
    let last = gateway.logged("gateway stopped").await;
    assert_eq!(last["lost"], "1 call lost its response; see `oncegate keys list --state unknown`");
    assert_eq!(gateway.log_text().lines().last().unwrap().parse::<Value>().unwrap(), last);
    assert_eq!(gateway.exit_code().await, 0);
    let gateway = home.start(&config).await;
    assert_eq!(gateway.ask(&post("k")).await.code(), "outcome-unknown");
    assert_eq!(upstream.count(), 1);
}

/// Replaces a setting of a running gateway.
async fn reload(gateway: &Gateway, home: &Home, from: &str, to: &str) {
    home.change(from, to);
    gateway.signal(Signal::HUP);
    gateway.logged("configuration reloaded").await;
}

#[tokio::test]
async fn a_reload_changes_when_the_next_drain_closes_the_listener() {
    let upstream = Upstream::holding();
    let (gateway, home, _, mut client) = busy(&upstream, "drain_delay: 10m").await;
    reload(&gateway, &home, "drain_delay: 10m", "drain_timeout: 10m").await;
    gateway.signal(Signal::TERM);
    refuses_connections(&gateway).await;
    upstream.go();
    assert_eq!(client.answer().await.status, 201);
    drop(client);
    assert_eq!(gateway.exit_code().await, 0);
}

#[tokio::test]
async fn a_reload_changes_when_the_next_drain_aborts_requests() {
    let upstream = Upstream::holding();
    let (gateway, home, _, mut client) = busy(&upstream, "drain_timeout: 10m").await;
    reload(&gateway, &home, "drain_timeout: 10m", "drain_timeout: 100ms").await;
    gateway.signal(Signal::TERM);
    assert_eq!(client.answer().await.code(), "session-lost");
    drop(client);
    assert_eq!(gateway.exit_code().await, 0);
}

#[tokio::test]
async fn a_second_signal_ends_the_drain() {
    let upstream = Upstream::holding();
    let (gateway, home, config, mut client) = busy(&upstream, "drain_timeout: 10m").await;
    gateway.signal(Signal::TERM);
    gateway.logged(STOPS).await;
    gateway.signal(Signal::TERM);
    assert_eq!(client.answer().await.code(), "session-lost");
    drop(client);
    assert_eq!(gateway.exit_code().await, 0);
    let gateway = home.start(&config).await;
    assert_eq!(gateway.ask(&post("k")).await.code(), "outcome-unknown");
    assert_eq!(upstream.count(), 1);
}

#[tokio::test]
#[ignore = "is slow: run tests/run.sh"]
async fn a_second_signal_ends_the_delay_and_closes_streams() {
    for top in ["drain_timeout: 10m", "drain_delay: 10m"] {
        let begins = Step::Write(b"HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\npart;".into());
        let upstream = Upstream::always(vec![begins, Step::Wait]);
        let (gateway, _home) = Gateway::start(&Config::to(upstream.address).top(top)).await;
        let mut client = gateway.send(&get("/download")).await;
        client.until(b"part;").await.unwrap();

        gateway.signal(Signal::TERM);
        gateway.logged(STOPS).await;
        gateway.signal(Signal::TERM);

        assert!(client.is_closed().await);
        assert_eq!(gateway.exit_code().await, 0);
    }
}

/// A connection that was upgraded to a WebSocket.
async fn tunnel(gateway: &Gateway) -> Client {
    let mut client = Client::connect(gateway.address).await;
    let asks = get("/ws").header("Connection", "upgrade").header("Upgrade", "websocket");
    client.send(&asks).await;
    assert_eq!(client.head().await.unwrap().status, 101);
    client
}

/// Upgrades connections and closes them when the test says so.
fn switching() -> Upstream {
    let switch = b"HTTP/1.1 101 Switching Protocols\r\nConnection: upgrade\r\n\
        Upgrade: websocket\r\n\r\n";
    let goodbye = Step::Write(b"goodbye;".into());
    Upstream::always(vec![Step::Write(switch.into()), Step::Wait, goodbye, Step::Close])
}

#[tokio::test]
async fn a_drain_waits_for_upgraded_connections() {
    let upstream = switching();
    let config = Config::to(upstream.address).top("drain_timeout: 10m");
    let (gateway, _home) = Gateway::start(&config).await;
    let mut client = tunnel(&gateway).await;

    gateway.signal(Signal::TERM);
    gateway.logged(STOPS).await;
    refuses_connections(&gateway).await;
    upstream.go();

    assert_eq!(client.rest().await, b"goodbye;");
    drop(client);
    assert_eq!(gateway.exit_code().await, 0);
}

#[tokio::test]
async fn upgraded_connections_are_closed_when_the_drain_times_out() {
    let upstream = switching();
    let config = Config::to(upstream.address).top("drain_timeout: 100ms");
    let (gateway, _home) = Gateway::start(&config).await;
    let mut client = tunnel(&gateway).await;

    gateway.signal(Signal::TERM);

    assert!(client.is_closed().await);
    gateway.logged("closing connections before their requests are finished").await;
    assert_eq!(gateway.exit_code().await, 0);
}

#[tokio::test]
async fn an_upgraded_connection_counts_until_it_ends() {
    let upstream = switching();
    let (gateway, _home) = Gateway::start(&Config::to(upstream.address)).await;
    let client = tunnel(&gateway).await;
    // The request is counted after its answer, when its connection could have lost its place.
    gateway.counted("passed", 1).await;
    gateway.metric_is("oncegate_connections", &[], 1.0).await;
    gateway.ask(&get("/v1/charges/../x")).await;
    gateway.metric_is("oncegate_connections", &[], 1.0).await;
    drop(client);
    upstream.go();
    gateway.metric_is("oncegate_connections", &[], 0.0).await;
}

#[tokio::test]
async fn during_the_drain_delay_it_serves_requests_but_is_not_ready() {
    let upstream = Upstream::start();
    let config = Config::to(upstream.address).durable().top("drain_delay: 3s");
    let (gateway, _home) = Gateway::start(&config).await;
    let mut idle = Client::connect(gateway.address).await;
    gateway.signal(Signal::TERM);
    gateway.logged(STOPS).await;
    assert_eq!(gateway.ask_admin("/readyz").await.status, 503);
    assert_eq!(gateway.ask(&post("k")).await.status, 201);
    idle.send(&post("k")).await;
    assert!(idle.answer().await.is_replay());
    drop(idle);
    assert_eq!(gateway.exit_code().await, 0);
}

#[tokio::test]
async fn an_idle_gateway_stops_at_once() {
    let upstream = Upstream::start();
    let (gateway, _home) = Gateway::start(&Config::to(upstream.address).durable()).await;
    let mut idle = gateway.send(&post("k")).await;
    idle.answer().await;
    gateway.signal(Signal::TERM);
    assert!(idle.is_closed().await);
    drop(idle);
    assert_eq!(gateway.exit_code().await, 0);
}
