//! The admin address with TLS, and the commands that call it.

use std::{fs, net::TcpListener, path::Path};

use oncegate_testing::{
    Config, Curl, Gateway, Home, Upstream,
    certificates::{Authority, Signed},
    post,
};
use serde_json::json;

use super::{CommandOutput, command};

const HERE: &str = "IP:127.0.0.1";
const TOKEN: &str = "the-token-of-the-admin";

fn tls(own: &Signed, fields: &str) -> String {
    let (certificate, key) = (own.certificate.display(), own.private_key.display());
    format!("tls: {{ certificate: '{certificate}', private_key: '{key}', {fields} }}")
}

fn text(path: &Path) -> &str {
    path.to_str().unwrap()
}

async fn call(gateway: &Gateway, scheme: &str, words: &[&str]) -> CommandOutput {
    let url = format!("{scheme}://{}", gateway.admin);
    command(&[words, &["--admin", &url]].concat(), &[("ONCEGATE_ADMIN_TOKEN", TOKEN)], "").await
}

#[tokio::test]
async fn commands_trust_only_the_given_ca_and_never_fall_back_to_clear_text() {
    let (ca, other, upstream) = (Authority::new(), Authority::named("other"), Upstream::start());
    let admin = format!("token: {TOKEN}, {}", tls(&ca.sign("admin", HERE), ""));
    let (gateway, _home) = Gateway::start(&Config::to(upstream.address).admin(&admin)).await;
    assert_eq!(gateway.ask(&post("k")).await.status, 201);
    let (ca, other) = (ca.certificate(), other.certificate());

    for words in [&["health"][..], &["keys", "list"], &["report"]] {
        let with_ca = |ca| [words, &["--admin-ca", ca]].concat();
        let trusting = call(&gateway, "https", &with_ca(text(&ca))).await;
        assert_eq!(trusting.code, 0, "{trusting:?}");
        for (scheme, words, code, error) in [
            ("https", with_ca(text(&other)), 1, "invalid peer certificate"),
            ("https", words.to_vec(), 1, "could not reach"),
            ("https", with_ca("/none"), 2, "the file of --admin-ca "),
            ("http", with_ca(text(&ca)), 2, "need an `https` URL"),
        ] {
            let failed = call(&gateway, scheme, &words).await;
            assert!(failed.code == code && failed.error.contains(error), "{words:?}: {failed:?}");
        }
    }
    let clear = call(&gateway, "http", &["health"]).await;
    assert!(clear.code == 1 && clear.error.contains("speaks HTTPS only"), "{clear:?}");
}

#[tokio::test]
#[ignore = "is slow: run tests/run.sh"]
async fn a_new_certificate_needs_no_restart_and_its_expiry_is_reported() {
    let (old, new, upstream) = (Authority::new(), Authority::named("new"), Upstream::start());
    let own = old.sign("admin", HERE);
    let (gateway, home) = Gateway::start(&Config::to(upstream.address).admin(&tls(&own, ""))).await;
    let log = gateway.log_text();
    assert!(log.contains("admin.tls.certificate: a certificate in this file expires"), "{log}");

    let renewed = new.sign("admin", HERE);
    fs::copy(&renewed.certificate, &own.certificate).unwrap();
    fs::copy(&renewed.private_key, &own.private_key).unwrap();

    assert_eq!(gateway.logged("certificates reloaded").await["section"], "admin.tls");
    let curl = Curl::new(gateway.admin).trust(&new);
    let metrics = curl.ask("https", "/metrics").await.text;
    assert!(
        metrics.contains("expiry_timestamp_seconds{file=\"admin.tls.certificate\"}"),
        "{metrics}"
    );
    let mut handshakes = metrics.lines().filter(|it| it.starts_with("oncegate_tls_handshakes"));
    assert!(handshakes.all(|line| line.ends_with(" 0")), "{metrics}");

    // Without a token, the console's own origin may still write.
    let lookup = json!({ "route": "none", "key": "k" }).to_string();
    for (scheme, status) in [("https", 404), ("http", 403)] {
        let origin = format!("Origin: {scheme}://{}", gateway.admin);
        let json = ["-H", &origin, "-H", "Content-Type: application/json", "-d", &lookup];
        assert_eq!(
            curl.clone().with(&json).ask("https", "/api/v1/keys/lookup").await.status,
            status
        );
    }

    home.change("tls: {", "tls: { min_version: '1.3',");
    assert_eq!(gateway.reload().await["reason"], "`admin.tls` has changed; restart to apply");
}

#[tokio::test]
async fn tls_with_client_certificates_survives_socket_activation_and_a_hot_restart() {
    let (ca, upstream, home) = (Authority::new(), Upstream::start(), Home::new());
    let (own, client, file) = (ca.sign("admin", HERE), ca.sign("ann", "DNS:ann"), ca.certificate());
    let admin = tls(&own, &format!("client_ca: '{}'", file.display()));
    let socket = TcpListener::bind("127.0.0.1:0").unwrap();
    let gateway =
        home.start_on(&Config::to(upstream.address).durable().admin(&admin), &socket).await;
    let anonymous = ["health", "--admin-ca", text(&file)];
    let certificate = ["--admin-certificate", text(&client.certificate)];
    let key = ["--admin-private-key", text(&client.private_key)];
    let known = [&anonymous[..], &certificate, &key].concat();
    assert_eq!(call(&gateway, "https", &anonymous).await.code, 1);
    assert_eq!(call(&gateway, "https", &known).await.code, 0);

    let _replacement = gateway.replace().await;
    assert_eq!(gateway.process_ended().await, 0);

    assert_eq!(call(&gateway, "https", &anonymous).await.code, 1);
    assert_eq!(call(&gateway, "https", &known).await.code, 0);
}
