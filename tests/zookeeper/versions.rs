//! No ledger is created on an ensemble that can lose keys in an election.

use std::{io, net::SocketAddr, time::Duration};

use oncegate_testing::{Dns, Home, Upstream, post, run_with};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt, copy_bidirectional},
    net::{TcpListener, TcpStream},
};

use crate::support::Deployment;

/// A proxy for `server` that reports an old version, whichever one is installed.
async fn as_old(server: SocketAddr) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move {
        loop {
            tokio::spawn(relay(listener.accept().await.unwrap().0, server));
        }
    });
    address
}

async fn relay(mut client: TcpStream, server: SocketAddr) -> io::Result<()> {
    let (mut server, mut first) = (TcpStream::connect(server).await?, [0; 4]);
    client.read_exact(&mut first).await?;
    server.write_all(&first).await?;
    if &first != b"srvr" {
        return copy_bidirectional(&mut client, &mut server).await.map(drop);
    }
    let mut report = String::new();
    server.read_to_string(&mut report).await?;
    let (_version, rest) = report.split_once('\n').unwrap();
    client
        .write_all(
            format!("Zookeeper version: 3.9.3-c26634f, built on 2024-10-17\n{rest}").as_bytes(),
        )
        .await
}

#[tokio::test]
async fn an_old_server_stops_only_the_creation_of_a_ledger() {
    let (upstream, home) = (Upstream::start(), Home::new());
    let deployment = Deployment::to(upstream.address).await.needing_init();
    let mut servers = deployment.ensemble.servers().to_vec();
    servers[0] = as_old(servers[0]).await;
    let dns = Dns::new(Duration::ZERO, "127.0.0.1");
    let allowed = Dns::name(&deployment.plan().at(&servers).text(), &servers[..1], "zk.test");
    let (refused, environment) = (allowed.replace(", zookeeper-version", ""), dns.environment());
    let variables: Vec<_> = environment.iter().map(|(name, value)| (*name, &**value)).collect();
    let command = async |words: &[&str], text: &str| {
        home.save("oncegate.yaml", text);
        let file = home.file();
        let words = [words, &["--config", file.to_str().unwrap()]].concat();
        let output = run_with(&words, &variables, "").await;
        (output.status.success(), String::from_utf8(output.stderr).unwrap())
    };

    for words in [["ledger", "init"], ["serve", "--init"]] {
        let (has_succeeded, said) = command(&words, &refused).await;
        assert!(!has_succeeded && said.contains("has 3.9.3"), "{said}");
        assert!(said.contains("[zookeeper-version]"), "{said}");
    }
    let (_, said) = command(&["serve"], &refused).await;
    assert!(said.contains("there is no ledger"), "{said}");

    assert!(command(&["ledger", "init"], &allowed).await.0);
    assert!(command(&["ledger", "init"], &refused).await.0);
    let gateway = home.start_under(&refused, &environment).await;
    gateway.ready().await;
    assert_eq!(gateway.ask(&post("k")).await.status, 201);
    assert_eq!(upstream.count(), 1);
}
