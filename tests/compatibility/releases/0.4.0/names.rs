//! The metric names that are new in the release, and the names of all its warnings. It has no new error
//! code.

use std::{fs, process::Command};

const WARNINGS: &str = "
    admin-without-tls, base-path-twice, body-not-compared, certificate-expires,
    certificate-host, certificate-crl, drain-timeout, fingerprints-guessable, form-method,
    ignore-unused, invisible-character, jwks-unusable, keyless-bytes, keyless-graphql,
    keyless-none, keyless-scope, key-logged, key-redirect, ledger-auth, ledger-embedded,
    ledger-memory, ledger-relative, ledger-temporary, ledger-trust, ledger-unchecked,
    ledger-without-tls, long-request, long-wait, method-literal, mode-bypass, mode-retire,
    namespace-missing, namespace-shared, order-records, order-scope, path-pattern, pgsslmode,
    plain-reference, probe-releases, proxy-headers, receipts-guessable, records-without-tls,
    reference-sensitive, responses-release, retention-short, route-unreachable, runs-again,
    scope-anonymous, scope-authorization, scope-forgeable, scope-none, secret-short,
    session-timeout, tracing-port, tracing-without-tls, trusted-proxies, unprotected-unused,
    upstream-idle, upstream-unused, verifier-unused, verifier-without-tls, zookeeper-auth,
    zookeeper-servers";

/// The library has no public item for them. So this test reads the reference page, which a test of the
/// library compares with the code.
#[test]
fn metrics_keep_their_names() {
    let page = include_str!("../../../../docs/reference/metrics.md");
    for name in [
        "oncegate_compared_as_bytes_total",
        "oncegate_connections_waited_total",
        "oncegate_keys_only_in_path_total",
    ] {
        assert!(page.contains(&format!("\n| `{name}` |")), "{name}");
    }
}

#[test]
fn a_file_can_still_allow_each_warning() {
    let folder = tempfile::tempdir().unwrap();
    let (file, rest) = (folder.path().join("oncegate.yaml"), include_str!("config/demo.yaml"));
    let rest: Vec<_> = rest.lines().filter(|line| !line.starts_with("allow:")).collect();
    // The made-up name shows that `check` would report a lost one.
    fs::write(&file, format!("allow: [made-up, {WARNINGS}]\n{}\n", rest.join("\n"))).unwrap();
    let (is_valid, printed) =
        crate::run(Command::new(crate::BINARY).args(["check", "--config"]).arg(file));
    let strange: Vec<_> = printed.lines().filter(|it| it.contains("is not the name")).collect();
    assert!(is_valid && matches!(strange[..], [it] if it.contains("`made-up`")), "{printed}");
}
