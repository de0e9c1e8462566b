//! HTTPS from clients.

use std::{fs, os::unix::fs::symlink, process::Stdio, time::Duration};

use oncegate_testing::{
    Config, Curl, Gateway, Home, Request, Step, Upstream,
    certificates::{Authority, Signed},
    get, post, run_with, soon,
};
use rustls::pki_types::{CertificateDer, pem::PemObject};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    process::Command,
};

use super::{connect, tls};

const HANDSHAKES: &str = "oncegate_tls_handshakes_total";

const HERE: &str = "IP:127.0.0.1";

async fn start(upstream: &Upstream, own: &Signed) -> (Gateway, Home) {
    Gateway::start(&Config::to(upstream.address).listen(&tls(own))).await
}

/// What `openssl s_client` prints about a connection with one request.
async fn s_client(gateway: &Gateway, arguments: &[&str], request: &Request) -> String {
    let mut command = Command::new("openssl");
    command.args(["s_client", "-ign_eof", "-connect", &gateway.address.to_string()]);
    command.args(arguments).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null());
    let mut child = command.spawn().unwrap();
    let request = request.clone().header("Connection", "close").bytes();
    // The command waits for the answer although its input has ended.
    child.stdin.take().unwrap().write_all(&request).await.unwrap();
    let output = soon("the end of openssl", child.wait_with_output()).await.unwrap();
    String::from_utf8_lossy(&output.stdout).into_owned()
}

#[tokio::test]
async fn a_payment_over_https_runs_once_and_the_upstream_learns_the_scheme() {
    let ca = Authority::new();
    let upstream = Upstream::start();
    let (gateway, _home) = start(&upstream, &ca.sign("gateway", HERE)).await;
    let curl = Curl::new(gateway.address).trust(&ca);
    for version in ["--tlsv1.3", "--tls-max=1.2"] {
        let curl = curl.clone().with(&version.split('=').collect::<Vec<_>>());
        let (first, second) = (curl.pay(version).await, curl.pay(version).await);
        assert_eq!((first.status, second.status), (201, 201), "{first:?}");
        assert!(first.text.starts_with("HTTP/2"), "{first:?}");
        assert!(second.is_replay(), "{second:?}");
        assert_eq!(upstream.executions(version), 1);
    }
    assert_eq!(upstream.last().header("x-forwarded-proto"), Some("https"));
    gateway.metric_is(HANDSHAKES, &[("result", "ok")], 4.0).await;
}

#[tokio::test]
async fn http_at_the_https_port_gets_an_answer_that_says_https() {
    let ca = Authority::new();
    let upstream = Upstream::start();
    let (gateway, _home) = start(&upstream, &ca.sign("gateway", HERE)).await;
    let plain = Curl::new(gateway.address).ask("http", "/").await;
    assert_eq!(plain.status, 400, "{plain:?}");
    assert!(plain.text.contains("application/problem+json"), "{plain:?}");
    assert!(plain.text.contains("https"), "{plain:?}");
    assert_eq!(upstream.count(), 0);
}

/// See grafana/grafana#112294.
#[tokio::test]
async fn a_load_balancer_that_only_connects_leaves_no_trace() {
    let ca = Authority::new();
    let upstream = Upstream::start();
    let (gateway, _home) = start(&upstream, &ca.sign("gateway", HERE)).await;
    let before = gateway.events().len();
    for _ in 0..20 {
        let stream = TcpStream::connect(gateway.address).await.unwrap();
        drop(stream);
        // A reset, as some load balancers send.
        let stream = TcpStream::connect(gateway.address).await.unwrap();
        stream.set_zero_linger().unwrap();
    }
    connect(&gateway, &ca).await;
    gateway.metric_is(HANDSHAKES, &[("result", "ok")], 1.0).await;
    assert!(gateway.metric(HANDSHAKES, &[("result", "failed")]).await < 0.5);
    assert_eq!(gateway.events().len(), before, "{}", gateway.log_text());
}

