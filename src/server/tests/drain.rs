//! How a server drains its connections.

use std::{io, sync::Arc, time::Duration};

use oncegate_core::domain::Peer;
use oncegate_tower::message::headers::TrustedProxies;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt, duplex},
    net::{TcpListener, TcpStream},
    sync::watch,
    time::{Instant, sleep, timeout},
};

use tokio_util::sync::CancellationToken;

use super::support::{
    DRAIN, SOON, connect, draining, echo, read_to_end, read_until, settings, slot, start,
};
use crate::server::{
    Drain, Settings,
    accept::Acceptor,
    connection::{Client, Common, Protocol},
    dispatch::serve,
    first_bytes::recognize,
    listener::Drained,
};

#[tokio::test]
async fn requests_in_flight_are_answered_and_the_answers_close_their_connections() {
    let mut running = start(&settings());
    let mut busy = running.connect().await;
    busy.write_all(b"POST /gated HTTP/1.1\r\nHost: x\r\nContent-Length: 2\r\n\r\nhi")
        .await
        .unwrap();
    running.next_seen().await;
    let mut idle = running.connect().await;
    idle.write_all(b"GET /x HTTP/1.1\r\nHost: x\r\n\r\n").await.unwrap();
    read_until(&mut idle, ";").await;
    let gate = running.echo.gate.clone();
    let address = running.address;

    let stopping = running.begin_shutdown();
    assert_eq!(read_to_end(&mut idle).await, "", "an idle connection closes at once");
    assert!(TcpStream::connect(address).await.is_err(), "no connection is accepted");
    assert!(!stopping.is_finished());
    gate.add_permits(1);

    let answer = read_to_end(&mut busy).await;
    assert!(answer.starts_with("HTTP/1.1 200 OK\r\n"), "{answer}");
    assert!(answer.to_lowercase().contains("\r\nconnection: close\r\n"), "{answer}");
    assert!(answer.ends_with("first /gated hi;"), "{answer}");
    drop((busy, idle));
    let drained = timeout(SOON, stopping).await.unwrap().unwrap();
    assert_eq!(drained, Drained { finished: true, open: 0 });
}

#[tokio::test(start_paused = true)]
async fn a_request_that_closely_follows_its_connection_is_read_although_the_drain_has_begun() {
    let drain = CancellationToken::new();
    drain.cancel();
    for (milliseconds, is_read) in [(10, true), (1000, false)] {
        let (mut client, mut server) = duplex(64);
        let sending = async {
            sleep(Duration::from_millis(milliseconds)).await;
            client.write_all(b"GET /x").await.unwrap();
        };

        let (first, ()) = tokio::join!(
            recognize(&mut server, Duration::from_secs(10), drain.cancelled()),
            sending
        );

        assert_eq!(first.unwrap().is_some(), is_read, "after {milliseconds} ms");
    }
}

#[tokio::test(start_paused = true)]
async fn a_request_that_closely_follows_its_tls_handshake_is_answered_in_a_drain() {
    for (milliseconds, is_answered) in [(60, true), (1000, false)] {
        let common = Arc::new(Common::new(settings()));
        common.drain.cancel();
        let plain = Client::plain(Peer(([127, 0, 0, 1], 1).into()));
        let after_handshake = Client { protocol: Protocol::Http1, ..plain };
        let ((mut client, server), (echo, _seen)) = (duplex(1024), echo());
        let services = watch::channel(echo).1;
        tokio::spawn(async { serve(server, after_handshake, &slot(), services, common).await });

        sleep(Duration::from_millis(milliseconds)).await;
        drop(client.write_all(b"GET /x HTTP/1.1\r\nHost: x\r\n\r\n").await);

        let answer = read_to_end(&mut client).await;
        assert_eq!(answer.starts_with("HTTP/1.1 200"), is_answered, "after {milliseconds} ms");
    }
}

#[tokio::test]
async fn a_proxy_header_that_closely_follows_its_connection_is_read_in_a_drain() {
    let networks = vec!["127.0.0.0/8".parse().unwrap()];
    let proxies = TrustedProxies { networks, headers: Vec::new() };
    let common = Arc::new(Common::new(Settings { proxy_protocol: Some(proxies), ..settings() }));
    common.drain.cancel();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let mut client = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
    let ((stream, peer), acceptor) = (listener.accept().await.unwrap(), Acceptor::new(common));

    let header = client.write_all(b"PROXY TCP4 203.0.113.7 10.0.0.1 40000 443\r\n");
    let slot = slot();
    let (prepared, _) = tokio::join!(biased; acceptor.prepare(stream, Peer(peer), &slot), header);

    assert_eq!(prepared.unwrap().1.peer.0, "203.0.113.7:40000".parse().unwrap());
}

#[tokio::test]
async fn connections_that_do_not_end_in_time_are_closed_by_force_and_counted() {
    let drain = Drain { timeout: Duration::from_millis(50), ..DRAIN };
    let mut running = start(&draining(drain));
    let mut stream = running.connect().await;
    stream.write_all(b"GET /gated HTTP/1.1\r\nHost: x\r\n\r\n").await.unwrap();
    running.next_seen().await;

    let drained = timeout(SOON, running.begin_shutdown()).await.unwrap().unwrap();

    assert_eq!(drained, Drained { finished: false, open: 1 });
    let error = timeout(SOON, stream.read_u8()).await.unwrap().unwrap_err();
    assert_eq!(error.kind(), io::ErrorKind::ConnectionReset);
}

