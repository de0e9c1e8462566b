//! The forms in which real files describe an operation.

use oncegate_core::text::encodings;

use oncegate_core::domain::BodyMode;

use super::*;

const KEYED: &str = "{ parameters: [{ name: Idempotency-Key, in: header, required: true }] }";
const BY_HEADER: &str = "post-header.idempotency-key";

#[test]
fn the_encoding_of_a_file_makes_no_difference() {
    let add = |bytes: &[u8]| {
        let mut api = Api::default();
        api.add("api", bytes, Options::default()).map(|()| written(&api))
    };
    for text in [SHOP, BANK] {
        for bytes in encodings(text) {
            assert_eq!(add(&bytes), Ok(written(&read(text))));
        }
    }
    assert_eq!(add(&[b"# caf\xe9\n", SHOP.as_bytes()].concat()), Ok(written(&read(SHOP))));
    let error = add(b"openapi: 3.0.0\npaths: { /caf\xe9: { post: {} } }").unwrap_err();
    assert!(error.contains("is not UTF-8"), "{error}");
}

#[test]
fn a_control_character_is_an_error_only_in_a_path_or_a_name() {
    let file = |text: &str, path: &str, name: &str| {
        let operation = KEYED.replace("Idempotency-Key", name);
        format!(
            "openapi: 3.0.0\ninfo:\n  title: {text}\npaths: {{ {path}: {{ post: {operation} }} }}"
        )
    };
    for text in ["a\u{80}b", "\"a\u{1b}[0m\"", "'\u{7f}'", "|\n    a\u{c}\u{ffff}", "a # \u{8}"] {
        assert_eq!(route(&read(&file(text, "/pay", "Idempotency-Key")), "POST /pay"), BY_HEADER);
    }
    for (path, name) in [("/p\u{1b}ay", "Idempotency-Key"), ("/pay", "Idempotency-\u{1b}Key")] {
        let error = read_with(&file("a", path, name), Options::default()).unwrap_err();
        assert!(error.contains("U+001B") && !error.contains('\u{1b}'), "{error}");
    }
}