#[tokio::test]
async fn idle_connections_make_room_but_serve_a_request_whose_first_record_has_begun() {
    let ca = Authority::new();
    let upstream = Upstream::start();
    let listen = format!("max_connections: 1, {}", tls(&ca.sign("gateway", HERE)));
    let (gateway, _home) = Gateway::start(&Config::to(upstream.address).listen(&listen)).await;
    let mut silent = TcpStream::connect(gateway.address).await.unwrap();
    gateway.metric_is("oncegate_connections", &[], 1.0).await;
    let mut idle = connect(&gateway, &ca).await;
    assert_eq!(silent.read(&mut [0]).await.unwrap(), 0);
    let mut slow = connect(&gateway, &ca).await;
    assert_eq!(idle.read(&mut [0]).await.unwrap(), 0, "it ends with `close_notify`");
    let (socket, session) = slow.get_mut();
    std::io::Write::write_all(&mut session.writer(), &post("k").bytes()).unwrap();
    let mut record = Vec::new();
    session.write_tls(&mut record).unwrap();
    socket.write_all(&record[..9]).await.unwrap();

    let _new = connect(&gateway, &ca).await;

    socket.write_all(&record[9..]).await.unwrap();
    let mut response = String::new();
    soon("the response", slow.read_to_string(&mut response)).await.unwrap();
    assert!(response.starts_with("HTTP/1.1 201"), "{response}");
    assert_eq!(upstream.executions("k"), 1);
}

#[tokio::test]
#[ignore = "is slow: run tests/run.sh"]
async fn slow_handshakes_end_in_time_and_others_are_served() {
    let ca = Authority::new();
    let upstream = Upstream::start();
    let listen = format!("{}, header_timeout: 2s", tls(&ca.sign("gateway", HERE)));
    let (gateway, _home) = Gateway::start(&Config::to(upstream.address).listen(&listen)).await;
    let mut slow = Vec::new();
    for _ in 0..300 {
        let mut stream = TcpStream::connect(gateway.address).await.unwrap();
        slow.push(tokio::spawn(async move {
            // The beginning of a ClientHello.
            for byte in [0x16, 3, 1, 2, 0, 1, 0, 1, 0xfc, 3, 3] {
                if stream.write_all(&[byte]).await.is_err() {
                    break;
                }
                tokio::time::sleep(Duration::from_millis(500)).await;
            }
            // A reset is an end like any other.
            soon("the end of a slow client", stream.read_to_end(&mut Vec::new())).await.ok();
        }));
    }
    assert_eq!(Curl::new(gateway.address).trust(&ca).pay("a").await.status, 201);
    for client in slow {
        client.await.unwrap();
    }
    gateway.metric_is("oncegate_connections", &[], 0.0).await;
}

#[tokio::test]
async fn an_answer_that_breaks_off_does_not_end_like_a_whole_one() {
    let ca = Authority::new();
    let head = "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n5\r\nhello\r\n";
    let upstream = Upstream::scripted(move |received| match &*received.target {
        "/whole" => vec![Step::Write(format!("{head}0\r\n\r\n").into())],
        _ => vec![Step::Write(head.into()), Step::Close],
    });
    let (gateway, _home) = start(&upstream, &ca.sign("gateway", HERE)).await;
    for (target, is_whole) in [("/whole", true), ("/broken", false)] {
        let mut stream = connect(&gateway, &ca).await;
        // For a client of HTTP/1.0, the end of the connection is the end of the body.
        let request = format!("GET {target} HTTP/1.0\r\nHost: api.test\r\n\r\n");
        stream.write_all(request.as_bytes()).await.unwrap();
        let mut answer = Vec::new();
        let ended = soon("the end of an answer", stream.read_to_end(&mut answer)).await;
        assert_eq!(ended.is_ok(), is_whole, "{target} {ended:?}");
    }
}

