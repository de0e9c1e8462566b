//! Clients that ask for too much, and connections that get too old.

use oncegate_testing::{Config, Gateway, Upstream, answer, get};

use super::peer::{Peer, command};
use crate::proxy::memory_of;

/// More than a flood may cost, and much less than it sends.
const FLAT_KIB: u64 = 16 << 10;

fn memory(gateway: &Gateway) -> u64 {
    memory_of(gateway.pid(), "VmRSS:")
}

#[tokio::test]
#[ignore = "needs HTTP/2 clients: run tests/run.sh"]
async fn a_head_over_the_limits_gets_a_431() {
    let upstream = Upstream::start();
    let (gateway, _home) = Gateway::start(&Config::to(upstream.address)).await;
    let mut peer = Peer::connect(&gateway);
    peer.run("post(1, 'k', ('x-long', 'x' * 70 * 1024))").await;
    peer.run("post(3, 'k', *[(f'x-{number}', 'y') for number in range(101)])").await;
    let answers = peer.run("answers(1, 3)").await;
    assert_eq!((&answers[0]["status"], &answers[1]["status"]), (&431.into(), &431.into()));
    assert!(answers[1]["body"].as_str().unwrap().contains("headers-too-large"), "{answers}");
    assert_eq!(upstream.count(), 0);

    peer.run("post(5, 'k', ('x-long', 'x' * 60 * 1024))").await;
    assert_eq!(peer.run("answers(5)").await[0]["status"], 201);
}

#[tokio::test]
#[ignore = "needs HTTP/2 clients: run tests/run.sh"]
async fn floods_end_their_connection_and_use_no_memory() {
    let upstream = Upstream::start();
    let (gateway, _home) = Gateway::start(&Config::to(upstream.address)).await;
    let before = memory(&gateway);

    let end = Peer::connect(&gateway).run("endless_head()").await;
    assert_eq!(end["closed"], true);

    // One reset after the other, all at once and one by one.
    for pause in ["", "ping(), "] {
        let mut peer = Peer::connect(&gateway);
        let one = format!("(head(2 * n + 1, path='/x'), {pause}reset(2 * n + 1, 8))");
        peer.run(&format!("[{one} for n in range(2000) if not end['closed']] and None")).await;
        let end = peer.run("until_closed()").await;
        assert_eq!(end["closed"], true, "{end}");
    }
    assert!(memory(&gateway) < before + FLAT_KIB);
    assert_eq!(gateway.ask(&get("/x")).await.status, 201);
}

#[tokio::test]
#[ignore = "needs HTTP/2 clients: run tests/run.sh"]
async fn a_connection_runs_at_most_a_hundred_requests_even_if_it_resets_them() {
    let upstream = Upstream::holding();
    let (gateway, _home) = Gateway::start(&Config::to(upstream.address)).await;
    let mut peer = Peer::connect(&gateway);
    peer.run("[post(2 * n + 1, f'k{n}') for n in range(100)]").await;
    upstream.received(100).await;
    peer.run("[reset(2 * n + 1, 8) for n in range(100)]").await;
    peer.run("[post(2 * n + 1, f'k{n}') for n in range(100, 150)]").await;
    peer.run("ping()").await;
    assert_eq!(upstream.count(), 100);
    // Other connections are not affected.
    let mut other = Peer::connect(&gateway);
    other.run("post(1, 'other')").await;
    upstream.received(101).await;

    for _ in 0..151 {
        upstream.go();
    }
    let answers = peer.run("answers(*[2 * n + 1 for n in range(100, 150)])").await;
    assert!(answers.as_array().unwrap().iter().all(|answer| answer["status"] == 201));
    assert_eq!(upstream.count(), 151);
}

#[tokio::test]
#[ignore = "needs HTTP/2 clients: run tests/run.sh"]
async fn big_answers_that_no_client_takes_use_little_memory() {
    let large = vec![b'x'; 4 << 20];
    let upstream = Upstream::always(answer("200 OK", "", &large));
    let (gateway, _home) = Gateway::start(&Config::to(upstream.address)).await;
    let before = memory(&gateway);
    let mut peer = Peer::accepting(&gateway, 1);
    peer.run("[head(2 * n + 1, method='GET', path='/x', last=True) for n in range(100)]").await;
    upstream.received(100).await;
    assert_eq!(gateway.ask(&get("/x")).await.body.len(), large.len());
    let grown = memory(&gateway).saturating_sub(before);
    assert!(grown < 64 << 10, "{grown} KiB");
}

#[tokio::test]
#[ignore = "needs HTTP/2 clients: run tests/run.sh"]
async fn no_request_is_lost_when_connections_reach_their_maximum_age() {
    let upstream = Upstream::start();
    let config = Config::to(upstream.address).listen("max_connection_age: 1s");
    let (gateway, _home) = Gateway::start(&config).await;
    let url = format!("http://{}/x", gateway.address);
    // More than its connections can ask in a second. h2load opens no new ones after a GOAWAY.
    let report = command("h2load", &["-c4", "-m8", "-n1000000", &url]).await;
    let executed = upstream.count();
    assert!(report.contains(&format!(" {executed} succeeded, ")), "{executed}: {report}");

    // With HTTP/1.1 it does. With a time limit instead of a number, it sometimes never ends.
    let report = command("h2load", &["--h1", "-c4", "-m1", "-n10000", &url]).await;
    assert!(report.contains(" 0 failed, 0 errored, 0 timeout"), "{report}");
}
