//! Load balancers that name their client in a PROXY header.

use oncegate_testing::{
    Client, Config, Curl, Gateway, Home, Upstream, certificates::Authority, get,
};
use tokio::io::AsyncWriteExt;

const V1: &[u8] = b"PROXY TCP4 203.0.113.7 10.0.0.1 40000 443\r\n";
const V1_UNKNOWN: &[u8] = b"PROXY UNKNOWN ffff::1 ffff::2 1 2\r\n";

/// The beginning of version 2, with the command and the family that follow.
fn v2(command: u8, family: u8, addresses: &[u8]) -> Vec<u8> {
    let length = u16::try_from(addresses.len()).unwrap().to_be_bytes();
    [b"\r\n\r\n\0\r\nQUIT\n", &[0x20 | command, family][..], &length, addresses].concat()
}

async fn start(upstream: &Upstream, trusted: &str, more: &str) -> (Gateway, Home) {
    let listen = format!("proxy_protocol: true, trusted_proxies: [{trusted}], {more}");
    Gateway::start(&Config::to(upstream.address).listen(&listen)).await
}

/// Sends a header and a request that claims to come from somewhere else. Returns what the upstream
/// sees in `X-Forwarded-For`, or `None` if the connection is closed.
async fn forwarded_for(gateway: &Gateway, upstream: &Upstream, header: &[u8]) -> Option<String> {
    let mut client = Client::connect(gateway.address).await;
    // As slow as a network can be.
    client.stream.set_nodelay(true).unwrap();
    for byte in header {
        // The gateway may have closed the connection after a part of the header.
        client.stream.write_all(&[*byte]).await.ok()?;
        tokio::task::yield_now().await;
    }
    let request = get("/").header("X-Forwarded-For", "198.51.100.1");
    client.try_send(&request).await;
    client.try_answer_to(&request).await?;
    Some(upstream.last().header("x-forwarded-for").unwrap().to_owned())
}

#[tokio::test]
async fn the_client_in_the_header_is_the_peer_and_can_not_claim_another() {
    let upstream = Upstream::start();
    let (gateway, _home) = start(&upstream, "127.0.0.0/8", "").await;
    let v4 = [203, 0, 113, 8, 10, 0, 0, 1, 0x9c, 0x40, 1, 0xbb];
    // With an extension that the gateway ignores.
    let with_extension = [&v4[..], &[4, 0, 1, 42]].concat();
    let v6 = [&[0x20, 1, 0xd, 0xb8][..], &[0; 11], &[9], &[0; 16], &[0, 1, 0, 2]].concat();
    for (header, client) in [
        (V1.to_vec(), "203.0.113.7"),
        (v2(1, 0x11, &v4), "203.0.113.8"),
        (v2(1, 0x11, &with_extension), "203.0.113.8"),
        (v2(1, 0x21, &v6), "2001:db8::9"),
        // The proxy does not name its client, so the client's own words don't count.
        (V1_UNKNOWN.to_vec(), "127.0.0.1"),
        (v2(1, 0, &[]), "127.0.0.1"),
        // The proxy itself, which is trusted.
        (v2(0, 0, &[]), "198.51.100.1, 127.0.0.1"),
    ] {
        let seen = forwarded_for(&gateway, &upstream, &header).await;
        assert_eq!(seen.as_deref(), Some(client), "{header:?}");
    }
}

#[tokio::test]
async fn connections_without_a_valid_header_are_closed() {
    let upstream = Upstream::start();
    let (gateway, _home) = start(&upstream, "127.0.0.0/8", "").await;
    let long = [b"PROXY TCP4 ", &[b'1'; 200][..], b"\r\n"].concat();
    for header in
        [&b""[..], b"PROXY TCP4 a b c d\r\n", &long, &v2(1, 0x11, &[1]), &v2(7, 0x11, &[0; 12])]
    {
        assert_eq!(forwarded_for(&gateway, &upstream, header).await, None, "{header:?}");
    }
    let (gateway, _home) = start(&upstream, "192.0.2.0/24", "").await;
    assert_eq!(forwarded_for(&gateway, &upstream, V1).await, None);
    assert_eq!(upstream.count(), 0);
}

#[tokio::test]
async fn the_header_comes_before_tls() {
    let ca = Authority::new();
    let own = ca.sign("gateway", "IP:127.0.0.1");
    let (certificate, key) = (own.certificate.display(), own.private_key.display());
    let tls = format!("tls: {{ certificate: '{certificate}', private_key: '{key}' }}");
    let upstream = Upstream::start();
    let (gateway, _home) = start(&upstream, "127.0.0.1", &tls).await;
    let curl = Curl::new(gateway.address).trust(&ca);
    assert_eq!(curl.pay("a").await.status, 0);
    assert_eq!(curl.with(&["--haproxy-protocol"]).pay("a").await.status, 201);
}