#[tokio::test]
async fn sessions_are_resumed_but_nothing_runs_as_early_data() {
    let ca = Authority::new();
    let upstream = Upstream::start();
    let (gateway, home) = start(&upstream, &ca.sign("gateway", HERE)).await;
    let (session, early) = (home.path().join("session"), home.path().join("early"));
    let (session, payment) = (session.to_str().unwrap(), post("a"));
    fs::write(&early, payment.bytes()).unwrap();
    let first = s_client(&gateway, &["-sess_out", session], &get("/")).await;
    assert!(first.contains("New, TLSv1.3"), "{first}");
    for _ in 0..2 {
        let early = ["-sess_in", session, "-early_data", early.to_str().unwrap()];
        let again = s_client(&gateway, &early, &payment).await;
        assert!(again.contains("Reused, TLSv1.3"), "{again}");
        assert!(again.contains("Early data was not sent"), "{again}");
        assert!(again.contains("HTTP/1.1 201"), "{again}");
    }
    assert_eq!(upstream.executions("a"), 1);
}

/// See kubernetes/kubernetes#112677.
#[tokio::test]
#[ignore = "is slow: run tests/run.sh"]
async fn a_new_certificate_is_used_within_seconds_and_ends_older_sessions() {
    let ca = Authority::new();
    let upstream = Upstream::start();
    let (old, new) = (ca.sign("old", HERE), ca.sign("new", HERE));
    // Kubernetes replaces a symlink to a folder.
    let home = Home::new();
    let current = home.path().join("current");
    let mount = |own: &Signed, name: &str| {
        let folder = home.path().join(name);
        fs::create_dir(&folder).unwrap();
        fs::copy(&own.certificate, folder.join("tls.crt")).unwrap();
        fs::copy(&own.private_key, folder.join("tls.key")).unwrap();
        symlink(&folder, home.path().join("next")).unwrap();
        fs::rename(home.path().join("next"), &current).unwrap();
    };
    mount(&old, "1");
    let mounted =
        Signed { certificate: current.join("tls.crt"), private_key: current.join("tls.key") };
    let gateway = home.start(&Config::to(upstream.address).listen(&tls(&mounted))).await;
    let session = home.path().join("session");
    let session = session.to_str().unwrap();
    s_client(&gateway, &["-sess_out", session], &get("/")).await;

    mount(&new, "2");
    let new = CertificateDer::from_pem_file(&new.certificate).unwrap();
    gateway.logged("certificates reloaded").await;
    assert_eq!(connect(&gateway, &ca).await.get_ref().1.peer_certificates().unwrap()[0], new);
    let again = s_client(&gateway, &["-sess_in", session], &get("/")).await;
    assert!(again.contains("New, TLSv1.3"), "{again}");
}

/// A second gateway is the proxy with HTTPS in front of the admin address.
#[tokio::test]
async fn commands_reach_an_https_address_only_if_its_certificate_is_valid() {
    let (ca, other) = (Authority::new(), Authority::named("other"));
    let upstream = Upstream::start();
    let (gateway, home) = Gateway::start(&Config::to(upstream.address)).await;
    let config = Config::to(gateway.admin).listen(&tls(&ca.sign("proxy", HERE)));
    let (proxy, _home) = Gateway::start(&config).await;
    let missing = home.path().join("missing.pem");
    let secure = format!("https://{}", proxy.address);

    for (url, trusted, error) in [
        (&secure, ca.certificate(), ""),
        (&secure, other.certificate(), "UnknownIssuer"),
        (&secure.replace("127.0.0.1", "localhost"), ca.certificate(), "not valid for name"),
        (&secure, missing.clone(), "found no CA"),
        (&format!("http://{}", gateway.admin), missing, ""),
    ] {
        let environment = [("SSL_CERT_FILE", trusted.to_str().unwrap()), ("SSL_CERT_DIR", "")];
        let output = run_with(&["health", "--admin", url], &environment, "").await;
        assert_eq!(output.status.success(), error.is_empty(), "{url}: {output:?}");
        assert!(String::from_utf8_lossy(&output.stderr).contains(error), "{url}: {output:?}");
    }
}
