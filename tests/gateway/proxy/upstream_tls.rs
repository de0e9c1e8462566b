//! HTTPS to upstreams: what a handshake, a certificate and the end of a connection mean for a key.

use std::fs;

use oncegate_testing::{
    Answer, Client, Config, Gateway, Home, Step, Upstream, answer,
    certificates::{Authority, Signed},
    post, run,
};
use tokio::net::TcpListener;

use super::{chain, server};

const CONNECTIONS: &str = "oncegate_upstream_connections_total";

const HERE: &str = "IP:127.0.0.1";

fn trusting(upstream: &Upstream, ca: &Authority, fields: &str) -> Config {
    let ca = ca.certificate();
    Config::to(upstream.address).upstream(&format!("tls: {{ ca: '{}', {fields} }}", ca.display()))
}

fn identity(own: &Signed) -> String {
    let (certificate, key) = (own.certificate.display(), own.private_key.display());
    format!("certificate: '{certificate}', private_key: '{key}'")
}

fn is_not_sent(refused: &Answer) -> bool {
    refused.status == 502
        && refused.code() == "upstream-unreachable"
        && refused.json()["outcome"] == "not_sent"
}

#[tokio::test]
async fn a_hundred_payments_over_https_run_once_each_on_one_connection() {
    let ca = Authority::new();
    // The server sends two session tickets after the handshake, which are not an answer.
    let upstream = Upstream::start().secure(server(&ca.sign("api", HERE), None));
    let mut config = trusting(&upstream, &ca, "");
    config.upstream.push_str(", keyed_connections: reuse");
    let (gateway, _home) = Gateway::start(&config).await;
    let mut client = Client::connect(gateway.address).await;
    for number in 0..100 {
        client.send(&post(&format!("k-{number}"))).await;
        assert_eq!(client.answer().await.status, 201);
    }
    assert!(gateway.ask(&post("k-0")).await.is_replay());
    assert_eq!((upstream.count(), upstream.connections()), (100, 1));
}

#[tokio::test]
#[ignore = "is slow: run tests/run.sh"]
async fn health_checks_of_an_https_upstream_speak_https() {
    let ca = Authority::new();
    let upstream = Upstream::start().secure(server(&ca.sign("api", HERE), None));
    let config = trusting(&upstream, &ca, "");
    let check = "health: { path: /healthz, interval: 500ms, timeout: 500ms }";
    let fields = format!("{}, {check}", config.upstream);
    let (gateway, _home) = Gateway::start(&config.upstream(&fields)).await;
    assert_eq!(upstream.checked(4).await[3].target, "/healthz");
    assert!(upstream.connections() >= 4, "each check has a connection of its own");
    gateway.metric_is("oncegate_upstream_healthy", &[], 1.0).await;
}

#[tokio::test]
async fn an_upstream_with_a_wrong_certificate_gets_no_request() {
    let (ca, other) = (Authority::new(), Authority::named("another authority"));
    let upstream = Upstream::start();
    let certificate = ca.certificate();
    let itself = Signed { private_key: certificate.with_file_name("ca.key"), certificate };
    let wrong = [
        (itself, "the certificate of an authority"),
        (other.sign("api", HERE), "no trusted authority signed"),
        (ca.sign("other", "DNS:other.test"), "for other.test, not for"),
        (ca.sign_for(-1, "old", HERE), "cannot be used"),
    ];
    let (gateway, _home) = Gateway::start(&trusting(&upstream, &ca, "")).await;
    for (certificate, why) in wrong {
        upstream.renew(server(&certificate, None));
        assert!(is_not_sent(&gateway.ask(&post("k")).await), "{why}");
        let explained = |event: &serde_json::Value| {
            event["error"].as_str().is_some_and(|error| error.contains(why))
        };
        gateway.logged_where(why, explained).await;
    }
    assert_eq!(upstream.count(), 0);
    let failed = [("event", "tls_failed")];
    gateway.metric_is(CONNECTIONS, &failed, 4.0).await;
    upstream.renew(server(&ca.sign("api", HERE), None));
    assert_eq!(gateway.ask(&post("k")).await.status, 201);
}

#[tokio::test]
async fn a_certificate_must_have_the_configured_name_or_else_the_address() {
    let ca = Authority::new();
    let named = ca.sign("named", "DNS:payments.internal");
    let upstream = Upstream::start().secure(server(&named, None));
    let (gateway, _home) = Gateway::start(&trusting(&upstream, &ca, "")).await;
    assert!(is_not_sent(&gateway.ask(&post("k")).await));
    let config = trusting(&upstream, &ca, "server_name: payments.internal");
    let (gateway, _home) = Gateway::start(&config).await;
    assert_eq!(gateway.ask(&post("k")).await.status, 201);
    assert_eq!(upstream.count(), 1);
}

/// In TLS 1.3, a server checks the client's certificate after the client may have sent its request.
#[tokio::test]
async fn a_key_is_free_after_the_upstream_has_refused_the_gateways_certificate() {
    let (ca, clients) = (Authority::new(), Authority::named("clients"));
    let strangers = Authority::named("strangers");
    let unknown = strangers.sign("gateway", "DNS:gateway");
    let own = ca.sign("api", HERE);
    let upstream = Upstream::start();
    for identity in [String::new(), identity(&unknown)] {
        upstream.renew(server(&own, Some(&clients)));
        let (gateway, _home) = Gateway::start(&trusting(&upstream, &ca, &identity)).await;
        for refusals in [1.0, 2.0] {
            assert!(is_not_sent(&gateway.ask(&post("k")).await), "{identity}");
            gateway.metric_is(CONNECTIONS, &[("event", "refused")], refusals).await;
        }
        assert_eq!(upstream.executions("k"), 0);
        upstream.renew(server(&own, None));
        assert_eq!(gateway.ask(&post("other").body("amount=6")).await.status, 201);
        assert!(gateway.ask(&post("other").body("amount=6")).await.is_replay());
    }
}

