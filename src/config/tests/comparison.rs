//! Checks the warnings about how bodies are compared.

use std::collections::BTreeMap;

use crate::config::{Setup, render_errors, render_warnings};

fn warnings(rules: &str) -> String {
    let text = format!(
        "listen: {{ address: ':8080' }}\n\
         admin: {{ address: 'localhost:9090', token: only-for-this-test }}\n\
         ledger: {{ kind: embedded, embedded: {{ durability: memory }} }}\n\
         verifiers:\n  \
           anybody: {{ webhook: {{ sender: unverified }} }}\n  \
           stripe: {{ webhook: {{ sender: stripe, secrets: [whsec_c2VjcmV0] }} }}\n\
         upstreams: {{ api: {{ endpoints: 'http://api' }} }}\n\
         routes: [{{ name: all, match: {{ path_prefix: / }}, upstream: api, idempotency: {{ {rules} }} }}]"
    );
    let setup = Setup::parse("x.yaml", text.as_bytes(), &BTreeMap::new());
    let setup = setup.map_err(|errors| render_errors(&errors)).unwrap();
    let dangers: Vec<_> = setup.dangers.into_iter().map(|danger| danger.error).collect();
    render_warnings(&setup.warnings) + &render_errors(&dangers)
}

#[test]
fn keyless_names_fingerprint_body_until_the_file_chooses_a_comparison() {
    for (fingerprint, warns) in [
        ("", true),
        ("fingerprint: { ignore: 'query:at' }", true),
        ("fingerprint: { body: raw }", false),
        ("fingerprint: { body: json }", false),
    ] {
        let text =
            warnings(&format!("scope: 'cookie:sid', keyless: {{ window: 9s }}, {fingerprint}"));
        assert_eq!(text.contains("`fingerprint.body`"), warns, "{fingerprint}: {text}");
        assert_eq!(text.contains("[keyless-bytes]"), warns);
    }
    assert!(!warnings("scope: 'cookie:sid'").contains("[keyless-bytes]"));
}

#[test]
fn an_ignored_part_of_an_unverified_body_is_warned_of() {
    for (verifier, fingerprint, warns) in [
        ("anybody", "body: json, ignore: /attempt", true),
        ("anybody", "body: form, ignore: ['query:at', 'form:attempt']", true),
        ("anybody", "ignore: 'query:at'", false),
        ("stripe", "body: json, ignore: /attempt", false),
    ] {
        let rules = format!("key: {{ from: 'query:id' }}, fingerprint: {{ {fingerprint} }}");
        let text = warnings(&format!("verifier: {verifier}, {rules}"));
        assert_eq!(text.contains("[ignore-unused]"), warns, "{verifier}, {fingerprint}: {text}");
    }
}
