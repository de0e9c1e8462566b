//! Clients with certificates, and routes that identify callers by them.

use std::fs;

use oncegate_testing::{
    Config, Curl, Gateway, Home, Upstream,
    certificates::{Authority, Signed},
    run_with,
};
use rustls::pki_types::{CertificateDer, pem::PemObject};

const SHOP: &str = "URI:spiffe://example.org/shop";

/// A gateway that asks for certificates of `clients`, and its own authority.
async fn start(
    upstream: &Upstream,
    clients: &Authority,
    scope: &str,
    more: &str,
) -> (Gateway, Home, Authority) {
    let ca = Authority::named("of the gateway");
    let own = ca.sign("gateway", "IP:127.0.0.1");
    let config = Config::to(upstream.address).listen(&format!(
        "tls: {{ certificate: '{}', private_key: '{}', client_ca: '{}', {more} }}",
        own.certificate.display(),
        own.private_key.display(),
        clients.certificate().display(),
    ));
    let config = Config { rules: format!("scope: [{scope}]"), ..config };
    let (gateway, home) = Gateway::start(&config).await;
    (gateway, home, ca)
}

/// See cert-manager/cert-manager#1168.
#[tokio::test]
async fn a_renewed_certificate_is_the_same_caller_and_another_name_is_another() {
    let clients = Authority::new();
    let upstream = Upstream::start();
    let scope = "'certificate:uri', X-Api-Key";
    let (gateway, _home, ca) = start(&upstream, &clients, scope, "").await;
    let curl = Curl::new(gateway.address).trust(&ca);
    let pay = async |own: &Signed| curl.clone().identity(own).pay("a").await;

    let first = pay(&clients.sign("shop", SHOP)).await;
    assert_eq!(first.status, 201, "{first:?}");
    let renewed = pay(&clients.sign("renewed", &format!("DNS:shop.example.org,{SHOP}"))).await;
    assert!(renewed.is_replay(), "{renewed:?}");
    assert_eq!(upstream.executions("a"), 1);

    let other = pay(&clients.sign("other", "URI:spiffe://example.org/other")).await;
    assert_eq!(other.status, 201, "{other:?}");
    assert!(!other.is_replay(), "{other:?}");
    assert_eq!(upstream.executions("a"), 2);
}

#[tokio::test]
async fn with_either_a_certificate_replaces_another_credential() {
    let (clients, upstream) = (Authority::new(), Upstream::start());
    let own = clients.sign("shop", SHOP);
    // Each request has `X-Api-Key`, and none has a cookie.
    for (other, statuses) in [("X-Api-Key", [400, 201]), ("cookie:sessionid", [201, 400])] {
        let scope = format!("'either:certificate:uri', 'either:{other}'");
        let (gateway, _home, ca) =
            start(&upstream, &clients, &scope, "client_certificate: optional").await;
        let curl = Curl::new(gateway.address).trust(&ca);
        let with_certificate = curl.clone().identity(&own).pay("a").await;
        assert_eq!([with_certificate.status, curl.pay("a").await.status], statuses);
    }
    assert_eq!(upstream.count(), 2);
}

#[tokio::test]
async fn a_caller_without_exactly_one_name_is_refused_with_the_reason() {
    let clients = Authority::new();
    let upstream = Upstream::start();
    let (gateway, _home, ca) =
        start(&upstream, &clients, "'certificate:uri'", "client_certificate: optional").await;
    let curl = Curl::new(gateway.address).trust(&ca);
    let two = clients.sign("two", &format!("{SHOP},URI:spiffe://example.org/second"));
    let none = clients.sign("none", "DNS:shop.example.org");
    for (curl, reason) in [
        (curl.clone(), "the client sent no certificate"),
        (curl.clone().identity(&none), "the client's certificate has no URI"),
        (curl.clone().identity(&two), "the client's certificate has more than one URI"),
    ] {
        let refused = curl.pay("a").await;
        assert_eq!(refused.status, 400, "{refused:?}");
        assert!(refused.text.contains("scope-missing"), "{refused:?}");
        assert!(refused.text.contains(reason), "{refused:?}");
    }
    assert_eq!(upstream.count(), 0);
}

