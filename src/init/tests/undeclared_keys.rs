//! No retry is sent to an operation that has its key only from `--all-writes`.

use std::fs;

use super::{
    answers::{assert_has, typed},
    init,
};

const CHARGES: &str = "/charges: { post: { parameters: [{ name: Idempotency-Key, in: header }] } }";
const REFUNDS: &str = "/refunds: { post: {} }";
const LOGIN: &str = "/login: { post: { security: [] } }";
const REFUSAL: &str = "the OpenAPI file declares no key for POST /refunds, so";
const RETRY: &str = "unknown_outcome: { retry:";

/// Writes an OpenAPI file with these paths, and returns the flags that name it.
fn described(folder: &tempfile::TempDir, paths: &[&str]) -> String {
    let file = folder.path().join("api.yaml");
    fs::write(&file, format!("openapi: 3.0.0\npaths: {{ {} }}", paths.join(", "))).unwrap();
    format!("--openapi {} --caller X-Id", file.display())
}

#[test]
fn the_flag_is_refused_only_if_a_protected_operation_declares_no_key() {
    let folder = tempfile::tempdir().unwrap();
    let flags = described(&folder, &[CHARGES, REFUNDS, LOGIN]) + " --api-keeps-keys 24h";
    for all_writes in ["--all-writes", "--all-writes=optional"] {
        assert_has(&init(&format!("{flags} {all_writes}"), &[]), &["--api-keeps-keys: ", REFUSAL]);
    }
    assert_has(&init(&flags, &[]), &[RETRY]);

    let flags = described(&folder, &[CHARGES, LOGIN]);
    assert_has(&init(&format!("{flags} --api-keeps-keys 24h --all-writes"), &[]), &[RETRY]);
}

#[test]
fn no_answer_of_the_dialogue_gets_around_the_refusal() {
    let folder = tempfile::tempdir().unwrap();
    let flags = described(&folder, &[REFUNDS]);
    assert_has(&init(&format!("{flags} --api-keeps-keys 24h"), &["y"]), &[REFUSAL]);

    let text = typed(&flags, &["y", "keys", "24h", "none"]);
    assert_has(&text, &[REFUSAL, "idempotency:"]);
    assert!(!text.contains(RETRY), "{text}");
}
