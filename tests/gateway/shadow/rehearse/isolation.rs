//! Nothing of a rehearsal reaches production, and it needs few of production's secrets.

use std::{fs, io::ErrorKind, net::TcpListener, os::unix::net::UnixDatagram};

use oncegate_testing::{
    Config, Curl, Gateway, Home, PaymentApi, Request, Step, Upstream, answer,
    certificates::Authority, post,
};
use rustix::process::Signal;

use super::{Rehearsal, home_with, url, watching};
use crate::proxy::server;

const MEMORY: &str = "kind: embedded, embedded: { durability: memory }";

/// A server that nobody may connect to.
struct Untouched(TcpListener);

impl Untouched {
    fn new() -> Self {
        Self(TcpListener::bind("127.0.0.1:0").unwrap())
    }

    fn address(&self) -> String {
        self.0.local_addr().unwrap().to_string()
    }

    fn assert_no_connection(&self) {
        self.0.set_nonblocking(true).unwrap();
        assert_eq!(self.0.accept().unwrap_err().kind(), ErrorKind::WouldBlock);
    }
}

async fn assert_protects(rehearsal: &Rehearsal, test: &Upstream) {
    assert_eq!(rehearsal.ask(&post("k")).await.status, 201);
    assert!(rehearsal.ask(&post("k")).await.is_replay());
    assert_eq!(test.executions("k"), 1);
}

#[tokio::test]
async fn the_file_of_the_ledger_is_not_created() {
    let (production, test) = (Upstream::start(), Upstream::start());
    let home = home_with(&watching(&production).durable());
    let rehearsal = Rehearsal::start(&home, &test).await;
    assert_protects(&rehearsal, &test).await;
    rehearsal.stop().await;
    assert_eq!(fs::read_dir(home.path()).unwrap().count(), 1);
}

#[tokio::test]
async fn a_running_gateway_keeps_its_ledger_to_itself() {
    let (production, test) = (Upstream::start(), Upstream::start());
    let (gateway, home) = Gateway::start(&Config::to(production.address).durable()).await;
    gateway.ask(&post("k")).await;
    let rehearsal = Rehearsal::start(&home, &test).await;
    assert_protects(&rehearsal, &test).await;
    rehearsal.ask(&post("drill")).await;
    assert!(!gateway.ask(&post("drill")).await.is_replay());
    assert_eq!((production.count(), test.count()), (2, 2));
}

#[tokio::test]
async fn neither_zookeeper_nor_the_record_store_gets_a_connection() {
    let (production, test) = (Upstream::start(), Upstream::start());
    let (zookeeper, postgres) = (Untouched::new(), Untouched::new());
    let home = home_with(&watching(&production).rules("on_session_loss: settle"));
    let ledger = format!(
        "kind: zookeeper, id: 7c9e6679-7425-40de-944b-e07fc1f90ae7, zookeeper: {{ servers: ['{}'] }}, \
         records: {{ postgres: {{ url: 'postgres://oncegate:pw@{}/oncegate' }} }}",
        zookeeper.address(),
        postgres.address(),
    );
    home.change(MEMORY, &ledger);
    let rehearsal = Rehearsal::start(&home, &test).await;
    assert_protects(&rehearsal, &test).await;
    rehearsal.stop().await;
    zookeeper.assert_no_connection();
    postgres.assert_no_connection();
}

#[tokio::test]
async fn secrets_and_certificates_that_the_machine_lacks_are_not_needed() {
    let (production, test, zookeeper) = (Upstream::start(), Upstream::start(), Untouched::new());
    let config = watching(&production)
        .listen("tls: { certificate: missing.pem, private_key: missing.key }")
        .admin("token: '${file:private/admin-token}'")
        .top("key_secret: '${UNSET_KEY_SECRET}'");
    let home = home_with(&config);
    let ledger = format!(
        "kind: zookeeper, zookeeper: {{ servers: ['{}'], auth: '${{file:private/login}}' }}",
        zookeeper.address()
    );
    home.change(MEMORY, &ledger);
    assert_protects(&Rehearsal::start(&home, &test).await, &test).await;
}

