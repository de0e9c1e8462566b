//! New clients, when the gateway has no connection or no file descriptor left.

use std::time::Duration;

use oncegate_testing::{Client, Config, Gateway, Home, Step, Upstream, get, post};
use rustix::process::{Pid, Resource, Rlimit, prlimit};
use tokio::time::Instant;

/// Idle connections end by themselves after this time, which no setting changes.
const KEEP_ALIVE: Duration = Duration::from_secs(75);

async fn start(upstream: &Upstream, max_connections: usize) -> (Gateway, Home) {
    let listen = format!("max_connections: {max_connections}, header_timeout: 1h");
    Gateway::start(&Config::to(upstream.address).listen(&listen)).await
}

#[tokio::test]
async fn a_payment_that_waits_at_the_limit_is_reported_and_runs_after_the_next_response() {
    let upstream = Upstream::holding();
    let (gateway, _home) = start(&upstream, 1).await;
    let mut first = gateway.send(&post("k")).await;
    upstream.received(1).await;
    let mut second = gateway.send(&post("l")).await;
    let warning = gateway.logged("connection limit reached, new clients wait").await;
    assert_eq!(warning["max_connections"], 1);
    gateway.metric_is("oncegate_connections_waited_total", &[], 1.0).await;
    gateway.metric_is("oncegate_accept_errors_total", &[], 0.0).await;
    assert_eq!(upstream.count(), 1);

    upstream.go();

    assert_eq!(first.answer().await.status, 201);
    upstream.received(2).await;
    upstream.go();
    assert_eq!(second.answer().await.status, 201);
    assert_eq!((upstream.executions("k"), upstream.executions("l")), (1, 1));
}

#[tokio::test]
async fn an_upgraded_connection_never_makes_room() {
    let switch =
        "HTTP/1.1 101 Switching Protocols\r\nConnection: upgrade\r\nUpgrade: websocket\r\n\r\n";
    let script = vec![Step::Write(switch.into()), Step::Wait, Step::Write("hi".into()), Step::Wait];
    let upstream = Upstream::always(script);
    let (gateway, _home) = start(&upstream, 2).await;
    let upgrade = get("/elsewhere").header("Connection", "upgrade").header("Upgrade", "websocket");
    let mut upgraded = gateway.send(&upgrade).await;
    assert_eq!(upgraded.until(b"\r\n\r\n").await.unwrap()[..12], *b"HTTP/1.1 101");
    let mut younger = Client::connect(gateway.address).await;
    gateway.metric_is("oncegate_connections", &[], 2.0).await;

    let mut new = Client::connect(gateway.address).await;
    new.send_bytes(b"nonsense\r\n\r\n").await;

    assert_eq!(new.answer().await.status, 400);
    assert!(younger.is_closed().await);
    upstream.go();
    assert_eq!(upgraded.exactly(2).await.unwrap(), b"hi");
}

#[tokio::test]
async fn idle_connections_to_the_admin_address_make_room_for_a_probe() {
    let (gateway, _home) = start(&Upstream::start(), 1).await;
    let began = Instant::now();
    let mut clients = Vec::new();
    for _ in 0..=256 {
        let mut client = Client::connect(gateway.admin).await;
        client.send(&get("/livez")).await;
        assert_eq!(client.answer().await.status, 200);
        clients.push(client);
    }
    // Several threads serve this address, so the first client need not be the first to become idle.
    let (probe, mut closed) = (get("/livez"), 0);
    for client in &mut clients[..256] {
        client.try_send(&probe).await;
        // A connection that is still leaving serves one last request.
        let answer = client.try_answer_to(&probe).await;
        closed += usize::from(answer.is_none_or(|it| it.header("connection") == Some("close")));
    }
    assert_eq!(closed, 1);
    assert!(began.elapsed() < KEEP_ALIVE);
}

#[tokio::test]
async fn idle_connections_make_room_when_file_descriptors_run_out() {
    let upstream = Upstream::start();
    let (gateway, _home) = start(&upstream, 1000).await;
    let open = std::fs::read_dir(format!("/proc/{}/fd", gateway.pid())).unwrap().count();
    let limit = Some(u64::try_from(open).unwrap() + 20);
    let pid = Pid::from_raw(gateway.pid().try_into().unwrap());
    prlimit(pid, Resource::Nofile, Rlimit { current: limit, maximum: limit }).unwrap();

    let began = Instant::now();
    let mut idle = Vec::new();
    for _ in 0..40 {
        let mut client = gateway.send(&get("/elsewhere")).await;
        assert_eq!(client.answer().await.status, 201);
        idle.push(client);
    }

    assert!(idle[0].is_closed().await);
    assert!(began.elapsed() < KEEP_ALIVE);
    idle[39].send(&get("/elsewhere")).await;
    assert_eq!(idle[39].answer().await.status, 201);
    gateway.logged("could not accept a connection").await;
}
