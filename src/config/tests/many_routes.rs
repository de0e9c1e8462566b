//! The limits on routes.

use super::support::{MINIMAL, environment};
use crate::config::{self, Setup};

fn errors(text: &str) -> String {
    let errors = Setup::parse("x.yaml", text.as_bytes(), &environment(&[])).err();
    config::render_errors(&errors.unwrap_or_default())
}

fn with_more_routes(count: usize, path: &str) -> String {
    let routes = (0..count).map(|number| {
        format!(
            "  - {{ name: r{number}, match: {{ path_prefix: /{number}{path} }}, upstream: payments, \
             idempotency: {{ scope: none }} }}\n"
        )
    });
    [MINIMAL.to_owned()].into_iter().chain(routes).collect()
}

fn in_zookeeper(text: &str) -> String {
    let ledger = "zookeeper, zookeeper: { servers: ['zk:2181'] }";
    text.replace("embedded, embedded: { path: ledger.redb }", ledger)
}

#[test]
fn a_text_that_is_too_large_for_a_file_is_refused_before_init_writes_it() {
    let errors = errors(&"#".repeat((16 << 20) + 1));
    assert!(errors.contains("has 16777217 bytes, and the limit is 16 MiB"), "{errors}");
}

#[test]
#[ignore = "is slow: run tests/run.sh"]
fn too_many_protected_routes_are_refused() {
    let errors = errors(&with_more_routes(5000, ""));
    assert!(errors.contains("has 5001 protected routes, and the limit is 5000"), "{errors}");
}

#[test]
#[ignore = "is slow: run tests/run.sh"]
fn routes_that_do_not_fit_into_zookeeper_are_refused_only_there() {
    let text = with_more_routes(100, &"x".repeat(10_300));
    assert_eq!(errors(&text), "");
    let errors = errors(&in_zookeeper(&text));
    assert!(errors.contains("bytes in ZooKeeper, and the limit is 1048000"), "{errors}");
}