#[tokio::test]
async fn the_listener_speaks_plain_http_without_a_proxy_header() {
    let (production, test, ca) = (Upstream::start(), Upstream::start(), Authority::new());
    let own = ca.sign("gateway", "DNS:api.test");
    let tls = format!(
        "tls: {{ certificate: '{}', private_key: '{}' }}",
        own.certificate.display(),
        own.private_key.display()
    );
    let listen = format!("{tls}, proxy_protocol: true, trusted_proxies: [10.0.0.0/8]");
    let config = watching(&production).listen(&listen).admin(&tls).top("drain_delay: 1h");
    let rehearsal = Rehearsal::start(&home_with(&config), &test).await;
    assert_protects(&rehearsal, &test).await;
    assert!(rehearsal.operate("keys list").await);
    assert!(rehearsal.stop().await.contains("speaks plain HTTP"));
}

#[tokio::test]
async fn a_route_that_names_callers_by_their_certificates_keeps_its_tls() {
    let (production, test, ca) = (Upstream::start(), Upstream::start(), Authority::new());
    let own = ca.sign("gateway", "IP:127.0.0.1");
    let mut config = watching(&production).listen(&format!(
        "tls: {{ certificate: '{}', private_key: '{}', client_ca: '{}' }}",
        own.certificate.display(),
        own.private_key.display(),
        ca.certificate().display(),
    ));
    config.rules = "scope: ['certificate:uri'], mode: watch".into();
    let rehearsal = Rehearsal::start(&home_with(&config), &test).await;
    assert!(rehearsal.row("gateway").starts_with("https://"));
    let shop = ca.sign("shop", "URI:spiffe://example.org/shop");
    let curl = Curl::new(rehearsal.address("gateway")).trust(&ca).identity(&shop);
    assert_eq!(curl.clone().pay("k").await.status, 201);
    assert!(curl.pay("k").await.is_replay());
    assert_eq!(test.executions("k"), 1);
}

#[tokio::test]
async fn only_a_fresh_token_opens_the_operators_api() {
    let (production, test) = (Upstream::start(), Upstream::start());
    let tokens = ["the-real-token-of-the-admin", "the-real-token-of-the-support"];
    let admin =
        format!("token: {}, operators: {{ support: {{ token: {} }} }}", tokens[0], tokens[1]);
    let home = home_with(&watching(&production).admin(&admin));
    let (one, other) = (Rehearsal::start(&home, &test).await, Rehearsal::start(&home, &test).await);
    for token in [tokens[0], tokens[1], &other.row("token")] {
        assert_eq!(one.ask_api(token, "/api/v1/keys").await.status, 401);
    }
    let shown = one.ask_api(&one.row("token"), "/api/v1/config").await.json().to_string();
    assert!(shown.contains(&url(&test)) && !shown.contains("the-real-token"), "{shown}");
    assert!(!one.stop().await.contains("the-real-token"));
}

#[tokio::test]
async fn the_test_system_gets_nothing_that_belongs_to_the_url_of_production() {
    let (production, real_ca, test_ca) = (Upstream::start(), Authority::new(), Authority::new());
    let client = real_ca.sign("gateway", "DNS:gateway.test");
    let upstream = format!(
        "host_header: endpoint, health: {{ path: /healthz, host: api.test }}, tls: {{ ca: '{}', \
         server_name: api.test, certificate: '{}', private_key: '{}' }}",
        real_ca.certificate().display(),
        client.certificate.display(),
        client.private_key.display(),
    );
    let home = home_with(&watching(&production).upstream(&upstream));
    let address = production.address.to_string();
    home.change(&address, &format!("{address}/live"));
    let (own, trusted) = (test_ca.sign("test", "IP:127.0.0.1"), test_ca.certificate());
    let start = async |test: &Upstream| {
        let words = ["--upstream", &format!("https://{}/sandbox", test.address)];
        Rehearsal::start_with(&home, &words, &[("SSL_CERT_FILE", trusted.to_str().unwrap())]).await
    };

    let test = Upstream::start().secure(server(&own, None));
    let rehearsal = start(&test).await;
    assert_protects(&rehearsal, &test).await;
    rehearsal.stop().await;
    assert_eq!(test.last().target, "/sandbox/v1/charges");
    assert_eq!(test.last().header("host"), Some(&*test.address.to_string()));
    assert_eq!(test.connections(), 1);

    let wants_certificate = Upstream::start().secure(server(&own, Some(&real_ca)));
    assert_ne!(start(&wants_certificate).await.ask(&post("k")).await.status, 201);
    assert_eq!((wants_certificate.count(), production.connections()), (0, 0));
}