#[tokio::test]
async fn the_times_can_change_until_the_drain_begins() {
    const LONG: Duration = Duration::from_hours(1);
    let settings = draining(Drain { delay: LONG, timeout: LONG, ..DRAIN });
    let mut running = start(&settings);
    let mut stream = running.connect().await;
    stream.write_all(b"GET /gated HTTP/1.1\r\nHost: x\r\n\r\n").await.unwrap();
    running.next_seen().await;

    settings.drain.send_replace(Drain { timeout: Duration::from_millis(50), ..DRAIN });

    let drained = timeout(SOON, running.begin_shutdown()).await.unwrap().unwrap();
    assert_eq!(drained, Drained { finished: false, open: 1 });
}

#[tokio::test]
async fn during_the_delay_requests_are_served_and_each_answer_closes_its_connection() {
    let drain = Drain { delay: Duration::from_hours(1), ..DRAIN };
    let running = start(&draining(drain));
    let address = running.address;
    let mut kept = running.connect().await;
    kept.write_all(b"GET /x HTTP/1.1\r\nHost: x\r\n\r\n").await.unwrap();
    assert!(!read_until(&mut kept, ";").await.contains("connection: close"));

    let stopping = running.begin_shutdown();
    for mut stream in [TcpStream::connect(address).await.unwrap(), kept] {
        stream.write_all(b"GET /x HTTP/1.1\r\nHost: x\r\n\r\n").await.unwrap();
        let answer = read_to_end(&mut stream).await;
        assert!(answer.contains("connection: close") && answer.ends_with("first /x ;"), "{answer}");
    }

    assert!(!stopping.is_finished());
    stopping.abort();
}

#[tokio::test]
async fn a_drain_that_is_cut_short_waits_only_for_the_grace_period() {
    const LONG: Duration = Duration::from_hours(1);
    for delay in [LONG, Duration::ZERO] {
        let drain = Drain { delay, timeout: LONG, abort_grace: Duration::from_millis(50) };
        let mut running = start(&draining(drain));
        let mut stream = running.connect().await;
        stream.write_all(b"GET /gated HTTP/1.1\r\nHost: x\r\n\r\n").await.unwrap();
        running.next_seen().await;
        let skip_drain = running.skip_drain.clone();

        let stopping = running.begin_shutdown();
        skip_drain.cancel();

        let drained = timeout(SOON, stopping).await.expect("it stops soon").unwrap();
        assert_eq!(drained, Drained { finished: false, open: 1 });
    }
}

#[tokio::test]
#[ignore = "is slow: run tests/run.sh"]
async fn an_answer_within_the_grace_period_reaches_its_client() {
    let drain = Drain { abort_grace: SOON, ..DRAIN };
    let mut running = start(&draining(drain));
    let mut stream = running.connect().await;
    stream.write_all(b"GET /gated HTTP/1.1\r\nHost: x\r\n\r\n").await.unwrap();
    running.next_seen().await;
    let (skip_drain, gate) = (running.skip_drain.clone(), running.echo.gate.clone());

    let stopping = running.begin_shutdown();
    skip_drain.cancel();
    gate.add_permits(1);

    assert!(read_to_end(&mut stream).await.ends_with("first /gated ;"));
    let drained = timeout(SOON, stopping).await.unwrap().unwrap();
    assert_eq!(drained, Drained { finished: true, open: 0 });
}

#[tokio::test(start_paused = true)]
async fn a_request_that_arrived_before_the_drain_is_served() {
    let mut client = connect();
    client.stream.write_all(b"GET /late HTTP/1.1\r\nHost: x\r\n\r\n").await.unwrap();
    client.drain.cancel();

    assert!(read_to_end(&mut client.stream).await.ends_with("first /late ;"));
}

#[tokio::test(start_paused = true)]
async fn the_drain_waits_for_a_head_that_has_begun() {
    let mut client = connect();
    client.stream.write_all(b"GET /late HTTP/1.1\r\n").await.unwrap();
    sleep(Duration::from_secs(1)).await;
    client.drain.cancel();
    sleep(Duration::from_secs(1)).await;
    client.stream.write_all(b"Host: x\r\n\r\n").await.unwrap();

    let answer = read_to_end(&mut client.stream).await;

    assert!(answer.to_lowercase().contains("\r\nconnection: close\r\n"), "{answer}");
    assert!(answer.ends_with("first /late ;"), "{answer}");
}

#[tokio::test(start_paused = true)]
async fn a_head_that_stays_incomplete_delays_the_drain_no_longer_than_its_timeout() {
    let mut client = connect();
    client.stream.write_all(b"GET /late HTTP/1.1\r\n").await.unwrap();
    client.drain.cancel();

    let began = Instant::now();
    let answer = read_to_end(&mut client.stream).await;

    assert!(answer.starts_with("HTTP/1.1 408 "), "{answer}");
    assert_eq!(began.elapsed(), settings().limits.header_timeout);
}
