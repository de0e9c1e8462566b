//! No retry is sent to an operation that doesn't declare the key that its route reads.

use std::fs;

use super::{
    answers::{assert_has, typed},
    init,
    recipes::{load, talk},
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
    format!("--openapi {} --caller X-Apikey", file.display())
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

/// A path whose POST has its key in this header.
fn keyed(path: &str, header: &str) -> String {
    format!("'{path}': {{ post: {{ parameters: [{{ name: {header}, in: header }}] }} }}")
}

fn keyless(path: &str) -> String {
    format!("'{path}': {{ post: {{}} }}")
}

#[test]
fn the_flag_is_refused_if_an_operation_reaches_the_route_of_another_key() {
    let folder = tempfile::tempdir().unwrap();
    for (protected, other, named) in [
        ("/charges({id})", keyless("/refunds({id})"), "POST /refunds({id})"),
        ("/charges({id})", keyed("/refunds({id})", "X-Idempotency-Key"), "POST /refunds({id})"),
        ("/{id}", keyless("/refunds({id})"), "POST /refunds({id})"),
        ("/v{version}/charges", keyless("/{shop}/{action}"), "POST /{shop}/{action}"),
        ("/{id}/pay", keyless("/refunds({id})/{step}"), "POST /refunds({id})/{step}"),
        ("/charges({id})", keyless("/{rest+}"), "POST /{rest+}"),
        ("/api#charge", keyless("/api#refund"), "POST /api"),
        ("/api?do=charge", keyed("/api?do=refund", "X-Idempotency-Key"), "POST /api"),
        ("/pay/{id}", "/pay/back: { $ref: other.yaml }".to_owned(), "POST /pay/back"),
    ] {
        let flags = described(&folder, &[&keyed(protected, "Idempotency-Key"), &other]);
        let refusal = init(&format!("{flags} --api-keeps-keys 24h"), &[]);
        assert_has(&refusal, &["--api-keeps-keys: a route for another operation's key", named]);
        assert_has(&init(&flags, &[]), &["idempotency:"]);
    }
}

#[test]
fn the_flag_is_accepted_if_the_routes_keep_the_operations_apart() {
    let folder = tempfile::tempdir().unwrap();
    for (protected, other) in [
        ("/charges({id})", keyed("/refunds({id})", "Idempotency-Key")),
        ("/charges({id})", keyless("/refunds")),
        ("/charges", keyless("/refunds({id})")),
        ("/pay/{id}", keyless("/pay/search")),
        ("/pay/now", keyless("/pay/{id}")),
        ("/pay/{id}", keyless("/v{version}/search")),
        ("/v{version}/charges", keyless("/orders/{id}")),
        ("/pay/{id}", "/loans: { $ref: other.yaml }".to_owned()),
    ] {
        let flags = described(&folder, &[&keyed(protected, "Idempotency-Key"), &other]);
        assert_has(&init(&format!("{flags} --api-keeps-keys 24h"), &[]), &[RETRY]);
    }
}

#[test]
fn a_multipart_route_sends_no_retry_and_so_draws_no_note_from_check() {
    const UPLOAD: &str = "/upload: { post: { parameters: [{ name: Idempotency-Key, in: header }], \
                          requestBody: { content: { multipart/form-data: {} } } } }";
    let folder = tempfile::tempdir().unwrap();
    let flags = described(&folder, &[CHARGES, UPLOAD]);
    let flags = format!("{flags} --upstream http://api.test --api-keeps-keys 24h --resend-500");
    let file = folder.path().join("new.yaml");

    let printed = talk(&file, &flags, &[]).1.unwrap();

    assert_has(&printed, &["note: the multipart routes send no retry"]);
    assert_eq!(load(&file).suggestions, [""; 0]);
    let text = fs::read_to_string(file).unwrap();
    for setting in [RETRY, "\"500\": unknown", "body: multipart"] {
        assert_eq!(text.matches(setting).count(), 1, "{setting}: {text}");
    }
}