#[tokio::test]
async fn neither_a_retry_nor_an_operator_runs_a_probe() {
    let (production, test) = (Upstream::start(), Upstream::always(vec![Step::Close]));
    let home = home_with(&watching(&production).rules(PaymentApi::PROBE));
    let rehearsal = Rehearsal::start(&home, &test).await;
    rehearsal.ask(&post("k")).await;
    assert_eq!(rehearsal.ask(&post("k")).await.code(), "outcome-unknown");
    let id = rehearsal.unknown_key().await;
    let ask = Request::new("POST", &format!("/api/v1/keys/{id}/ask"));
    let ask = ask.header("Content-Type", "application/json").body(r#"{"reason":"drill"}"#);
    let refused = rehearsal.send_to_api(&rehearsal.row("token"), ask).await;
    assert!(refused.json().to_string().contains("probe"), "{refused:?}");
    assert!(rehearsal.operate(&format!("keys release {id} --reason drill --yes")).await);
    assert!(rehearsal.stop().await.contains("`charges` runs no probe"));
    assert_eq!((test.connections(), production.connections()), (1, 0));
}

#[tokio::test]
async fn neither_the_collector_nor_systemd_hears_of_it() {
    let (production, collector, run) = (Upstream::start(), Untouched::new(), Home::new());
    let endpoint = format!("http://{}", collector.address());
    let socket = run.path().join("notify");
    let systemd = UnixDatagram::bind(&socket).unwrap();
    let environment =
        [("OTEL_EXPORTER_OTLP_ENDPOINT", &*endpoint), ("NOTIFY_SOCKET", socket.to_str().unwrap())];
    for tracing in [&*format!("tracing: {{ otlp_endpoint: '{endpoint}' }}"), "tracing: {}", ""] {
        let (home, test) = (home_with(&watching(&production).top(tracing)), Upstream::start());
        let rehearsal =
            Rehearsal::start_with(&home, &["--upstream", &url(&test)], &environment).await;
        assert_protects(&rehearsal, &test).await;
        rehearsal.stop().await;
    }
    collector.assert_no_connection();
    systemd.set_nonblocking(true).unwrap();
    assert_eq!(systemd.recv(&mut [0; 64]).unwrap_err().kind(), ErrorKind::WouldBlock);
}

#[tokio::test]
async fn neither_a_reload_nor_a_hot_restart_brings_the_file_back() {
    let (production, test) = (Upstream::start(), Upstream::start());
    let home = home_with(&watching(&production));
    let rehearsal = Rehearsal::start(&home, &test).await;
    rehearsal.signal(Signal::HUP);
    rehearsal.says("nothing to reload").await;
    rehearsal.signal(Signal::USR2);
    rehearsal.says("ignoring SIGUSR2").await;
    assert!(!rehearsal.operate("reload").await);
    assert_protects(&rehearsal, &test).await;
    assert_eq!(production.connections(), 0);
}

#[tokio::test]
async fn it_calls_only_the_verifiers_of_routes_and_names_them() {
    let (production, test) = (Upstream::start(), Upstream::start());
    let (auth, issuer) = (Upstream::always(answer("200 OK", "", "")), Untouched::new());
    let verifiers = format!(
        "verifiers: {{ auth: {{ forward_auth: {{ url: '{}/url-secret' }} }}, \
         staff: {{ jwt: {{ issuer: staff, audience: console, jwks: 'http://{}/keys' }} }} }}",
        url(&auth),
        issuer.address(),
    );
    let config = watching(&production).rules("verifier: auth").top(&verifiers);
    let home = home_with(&config.admin("sso: { verifier: staff, decider: { groups: payments } }"));
    let rehearsal = Rehearsal::start(&home, &test).await;
    assert_protects(&rehearsal, &test).await;
    assert!(auth.count() > 0);
    let printed = rehearsal.stop().await;
    assert!(
        printed.contains("auth calls 127.0.0.1") && !printed.contains("url-secret"),
        "{printed}"
    );
    issuer.assert_no_connection();
}
