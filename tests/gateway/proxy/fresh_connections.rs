//! A new connection for each payment: it leaves no port behind, and resumes a TLS session.

use std::{collections::BTreeSet, fs, path::Path};

use oncegate_core::tls::provider;
use oncegate_testing::{
    Config, Gateway, Step, Upstream, answer,
    certificates::{Authority, Signed},
    post,
};
use rustls::{ServerConfig, version::TLS12};

use super::server;

const HERE: &str = "IP:127.0.0.1";

fn over_https(upstream: &Upstream, ca: &Path) -> Config {
    let fields = format!("keyed_connections: fresh, tls: {{ ca: '{}' }}", ca.display());
    Config::to(upstream.address).upstream(&fields)
}

fn only_tls12(own: &Signed) -> ServerConfig {
    let config = ServerConfig::builder_with_provider(provider()).with_protocol_versions(&[&TLS12]);
    config.unwrap().with_no_client_auth().with_cert_resolver(server(own, None).cert_resolver)
}

/// The local addresses that the kernel keeps in `TIME_WAIT` for connections to `upstream`.
fn waiting_ports(upstream: &Upstream) -> BTreeSet<String> {
    const TIME_WAIT: &str = "06";
    let wanted = format!(" 0100007F:{:04X} {TIME_WAIT} ", upstream.address.port());
    let sockets = fs::read_to_string("/proc/net/tcp").unwrap();
    let owners = sockets.lines().filter_map(|line| line.split_once(&wanted)?.0.rsplit(' ').next());
    owners.map(ToOwned::to_owned).collect()
}

fn resumptions(upstream: &Upstream) -> Vec<bool> {
    upstream.all().iter().map(|it| it.is_resumed).collect()
}

async fn pay(gateway: &Gateway, count: usize) {
    for number in 0..count {
        assert_eq!(gateway.ask(&post(&format!("k-{number}"))).await.status, 201);
    }
}

#[tokio::test]
async fn no_port_stays_behind_however_the_api_ends_its_connection() {
    let ca = Authority::new();
    let paid = |headers| answer("201 Created", headers, "paid");
    let then = |mut script: Vec<Step>, step| {
        script.push(step);
        script
    };
    let without_length = vec![Step::Write(b"HTTP/1.1 201 Created\r\n\r\npaid".to_vec())];
    let endings = [
        ("it keeps the connection", paid(""), 201),
        ("it announces the end", then(paid("Connection: close\r\n"), Step::Close), 201),
        ("it closes unannounced", then(paid(""), Step::Close), 201),
        ("the end is that of the body", then(without_length, Step::CloseAndReport), 201),
        ("it closes without a response", vec![Step::Close], 502),
    ];
    for is_https in [false, true] {
        let mut upstream = Upstream::start();
        let mut config = Config::to(upstream.address).upstream("keyed_connections: fresh");
        if is_https {
            upstream = upstream.secure(server(&ca.sign("api", HERE), None));
            config = over_https(&upstream, &ca.certificate());
        }
        // An earlier test may have had a server on the same port.
        let before = waiting_ports(&upstream);
        let (gateway, _home) = Gateway::start(&config).await;
        for (row, (ending, script, status)) in endings.clone().into_iter().enumerate() {
            upstream.now(move |_| script.clone());
            for number in 0..5 {
                let response = gateway.ask(&post(&format!("k-{row}-{number}"))).await;
                assert_eq!(response.status, status, "{ending}, HTTPS: {is_https}");
            }
            assert!(waiting_ports(&upstream).is_subset(&before), "{ending}, HTTPS: {is_https}");
        }
        assert_eq!(upstream.count(), 5 * endings.len());
    }
}

#[tokio::test]
async fn a_failed_handshake_leaves_no_port_behind() {
    let (ca, other) = (Authority::new(), Authority::named("another authority"));
    let upstream = Upstream::start().secure(server(&other.sign("api", HERE), None));
    let before = waiting_ports(&upstream);
    let (gateway, _home) = Gateway::start(&over_https(&upstream, &ca.certificate())).await;

    for _ in 0..20 {
        assert_eq!(gateway.ask(&post("k")).await.code(), "upstream-unreachable");
    }

    assert!(waiting_ports(&upstream).is_subset(&before));
    assert_eq!(upstream.count(), 0);
}

/// The API invites early data, but never reads it. So a payment that was sent that way would not arrive.
#[tokio::test]
async fn each_later_payment_resumes_a_session_and_is_no_early_data() {
    let ca = Authority::new();
    let own = ca.sign("api", HERE);
    let mut inviting = server(&own, None);
    inviting.max_early_data_size = 16 * 1024;
    for tls in [inviting, only_tls12(&own)] {
        let upstream = Upstream::start().secure(tls);
        let (gateway, _home) = Gateway::start(&over_https(&upstream, &ca.certificate())).await;

        pay(&gateway, 4).await;

        assert_eq!(resumptions(&upstream), [false, true, true, true]);
    }
}

#[tokio::test]
async fn servers_with_one_name_each_resume_their_own_sessions() {
    let ca = Authority::new();
    let own = ca.sign("api", HERE);
    let servers = [(); 2].map(|()| Upstream::start().secure(server(&own, None)));
    let mut config = over_https(&servers[0], &ca.certificate());
    config.upstream.push_str(", balance: round_robin");
    config.endpoints.push(servers[1].address);
    let (gateway, _home) = Gateway::start(&config).await;

    pay(&gateway, 6).await;

    for upstream in &servers {
        assert_eq!(resumptions(upstream), [false, true, true]);
    }
}

#[tokio::test]
#[ignore = "is slow: run tests/run.sh"]
async fn no_session_outlasts_the_trust_in_its_authority() {
    let (ca, other) = (Authority::new(), Authority::named("another authority"));
    let own = ca.sign("api", HERE);
    for tls in [server(&own, None), only_tls12(&own)] {
        let upstream = Upstream::start().secure(tls);
        let folder = tempfile::tempdir().unwrap();
        let trusted = folder.path().join("ca.crt");
        fs::copy(ca.certificate(), &trusted).unwrap();
        let (gateway, _home) = Gateway::start(&over_https(&upstream, &trusted)).await;
        pay(&gateway, 3).await;

        fs::copy(other.certificate(), &trusted).unwrap();
        gateway.logged("certificates reloaded").await;

        assert_eq!(gateway.ask(&post("later")).await.code(), "upstream-unreachable");
        assert_eq!(resumptions(&upstream), [false, true, true]);
    }
}
