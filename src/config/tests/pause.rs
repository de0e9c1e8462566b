//! Checks which routes pause their calls when a lease lapses.

use std::collections::BTreeMap;

use crate::config::{Setup, render_errors};

const ZOOKEEPER: &str = "kind: zookeeper, zookeeper: { servers: zk:2181 }";

/// The ledger, the route's `idempotency`, and why it can't pause.
const ABORTING: [(&str, &str, &str); 6] = [
    (ZOOKEEPER, "scope: X-Api-Key, unknown_outcome: retry", "`unknown_outcome: retry`"),
    (ZOOKEEPER, "scope: X-Api-Key, receipts: true", "`receipts`"),
    (ZOOKEEPER, "verifier: stripe", "webhook"),
    (ZOOKEEPER, "verifier: stripe, unknown_outcome: reject", "webhook"),
    ("kind: redis, redis: { hosts: a:1 }", "scope: X-Api-Key", "needs ZooKeeper"),
    ("kind: embedded, embedded: { durability: memory }", "scope: X-Api-Key", "with sessions"),
];

fn file(ledger: &str, rules: &str) -> String {
    let webhook =
        "verifiers: { stripe: { webhook: { sender: stripe, secrets: [whsec_c2VjcmV0] } } }";
    let verifiers = if rules.contains("verifier") { webhook } else { "" };
    format!(
        "listen: {{ address: ':8080' }}\n\
         admin: {{ address: 'localhost:9090' }}\n\
         ledger: {{ {ledger} }}\n\
         {verifiers}\n\
         upstreams: {{ api: {{ endpoints: 'http://api' }} }}\n\
         routes:\n\
         - name: all\n  match: {{ path_prefix: / }}\n  upstream: api\n  \
           idempotency: {{ namespace: all, {rules} }}\n"
    )
}

/// The effective `on_session_loss`, or the errors.
fn effective(ledger: &str, rules: &str) -> Result<String, String> {
    let setup = Setup::parse("x.yaml", file(ledger, rules).as_bytes(), &BTreeMap::new());
    let shown = setup.map_err(|errors| render_errors(&errors))?.effective();
    Ok(shown["routes"][0]["idempotency"]["on_session_loss"].as_str().unwrap().to_owned())
}

#[test]
fn with_zookeeper_a_route_pauses_unless_it_names_another_value() {
    assert_eq!(effective(ZOOKEEPER, "scope: X-Api-Key").unwrap(), "pause");
    for value in ["pause", "abort", "settle"] {
        let rules = format!("scope: X-Api-Key, on_session_loss: {value}");
        assert_eq!(effective(ZOOKEEPER, &rules).unwrap(), value);
    }
}

#[test]
fn a_route_that_cannot_pause_aborts_by_default_and_refuses_pause() {
    for (ledger, rules, reason) in ABORTING {
        assert_eq!(effective(ledger, rules).unwrap(), "abort", "{ledger}, {rules}");
        let errors = effective(ledger, &format!("{rules}, on_session_loss: pause")).unwrap_err();
        assert!(errors.contains(reason), "{errors}");
    }
}
