//! Endings with clients that the table can't play: TLS, the PROXY protocol and curl.

use oncegate_testing::{
    Client, Config, Gateway, Step, Upstream, answer, certificates::Authority, get, needs, soon,
};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    process::Command,
};

use crate::proxy::{connect, tls};

const TRUSTED: &str = "trusted_proxies: [127.0.0.1]";

/// Holds the response to `/held` until [`Upstream::go`], and that to `/left` for ever.
fn waiting() -> Upstream {
    Upstream::scripted(|received| match &*received.target {
        "/left" => vec![Step::UntilAborted],
        "/held" => [vec![Step::Wait], answer("200 OK", "", "ok")].concat(),
        _ => answer("200 OK", "", "ok"),
    })
}

#[tokio::test]
async fn the_end_of_a_proxys_tls_is_a_hang_up_unless_a_request_comes_before_it() {
    let (ca, upstream) = (Authority::new(), waiting());
    let listen = format!("{TRUSTED}, {}", tls(&ca.sign("gateway", "IP:127.0.0.1")));
    let config = Config::to(upstream.address).listen(&listen).upstream("request_timeout: 10m");
    let (gateway, _home) = Gateway::start(&config).await;
    let (mut pipelining, mut leaving) =
        (connect(&gateway, &ca).await, connect(&gateway, &ca).await);
    pipelining.write_all(&get("/held").bytes()).await.unwrap();
    upstream.received(1).await;
    pipelining.write_all(&get("/second").bytes()).await.unwrap();
    pipelining.shutdown().await.unwrap();

    leaving.write_all(&get("/left").bytes()).await.unwrap();
    leaving.shutdown().await.unwrap();
    upstream.aborted(1).await;

    upstream.go();
    let mut responses = String::new();
    soon("two responses", pipelining.read_to_string(&mut responses)).await.unwrap();
    assert_eq!(responses.matches("HTTP/1.1 200 OK").count(), 2, "{responses}");
    assert_eq!(upstream.last().target, "/second");
}

#[tokio::test]
async fn a_client_behind_a_tcp_load_balancer_may_close_one_side() {
    let upstream = waiting();
    let listen = format!("{TRUSTED}, proxy_protocol: true");
    let config = Config::to(upstream.address).listen(&listen).upstream("request_timeout: 10m");
    let (gateway, _home) = Gateway::start(&config).await;
    let send = async |target| {
        let mut client = Client::connect(gateway.address).await;
        client.send_bytes(b"PROXY TCP4 127.0.0.1 127.0.0.1 40000 443\r\n").await;
        client.send(&get(target)).await;
        client
    };
    let mut staying = send("/held").await;
    staying.stream.shutdown().await.unwrap();
    upstream.received(1).await;

    let leaving = send("/left").await;
    upstream.received(2).await;
    leaving.stream.set_zero_linger().unwrap();
    drop(leaving);
    upstream.aborted(1).await;

    upstream.go();
    assert_eq!(staying.answer().await.status, 200);
}

#[tokio::test]
#[ignore = "needs HTTP/2 clients: run tests/run.sh"]
async fn over_http_2_curl_gets_the_413_for_a_large_body() {
    needs("HTTP/2 clients");
    let upstream = Upstream::start();
    let (gateway, home) = Gateway::start(&Config::to(upstream.address)).await;
    home.save("body", vec![b'x'; super::HUGE]);
    let mut curl = Command::new("curl");
    curl.args(["-sSi", "--http2-prior-knowledge", "--data-binary", "@body"]);
    curl.args(["-H", "X-Api-Key: a", "-H", "Idempotency-Key: k"]).current_dir(home.path());

    let output = curl.arg(format!("http://{}/v1/charges", gateway.address)).output();

    let output = soon("curl", output).await.unwrap();
    assert!(output.status.success() && output.stdout.starts_with(b"HTTP/2 413"), "{output:?}");
    assert_eq!(upstream.count(), 0);
}