#[test]
fn examples_and_texts_can_be_untidy() {
    let paths = format!("paths: {{ /pay: {{ post: {KEYED} }} }}");
    for untidy in [
        r#"info: { title: "\ud83d\ude00 \ud83d \\ud83d" }"#,
        "info: { example: { id: {{id}}, {{name}}: 1 } }",
        "info: { examples: [{ a: { b: 1, b: 2 } }] }",
    ] {
        assert_eq!(
            route(&read(&format!("openapi: 3.2.0\n{untidy}\n{paths}")), "POST /pay"),
            BY_HEADER
        );
    }
    let json = |members: &str| BANK.replacen('{', &format!("{{ {members},"), 1);
    read(&json(r#""x-example": { "a": "\ud83d", "a": 2 }"#));
    read(&json(r#""x-limits": [-1.79769313486232E+308, "\\", 1e999, "\" 1e999", 0.5]"#));
    for (text, said) in [
        (json(r#""properties": { "example": { "a": 1, "a": 2 } }"#), "has `a` twice"),
        (format!("openapi: 3.0.0\nservers: [{{ url: {{{{host}}}} }}]\n{paths}"), "--base-path"),
        (format!("a: [{}]", "1,".repeat(2_000_000)), "convert it to JSON"),
    ] {
        let error = read_with(&text, Options::default()).unwrap_err();
        assert!(error.contains(said), "{error}");
    }
}

#[test]
fn a_key_is_found_wherever_the_file_declares_it() {
    let schema =
        "{ $anchor: Key, properties: { idempotency_key: {} }, required: [idempotency_key] }";
    let json = "{ requestBody: { content: { application/json: { schema: { $ref: '#Key' } } } } }";
    let form = format!("{{ application/x-www-form-urlencoded: {{ schema: {schema} }} }}");
    let query = format!("{{ parameters: [{{ name: q, in: querystring, content: {form} }}] }}");
    let any = format!("paths: {{ /pay: {{ x-amazon-apigateway-any-method: {KEYED} }} }}");
    let post = |path: &str, operation: &str| format!("{{ '{path}': {{ post: {operation} }} }}");
    for (text, request, name) in [
        (format!("x-ms-paths: {}", post("/pay?op=now", KEYED)), "POST /pay", BY_HEADER),
        (any.clone(), "POST /pay", BY_HEADER),
        (any, "DELETE /pay", "delete-header.idempotency-key"),
        (
            format!("paths: {{ /pay: {{ additionalOperations: {{ LINK: {KEYED} }} }} }}"),
            "LINK /pay",
            "link-header.idempotency-key",
        ),
        (format!("paths: {}", post("/v{version}/pay", KEYED)), "POST /v2/pay", BY_HEADER),
        (format!("paths: {}", post("/pay({id})/do", KEYED)), "POST /pay(7)/do", BY_HEADER),
        (format!("paths: {}", post("/pay/{a}-{b}", KEYED)), "POST /pay/1-2", BY_HEADER),
        (
            format!("s: [{schema}]\npaths: {}", post("/a", json)),
            "POST /a",
            "post-body.idempotency_key",
        ),
        (format!("paths: {}", post("/a", &query)), "POST /a", "post-query.idempotency_key"),
    ] {
        assert_eq!(route(&read(&format!("openapi: 3.2.0\n{text}")), request), name, "{text}");
    }
}

#[test]
fn operations_that_no_template_tells_apart_are_judged_one_by_one() {
    let api = |other: &str| {
        read(&format!(
            "openapi: 3.0.0\npaths: {{ '/a({{x}})': {{ post: {other} }}, '/b({{y}})': {{ post: {KEYED} }} }}"
        ))
    };
    assert_eq!(route(&api(KEYED), "POST /b(1)"), BY_HEADER);
    assert_eq!(route(&api("{}"), "POST /b(1)"), "post-optional-header.idempotency-key");
    let elsewhere = api(&KEYED.replace("Idempotency", "X-Idempotency"));
    let report = elsewhere.audit(&load(&written(&elsewhere)).config);
    assert!(!report.passes && report.text.contains("unprotected: POST /b({y})"), "{}", report.text);
}

#[test]
fn a_route_compares_parts_if_its_operations_take_them_and_its_key_is_outside_the_body() {
    let api = read(
        "swagger: '2.0'
consumes: [application/json, multipart/form-data]
x-key: &key { name: Idempotency-Key, in: header, required: true }
paths:
  /empty: { post: { parameters: [*key] } }
  /fields: { post: { parameters: [*key, { name: a, in: formData }] } }
  /file: { post: { consumes: [], parameters: [*key, { name: a, in: formData, type: file }] } }
  /form: { post: { consumes: [], parameters: [*key, { name: a, in: formData }] } }
  /body: { post: { parameters: [*key, { name: a, in: body }] } }
  /query: { post: { parameters: [{ name: idempotency_key, in: query }, { name: a, in: formData }] } }
  /member: { post: { parameters: [{ name: a, in: body, schema: { properties: { idempotency_key: {} } } }] } }
  /a/{id}: { post: { parameters: [*key] } }
  /a/upload: { post: { parameters: [*key], requestBody: { content: { Multipart/Related: {} } } } }
  /twice: { post: { parameters: [*key] } }
  /twice#upload: { post: { parameters: [*key, { name: a, in: formData }] } }",
    );
    let config = load(&written(&api)).config;
    for (paths, mode) in [
        ("/fields /file /body /query /a/upload /twice", BodyMode::Multipart),
        ("/empty /form /member /a/1", BodyMode::Json),
    ] {
        for path in paths.split(' ') {
            let route = &config.routes[config.finder().find(&Method::POST, "", path).unwrap()];
            assert_eq!(route.idempotency.as_ref().unwrap().recipe.mode, mode, "{path}");
        }
    }
    assert_eq!(route(&api, "POST /fields"), "post-multipart-header.idempotency-key");
    assert!(!api.audit(&config).text.contains("boundary"));
}
