//! Checks the errors about wrong certificate and key files.

use std::{collections::BTreeMap, fs, path::Path, process::Command};

use oncegate_testing::certificates::Authority;

use super::support;
use crate::config::{self, Setup};

const PLAIN: &str = "{ kind: embedded, embedded: { path: ledger.redb } }";

fn with(fields: &[(&str, &Path)]) -> String {
    let fields: Vec<_> =
        fields.iter().map(|(name, path)| format!("{name}: '{}'", path.display())).collect();
    let tls = fields.join(", ");
    let ledger =
        format!("{{ kind: zookeeper, zookeeper: {{ servers: ['zk1:2281'], tls: {{ {tls} }} }} }}");
    support::MINIMAL.replace(PLAIN, &ledger)
}

fn errors(text: &str) -> Vec<(String, String)> {
    let errors = Setup::parse("x.yaml", text.as_bytes(), &BTreeMap::new()).unwrap_err();
    errors.iter().map(|error| (error.field().to_owned(), error.to_string())).collect()
}

/// The only error of a file with these fields.
fn error(fields: &[(&str, &Path)]) -> (String, String) {
    let mut errors = errors(&with(fields));
    assert_eq!(errors.len(), 1, "{errors:?}");
    errors.remove(0)
}

#[test]
fn a_certificate_with_its_key_passes_and_shows_only_where_they_are() {
    let ca = Authority::new();
    let own = ca.sign("gateway", "DNS:gateway");
    let key = fs::read_to_string(&own.private_key).unwrap();
    let config = support::read(&with(&[
        ("ca", &ca.certificate()),
        ("certificate", &own.certificate),
        ("private_key", &own.private_key),
    ]));
    let shown = format!("{config:?}");
    assert!(shown.contains("gateway.key"), "{shown}");
    assert!(!shown.contains(key.lines().nth(1).unwrap()), "{shown}");
}

#[test]
fn a_key_of_another_certificate_is_named() {
    let ca = Authority::new();
    let (own, other) = (ca.sign("gateway", "DNS:gateway"), ca.sign("other", "DNS:other"));
    let (field, text) = error(&[
        ("ca", &ca.certificate()),
        ("certificate", &own.certificate),
        ("private_key", &other.private_key),
    ]);
    assert_eq!(field, "ledger.zookeeper.tls.private_key");
    assert!(text.contains("does not belong to `certificate`; give the key"), "{text}");
}

#[test]
fn the_error_about_an_encrypted_key_shows_how_to_decrypt_it() {
    let ca = Authority::new();
    let own = ca.sign("gateway", "DNS:gateway");
    let encrypted = own.private_key.with_extension("encrypted");
    let mut command = Command::new("openssl");
    command.arg("pkcs8").arg("-topk8").arg("-in").arg(&own.private_key);
    command.arg("-out").arg(&encrypted).args(["-passout", "pass:open"]);
    assert!(command.output().unwrap().status.success());
    let (field, text) = error(&[
        ("ca", &ca.certificate()),
        ("certificate", &own.certificate),
        ("private_key", &encrypted),
    ]);
    assert_eq!(field, "ledger.zookeeper.tls.private_key");
    assert!(text.contains("is encrypted; decrypt it with `openssl pkey`"), "{text}");
}

#[test]
fn each_file_that_holds_something_else_is_named_at_once() {
    let ca = Authority::new();
    let own = ca.sign("gateway", "DNS:gateway");
    let binary = own.certificate.with_extension("der");
    fs::write(&binary, [0x30, 0x82, 0xff]).unwrap();
    let found = errors(&with(&[
        ("ca", &binary),
        ("certificate", &own.private_key),
        ("private_key", &own.certificate),
    ]));
    let wrong = ["is not PEM text; ", "holds no certificate; ", "holds no private key; "];
    assert_eq!(found.len(), wrong.len(), "{found:?}");
    for ((_, text), wrong) in found.iter().zip(wrong) {
        assert!(text.contains(wrong), "{text}");
    }
}

#[test]
fn a_damaged_certificate_is_named_and_no_key_is_ever_quoted() {
    let ca = Authority::new();
    let own = ca.sign("gateway", "DNS:gateway");
    let read = |path| fs::read_to_string(path).unwrap();
    let damage = |text: String| text.replacen("MII", "????", 1).replacen("MIG", "????", 1);
    fs::write(&own.certificate, damage(read(&own.certificate))).unwrap();
    fs::write(&own.private_key, damage(read(&own.private_key))).unwrap();
    let key = read(&own.private_key);
    let found = errors(&with(&[
        ("ca", &ca.certificate()),
        ("certificate", &own.certificate),
        ("private_key", &own.private_key),
    ]));
    let fields: Vec<_> = found.iter().map(|(field, _)| field.as_str()).collect();
    assert_eq!(fields, ["ledger.zookeeper.tls.certificate", "ledger.zookeeper.tls.private_key"]);
    for (_, text) in &found {
        assert!(!text.contains(key.lines().nth(1).unwrap()), "{text}");
    }
}

#[test]
fn a_certificate_of_the_listener_that_ends_soon_or_lacks_a_host_is_warned_about() {
    let ca = Authority::new();
    for (days, ends, host, is_covered) in
        [(5, "expires at", "api.test", true), (-1, "expired at", "www.test", false)]
    {
        let own = ca.sign_for(days, "gateway", "DNS:api.test");
        let (certificate, key) = (own.certificate.display(), own.private_key.display());
        let text = support::MINIMAL.replace(
            "listen: {",
            &format!("listen: {{ tls: {{ certificate: '{certificate}', private_key: '{key}' }},"),
        );
        let text = text.replace("match: {", &format!("match: {{ host: {host},"));
        let loaded = Setup::parse("x.yaml", text.as_bytes(), &BTreeMap::new()).unwrap();
        let warnings: Vec<_> = loaded.warnings.iter().map(ToString::to_string).collect();
        let has = |text: &str| warnings.iter().any(|warning| warning.contains(text));
        assert!(
            has(&format!("listen.tls.certificate: a certificate in this file {ends}")),
            "{warnings:?}"
        );
        assert_eq!(has("match.host: the certificate in `listen.tls` is not"), !is_covered);
    }
}

#[test]
fn postgresql_takes_the_cas_of_the_system_and_any_password_on_one_line() {
    let ledger = "{ kind: zookeeper, zookeeper: { servers: ['zk1:2181'] }, records: { postgres: \
                  { hosts: ['pg:5432'], tls: {}, password: \"PASSWORD\" } } }";
    let with = |password| support::MINIMAL.replace(PLAIN, &ledger.replace("PASSWORD", password));
    let shown = format!("{:?}", support::read(&with("bär hunter2")));
    assert!(shown.contains("ledger.records.postgres.tls") && !shown.contains("hunter2"), "{shown}");

    let broken = with("bär hunter2\\n");
    let errors = Setup::parse("x.yaml", broken.as_bytes(), &BTreeMap::new()).unwrap_err();
    let shown = config::render_errors(&errors);
    assert!(shown.contains("contains a line break") && !shown.contains("hunter2"), "{shown}");
}
