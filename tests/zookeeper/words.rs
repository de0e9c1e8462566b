//! What `doctor` says if a server hides a four-letter word, or responds to one in another way.

use std::net::SocketAddr;

use oncegate_testing::Upstream;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt, copy_bidirectional},
    net::{TcpListener, TcpStream},
    task::JoinSet,
};

use crate::{
    doctor::examine,
    support::{Deployment, Ensemble, KazooClient, word},
};

/// Passes all connections to `server`, but rewrites each whole number in its response to `mntr`. It ends
/// with the returned task.
async fn rewriting(server: SocketAddr, rewrite: fn(u32) -> String) -> (SocketAddr, JoinSet<()>) {
    let pass = move |mut client: TcpStream| async move {
        let mut start = [0; 4];
        client.read_exact(&mut start).await?;
        if &start == b"mntr" {
            for line in word(server, "mntr").await.lines() {
                let (name, value) = line.split_once('\t').unwrap();
                let value = value.parse().map_or_else(|_| value.to_owned(), rewrite);
                client.write_all(format!("{name}\t{value}\n").as_bytes()).await?;
            }
            return Ok(());
        }
        let mut server = TcpStream::connect(server).await?;
        server.set_nodelay(true)?;
        server.write_all(&start).await?;
        copy_bidirectional(&mut client, &mut server).await.map(drop)
    };
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let (address, mut task) = (listener.local_addr().unwrap(), JoinSet::new());
    task.spawn(async move {
        let mut connections = JoinSet::new();
        while let Ok((client, _)) = listener.accept().await {
            connections.spawn(pass(client));
        }
    });
    (address, task)
}

/// ZooKeeper's Prometheus exporter turns each counter into one of Java's doubles. Debian doesn't package it.
fn as_double(number: u32) -> String {
    if number < 10_000_000 { format!("{number}.0") } else { format!("{:E}", f64::from(number)) }
}

#[tokio::test]
async fn a_heap_that_the_servers_hide_is_not_ok() {
    let upstream = Upstream::start();
    let ensemble = Ensemble::single("4lw.commands.whitelist=srvr,conf,mntr").await;
    let deployment = Deployment::on(ensemble, upstream.address);

    let report = examine(&deployment.plan().zookeeper("heap: 4GiB").text()).await;

    report.says("heap", "warn", &["its heap was not seen", "add envi to"]);
    assert_eq!(report.code, Some(0));
}

#[tokio::test]
async fn decimal_counters_show_a_neighbour_and_nonsense_is_named() {
    let upstream = Upstream::start();
    let deployment = Deployment::on(Ensemble::single("").await, upstream.address);
    let server = deployment.ensemble.servers()[0];
    let mut neighbour = KazooClient::of(&deployment.ensemble);
    let value = "x".repeat(50_000);
    for number in 0..300 {
        neighbour.create_with(&format!("/neighbour-{number}"), &value).await.unwrap();
    }
    let through = |address| deployment.plan().at(&[address]).zookeeper("heap: 128MiB").text();

    let (exporter, _task) = rewriting(server, as_double).await;
    let report = examine(&through(exporter)).await;
    report.says("heap", "warn", &["other users of the ensemble hold about 14 MiB"]);

    let (broken, _task) = rewriting(server, |_| "NaN".to_owned()).await;
    let report = examine(&through(broken)).await;
    report.says("heap", "warn", &["could not be subtracted", "to mntr has no usable value"]);
    assert_eq!(report.code, Some(0));
}