/// See RFC 9440 section 4.
#[tokio::test]
async fn the_api_sees_the_clients_certificate_and_never_a_forged_one() {
    let clients = Authority::new();
    let upstream = Upstream::start();
    let (gateway, _home, ca) =
        start(&upstream, &clients, "X-Api-Key", "client_certificate: optional").await;
    let forged = ["-H", "Client-Cert: :Zm9yZ2Vk:", "-H", "client_cert: :Zm9yZ2Vk:"];
    let curl = Curl::new(gateway.address).trust(&ca).with(&forged);
    let shop = clients.sign("shop", SHOP);
    let der = CertificateDer::from_pem_file(&shop.certificate).unwrap();
    let line = format!(":{}:", base64::Engine::encode(&base64::prelude::BASE64_STANDARD, &der));
    for (curl, expected) in [(curl.clone(), None), (curl.identity(&shop), Some(&*line))] {
        for answer in [curl.pay("a").await, curl.ask("https", "/elsewhere").await] {
            assert!(matches!(answer.status, 200 | 201), "{answer:?}");
            let received = upstream.last();
            assert_eq!(received.header("client-cert"), expected);
            assert_eq!(received.header("client_cert"), None);
        }
    }
}

#[tokio::test]
async fn a_client_without_a_valid_certificate_does_not_get_in() {
    let (clients, strangers) = (Authority::new(), Authority::named("a stranger"));
    let upstream = Upstream::start();
    let (gateway, _home, ca) = start(&upstream, &clients, "'certificate:subject'", "").await;
    let curl = Curl::new(gateway.address).trust(&ca);
    assert_eq!(curl.pay("a").await.status, 0);
    assert_eq!(curl.clone().identity(&strangers.sign("shop", SHOP)).pay("a").await.status, 0);
    assert_eq!(curl.clone().identity(&clients.sign_for(-1, "old", SHOP)).pay("a").await.status, 0);
    assert_eq!(upstream.count(), 0);
    let handshakes = "oncegate_tls_handshakes_total";
    gateway.metric_is(handshakes, &[("result", "no_certificate")], 1.0).await;
    gateway.metric_is(handshakes, &[("result", "failed")], 2.0).await;
    assert_eq!(curl.identity(&clients.sign("shop", SHOP)).pay("a").await.status, 201);
}

#[tokio::test]
async fn an_operator_finds_a_key_by_the_name_in_the_certificate() {
    let clients = Authority::new();
    let upstream = Upstream::start();
    let (gateway, _home, ca) = start(&upstream, &clients, "'certificate:subject'", "").await;
    let shop = clients.sign("shop, Inc.", SHOP);
    assert_eq!(Curl::new(gateway.address).trust(&ca).identity(&shop).pay("a").await.status, 201);
    let admin = format!("http://{}", gateway.admin);
    let words =
        ["keys", "lookup", "a", "--route", "charges", "--scope-from", "-", "--admin", &admin];
    let found = run_with(&words, &[], "certificate:subject: CN=shop\\, Inc.\n").await;
    assert!(found.status.success(), "{found:?}");
    let other = run_with(&words, &[], "certificate:subject: CN=other\n").await;
    assert!(!other.status.success(), "{other:?}");
}

#[tokio::test]
async fn the_reference_to_the_caller_has_the_name_in_the_certificate() {
    let clients = Authority::new();
    let upstream = Upstream::start();
    let (gateway, home, ca) = start(&upstream, &clients, "'certificate:subject'", "").await;
    home.change("scope: [", "store_key: always, references: { caller: scope }, scope: [");
    gateway.reload().await;
    let shop = clients.sign("north", SHOP);
    assert_eq!(Curl::new(gateway.address).trust(&ca).identity(&shop).pay("a").await.status, 201);

    let (_, list) = gateway.keys("list").await;

    assert!(list.contains("caller=CN=north "), "{list}");
}

#[tokio::test]
#[ignore = "is slow: run tests/run.sh"]
async fn after_a_change_of_the_authorities_connections_end_with_their_request() {
    let (old, new) = (Authority::named("old"), Authority::named("new"));
    let upstream = Upstream::holding();
    let (gateway, _home, ca) = start(&upstream, &old, "'certificate:uri'", "").await;
    let curl = Curl::new(gateway.address).trust(&ca).with(&["--http1.1"]);
    let (paying, shop) = (curl.clone().identity(&old.sign("shop", SHOP)), new.sign("shop", SHOP));
    let paying = tokio::spawn(async move { paying.pay("a").await });
    upstream.received(1).await;

    // The file of a running gateway.
    fs::copy(new.certificate(), old.certificate()).unwrap();
    gateway.logged("certificates reloaded").await;
    upstream.go();
    let paid = paying.await.unwrap();
    assert_eq!(paid.status, 201, "{paid:?}");
    assert!(paid.text.to_lowercase().contains("connection: close"), "{paid:?}");
    let retry = curl.identity(&shop).pay("a").await;
    assert!(retry.is_replay(), "{retry:?}");
    assert_eq!(upstream.executions("a"), 1);
}
