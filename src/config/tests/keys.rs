//! The warnings about places where a key can get lost, or reaches the log.

use std::collections::BTreeMap;

use crate::config::setup::Setup;

fn warns(name: &str, keys: &str, rules: &str) -> bool {
    let text = format!(
        "listen: {{ address: '127.0.0.1:8080' }}
admin: {{ address: '127.0.0.1:9090' }}
log: {{ keys: {keys} }}
ledger: {{ kind: embedded, embedded: {{ path: /data/keys }} }}
upstreams: {{ api: {{ endpoints: ['http://127.0.0.1:9000'] }} }}
routes: [{{ name: pay, match: {{ path_prefix: / }}, upstream: api, idempotency: {{ {rules} }} }}]"
    );
    let setup = Setup::parse("keys.yaml", text.as_bytes(), &BTreeMap::new()).unwrap();
    setup.warnings.iter().any(|it| it.text().ends_with(&format!("[{name}]")))
}

#[test]
fn an_optional_key_that_a_redirect_can_drop_gets_a_warning() {
    for (from, required, is_risky) in [
        ("'query:id'", false, true),
        ("['query:id', 'query:event']", false, true),
        ("'query:id'", true, false),
        ("['query:id', /event]", false, false),
        ("'form:id'", false, false),
    ] {
        let rules = format!("scope: [X-Api-Key], key: {{ from: {from} }}, required: {required}");
        assert_eq!(warns("key-redirect", "plain", &rules), is_risky, "{rules}");
    }
}

#[test]
fn a_key_that_the_log_cannot_hide_gets_a_warning() {
    for (header, keys, is_risky) in [
        ("X-Request-Id", "hashed", true),
        ("X-Request-Id", "plain", false),
        ("PayPal-Request-Id", "hashed", false),
    ] {
        let rules = format!("scope: [X-Api-Key], header: {header}");
        assert_eq!(warns("key-logged", keys, &rules), is_risky, "{keys} {rules}");
    }
}