#[tokio::test]
async fn a_complete_answer_counts_even_if_tls_ends_without_a_goodbye() {
    let ca = Authority::new();
    let mut script = answer("201 Created", "", "done");
    script.push(Step::Close);
    let upstream = Upstream::always(script).secure(server(&ca.sign("api", HERE), None));
    let mut config = trusting(&upstream, &ca, "");
    config.upstream.push_str(", keyed_connections: fresh");
    let (gateway, _home) = Gateway::start(&config).await;
    assert_eq!(gateway.ask(&post("k")).await.status, 201);
    assert!(gateway.ask(&post("k")).await.is_replay());
    // Without a length, such an end could be an attacker's.
    let endless = b"HTTP/1.1 200 OK\r\n\r\nthe first half".to_vec();
    upstream.now(move |_| vec![Step::Write(endless.clone()), Step::Close]);
    let cut = gateway.ask(&post("cut")).await;
    assert_eq!((cut.status, cut.code()), (502, "upstream-interrupted".into()));
    assert_eq!(upstream.count(), 2);
}

#[tokio::test]
#[ignore = "is slow: run tests/run.sh"]
async fn an_endpoint_that_never_answers_a_handshake_is_left_for_the_next_one() {
    let ca = Authority::new();
    let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let upstream = Upstream::start().secure(server(&ca.sign("api", HERE), None));
    let mut config = trusting(&upstream, &ca, "");
    config.endpoints.insert(0, silent.local_addr().unwrap());
    config.upstream.push_str(", connect_timeout: 2s, balance: round_robin");
    let (gateway, _home) = Gateway::start(&config).await;
    for number in 0..4 {
        assert_eq!(gateway.ask(&post(&format!("k-{number}"))).await.status, 201);
    }
    assert_eq!(upstream.count(), 4);
}

#[tokio::test]
#[ignore = "is slow: run tests/run.sh"]
async fn the_next_request_uses_a_renewed_certificate_and_no_call_is_cut() {
    let (ca, clients) = (Authority::new(), Authority::named("clients"));
    let [old, new] = ["old", "new"].map(|name| clients.sign(name, "DNS:gateway"));
    let upstream = Upstream::holding().secure(server(&ca.sign("api", HERE), Some(&clients)));
    let folder = tempfile::tempdir().unwrap();
    let used = Signed {
        certificate: folder.path().join("tls.crt"),
        private_key: folder.path().join("tls.key"),
    };
    let replace = |with: &Signed| {
        fs::copy(&with.certificate, &used.certificate).unwrap();
        fs::copy(&with.private_key, &used.private_key).unwrap();
    };
    replace(&old);
    let mut config = trusting(&upstream, &ca, &identity(&used));
    config.upstream.push_str(", keyed_connections: reuse");
    let (gateway, _home) = Gateway::start(&config).await;
    upstream.go();
    assert_eq!(gateway.ask(&post("before")).await.status, 201);
    let mut running = gateway.send(&post("during")).await;
    upstream.received(2).await;

    replace(&new);
    gateway.logged("certificates reloaded").await;
    upstream.go();
    assert_eq!(running.answer().await.status, 201);
    upstream.go();
    assert_eq!(gateway.ask(&post("after")).await.status, 201);

    let seen: Vec<_> = upstream.all().into_iter().map(|it| it.certificate.unwrap()).collect();
    let [old, new] = [old, new].map(|signed| chain(&signed.certificate)[0].to_vec());
    assert_eq!(seen, [old.clone(), old, new]);
}

#[tokio::test]
#[ignore = "is slow: run tests/run.sh"]
async fn the_doctor_shows_the_certificate_and_says_what_is_wrong_with_it() {
    let (ca, other) = (Authority::new(), Authority::named("another authority"));
    let upstream =
        Upstream::start().secure(server(&ca.sign("api", "DNS:api.test,IP:127.0.0.1"), None));
    let home = Home::new();
    let file = home.file();
    let examined = async |config: Config| {
        home.write(&config);
        let report = run(&["doctor", "--config", file.to_str().unwrap()]).await;
        (report.status.code(), String::from_utf8(report.stdout).unwrap())
    };
    let (code, report) = examined(trusting(&upstream, &ca, "")).await;
    let shown = ["speaks TLS 1.3 with a certificate for api.test until", "warn"];
    assert!(code == Some(0) && shown.iter().all(|text| report.contains(text)), "{report}");

    let (code, report) = examined(trusting(&upstream, &other, "")).await;
    assert!(code == Some(1) && report.contains("no trusted authority signed"), "{report}");

    let clients = Authority::named("clients");
    upstream.renew(server(&ca.sign("api", HERE), Some(&clients)));
    let (code, report) = examined(trusting(&upstream, &ca, "")).await;
    let asks = "asks for a certificate of this gateway; write `certificate`";
    assert!(code == Some(1) && report.contains(asks), "{report}");
}
