//! Settings that can let a key run twice get a warning, and similar safe ones don't.

use crate::check_text;

fn warns(name: &str, path: &str, rules: &str) -> bool {
    let text = format!(
        "listen: {{ address: '127.0.0.1:8080' }}
admin: {{ address: '127.0.0.1:9090', token: only-for-this-test }}
ledger: {{ kind: embedded, embedded: {{ path: {path} }} }}
upstreams: {{ api: {{ endpoints: ['http://127.0.0.1:9000'] }} }}
routes: [{{ name: pay, match: {{ path_prefix: / }}, upstream: api, idempotency: {{ {rules} }} }}]"
    );
    let messages = check_text(&text).messages;
    assert!(messages.contains("[ledger-embedded]"), "{messages}");
    messages.contains(&format!("[{name}]"))
}

#[test]
fn a_redirect_that_releases_its_key_gets_a_warning() {
    for (entry, is_risky) in
        [("3xx: release", true), ("'303': release", true), ("3xx: store", false)]
    {
        let rules = format!("scope: [X-Api-Key], responses: {{ {entry} }}");
        assert_eq!(warns("responses-release", "/data/keys", &rules), is_risky, "{entry}");
    }
}

#[test]
fn a_ledger_file_in_a_temporary_folder_gets_a_warning() {
    let is_risky = |path| warns("ledger-temporary", path, "scope: [X-Api-Key]");
    assert_eq!(["/dev/shm/a", "/run/a/b", "/var/run/a", "/tmp/a"].map(is_risky), [true; 4]);
    assert_eq!(["/runtime/a", "/data/run/a"].map(is_risky), [false; 2]);
}
