//! Which routes an OpenAPI file gives, and what `check` says about other routes.

mod advice;
mod choices;
mod forms;
mod searches;

use std::{collections::BTreeMap, path::Path};

use http::Method;
use proptest::{prelude::*, test_runner::RngSeed};
use serde_json::{Map, Value, json};

use crate::{
    config::{Setup, render_errors},
    init::recipe::{FirstConfig, FirstSite, routes},
    openapi::{Api, Options},
};

const SHOP: &str = include_str!("../../../../tests/openapi/shop.yaml");
const BANK: &str = include_str!("../../../../tests/openapi/bank.json");

fn read_with(text: &str, options: Options<'_>) -> Result<Api, String> {
    let mut api = Api::default();
    api.add("api", text.as_bytes(), options).map(|()| api)
}

fn read(text: &str) -> Api {
    read_with(text, Options::default()).unwrap()
}

fn written(api: &Api) -> String {
    let (upstream, caller) = ("https://eu.shop.example".into(), "X-Api-Key".into());
    let answers = FirstConfig { upstream, path: String::new(), caller };
    routes::configuration(api, &answers, None, FirstSite::embedded(Path::new("/srv"))).unwrap()
}

fn load(text: &str) -> Setup {
    let loaded = Setup::parse("x.yaml", text.as_bytes(), &BTreeMap::new());
    loaded.unwrap_or_else(|errors| panic!("{}\n{text}", render_errors(&errors)))
}

/// The name of the generated route that takes a request. It spells out the route's settings.
fn route(api: &Api, request: &str) -> String {
    let Setup { config, warnings, .. } = load(&written(api));
    // An API can declare an optional key in the query.
    assert!(warnings.iter().all(|it| it.text().ends_with("[key-redirect]")), "{warnings:?}");
    assert!(api.audit(&config).passes, "{}", api.audit(&config).text);
    let (method, path) = request.split_once(' ').unwrap();
    let index = config.finder().find(&method.parse::<Method>().unwrap(), "", path).unwrap();
    config.routes[index].name.clone()
}

fn post(schema: &Value) -> Value {
    json!({ "post": { "requestBody": { "content": { "application/json": { "schema": schema } } } } })
}

fn file(paths: &Value, schemas: &Value) -> String {
    json!({ "openapi": "3.0.3", "paths": paths, "s": schemas }).to_string()
}

fn reference(index: usize) -> Value {
    json!({ "$ref": format!("#/s/{index}") })
}

/// The names end with the namespace. If one changes, users who generate their file again lose keys.
#[test]
fn each_operation_gets_the_settings_that_it_declares() {
    let options = Options { keys: &["RequestId".to_owned()], base_path: None };
    let mut api = read(SHOP);
    api.add("bank", BANK.as_bytes(), options).unwrap();
    for (request, name) in [
        ("POST /v2/payments", "post-max45-body.idempotency_key"),
        ("POST /v2/payments/cancel", "post-max45-by.body.idempotency_key"),
        ("POST /v2/payments/1/complete", "everything-else"),
        ("POST /v2/orders/1", "post-max64-header.x-idempotency-key"),
        ("PUT /v2/orders/1", "put-optional-header.x-idempotency-key"),
        ("POST /v2/orders/search", "post-first1-no-key"),
        ("POST /bank/transfers", "post-optional-body.order.idempotencyKey"),
        ("POST /bank/debits", "post-max40-form.idempotency_key"),
        ("POST /bank/jobs/1:cancel", "post-optional-query.requestid"),
    ] {
        assert_eq!(route(&api, request), name, "{request}");
    }
    let skipped = api.skipped();
    assert_eq!(skipped.lines().count(), 3, "{skipped}");
    for text in
        ["loans: `common.json", "bulk: only its items", "receipts: its key is in `multipart"]
    {
        assert!(skipped.contains(text), "{skipped}");
    }
    assert_eq!(api.callers().headers().unwrap(), "X-Api-Key");
    assert!(written(&api).contains("host_header: endpoint"));
}

#[test]
fn an_untidy_file_gives_the_same_routes_or_says_what_is_missing() {
    let untidy = SHOP.replace("in: header\n", "in: Header\n").replace('\n', "\r\n");
    assert_eq!(written(&read(&format!("\u{feff}{untidy}"))), written(&read(SHOP)));
    assert!(read(&SHOP.replace("name: X-Idempotency-Key", "")).skipped().contains("no `name`"));
}

#[test]
fn each_base_path_is_protected() {
    for (servers, base_path, bases) in [
        ("[]", None, &[""][..]),
        ("[{url: ./v1/}, {url: '//a.example/b'}, {url: a.example/c}]", None, &["/b", "/c", "/v1"]),
        ("[{url: '/{v}', variables: {v: {default: a, enum: [a, b]}}}]", None, &["/a", "/b"]),
        ("[{url: '{{baseUrl}}'}]", Some("/{tenant}"), &["/{tenant}"]),
    ] {
        for text in [
            format!("openapi: 3.0.0\nservers: {servers}\npaths: {{/pay: {{post: {{}}}}}}"),
            format!("openapi: 3.0.0\npaths: {{/pay: {{post: {{servers: {servers}}}}}}}"),
        ] {
            let api = read_with(&text, Options { keys: &[], base_path }).unwrap();
            let found: Vec<_> = api.operations.values().map(ToString::to_string).collect();
            assert_eq!(found, bases.iter().map(|it| format!("POST {it}/pay")).collect::<Vec<_>>());
        }
    }
    assert!(read(SHOP).upstream_mistake("http://api/v2").is_some());
}

#[test]
fn a_key_is_required_only_if_each_valid_body_has_it() {
    let with =
        |key| json!({ "properties": { "idempotency_key": key }, "required": ["idempotency_key"] });
    let (required, optional) = ("post-body.idempotency_key", "post-optional-body.idempotency_key");
    let keyed = with(json!({}));
    for (schema, name) in [
        (json!({ "oneOf": [keyed, keyed] }), required),
        (json!({ "oneOf": [keyed, {}] }), optional),
        (json!({ "allOf": [reference(0), keyed] }), required),
        (with(json!({ "type": ["string", "null"] })), optional),
        (with(json!({ "readOnly": true })), "everything-else"),
        (json!({ "properties": { "a": keyed, "b": keyed } }), "everything-else"),
    ] {
        let api = read(&file(&json!({ "/pay": post(&reference(0)) }), &json!([schema])));
        assert_eq!(route(&api, "POST /pay"), name, "{schema}");
    }
}

#[test]
fn check_names_each_way_in_which_routes_miss_the_api() {
    let api = read(SHOP);
    for (from, to, text) in [
        ("path: /v2/payments }", "path: /v2/pay }", "unprotected: POST /v2/payments: "),
        ("path: /v2/orders/search", "path: /v2/find", "refused: POST /v2/orders/search: "),
        ("header: x-idempotency-key", "header: Other", "doesn't read it there"),
        ("from: /idempotency_key", "from: /other", "doesn't read it there"),
        ("shop.example", "shop.example/v2", "adds its base path"),
        ("store_key: true", "mode: watch", "only watches"),
        ("namespace: by.", "namespace: ", "refused: POST /v2/payments/cancel: "),
    ] {
        let report = api.audit(&load(&written(&api).replace(from, to)).config);
        assert!(!report.passes && report.text.contains(text), "{to}: {}", report.text);
    }
    let for_one_host = written(&api).replace("match: { ", "match: { host: pay.example, ");
    assert!(api.audit(&load(&for_one_host).config).passes);

    for (from, to, text) in [
        ("/receipts", "/payments.json", "looks like a protected path"),
        ("{order id}", "{rest+}", "add a route yourself"),
    ] {
        let api = read(&SHOP.replace(from, to));
        let report = api.audit(&load(&written(&api)).config);
        assert!(!report.passes && report.text.contains(text), "{}", report.text);
    }
}

#[test]
fn text_from_the_file_stays_text() {
    for text in ["${HOME}", "$${HOME}", "a\" }\n  - name: b", "a, b: [c] #", "é"] {
        let schema = json!({ "properties": { text: { "properties": { "idempotency_key": {} } } } });
        let paths = json!({ "/pay": post(&schema), format!("/a/{text}"): post(&schema) });
        let api = read(&file(&paths, &Value::Null));
        let config = load(&written(&api)).config;
        assert_eq!(config.routes.len(), 2);
        let sources = config.routes[0].idempotency.as_ref().unwrap().key_from.as_ref().unwrap();
        assert_eq!(sources.names(), [format!("/{text}/idempotency_key")]);
    }
}

#[test]
fn references_that_double_at_each_level_are_followed_once() {
    let twice = |next| json!({ "allOf": [reference(next), reference(next)] });
    let last = json!({ "properties": { "idempotency_key": {}, "again": reference(0) } });
    let schemas = (1..2000).map(twice).chain([last]).collect();
    let api = read(&file(&json!({ "/pay": post(&reference(0)) }), &schemas));
    assert_eq!(route(&api, "POST /pay"), "post-optional-body.idempotency_key");
}

#[test]
#[ignore = "is slow: run tests/run.sh"]
fn a_bad_file_is_explained_with_a_place_and_a_remedy() {
    let aliases = (1..60).map(|n| format!("a{n}: &a{n} [*a{0}, *a{0}]\n", n - 1));
    let aliases = format!("a0: &a0 {}\n{}", "x".repeat(9000), aliases.collect::<Vec<_>>().concat());
    let paths = (0..1500).map(|n| (format!("/{n}"), post(&reference(n)))).collect();
    let invisible =
        json!({ "properties": { "a\u{2028}": { "properties": { "idempotency_key": {} } } } });
    for (text, start) in [
        ("", "api: has neither `openapi`"),
        ("<html>Not found</html>", "api: has neither `openapi`"),
        (
            &file(&json!({ "/a": post(&invisible) }), &Value::Null),
            "api: `POST /a`: its path or its key has the invisible character U+2028",
        ),
        ("openapi: 4.0.0", "api: has the version `4.0.0`"),
        ("openapi: 3.1.0\npaths: {}", "api: `paths` has no operations"),
        (
            "openapi: 3.1.0\npaths: {/a: {$ref: '#/paths/~1a'}}",
            "api: `/a`: `#/paths/~1a` has no end",
        ),
        ("paths:\n  /a: 1\n  /a: 2", "api:2:3: this object has `/a` twice"),
        ("{\"a\": 1,\n\"b\" 2}", "api:2:5: not JSON"),
        (&"{\"a\":".repeat(9000), "api:1:"),
        (&"- ".repeat(9000), "api:1:"),
        (&aliases, "api:1"),
        (&file(&paths, &(1..1500).map(reference).collect()), "api: at `/"),
    ] {
        let error = read_with(text, Options::default()).unwrap_err();
        assert!(error.starts_with(start) && error.contains("; "), "{start}: {error}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    #[ignore = "is slow: run tests/run.sh"]
    fn a_request_gets_the_settings_of_the_most_precise_path(
        operations in prop::collection::btree_map([0..3usize, 0..3usize], 0..3usize, 1..9),
    ) {
        // Each segment matches the value at its own index, and those before.
        let (segments, values) = (["a:go", "{id}:go", "{id}"], ["a:go", "b:go", "c"]);
        let mut paths = Map::new();
        for ([one, two], length) in &operations {
            let name = if *length == 0 { "Other" } else { "Idempotency-Key" };
            let key = json!({ "name": name, "in": "header", "required": true, "maxLength": length });
            let path = format!("/{}/{}", segments[*one], segments[*two]);
            paths.insert(path, json!({ "post": { "parameters": [key] } }));
        }
        let config = load(&written(&read(&file(&paths.into(), &Value::Null)))).config;
        let finder = config.finder();
        for (one, two) in (0..9).map(|it| (it / 3, it % 3)) {
            let wanted = operations.iter().find(|(path, _)| path[0] >= one && path[1] >= two);
            let path = format!("/{}/{}", values[one], values[two]);
            let route = &config.routes[finder.find(&Method::POST, "", &path).unwrap()];
            let length = route.idempotency.as_ref().map_or(0, |rules| rules.key.max_length);
            prop_assert_eq!(length, wanted.map_or(0, |(_, length)| *length), "{}", path);
        }
    }
}

#[test]
fn yaml_that_only_lenient_parsers_read_is_to_be_converted() {
    for text in ["info:\n  title: \"a\nb\"\n", "info:\n\ttitle: a\n"] {
        let error = read_with(text, Options::default()).unwrap_err();
        assert!(error.ends_with("convert the file to JSON"), "{error}");
    }
}

#[test]
fn a_misspelled_name_of_a_key_is_refused() {
    let files = ["shop.yaml", "bank.json"].map(|name| Path::new("tests/openapi").join(name));
    let load = |key: &str| Api::load(&files, Options { keys: &[key.to_owned()], base_path: None });
    load("request_id").unwrap();
    assert!(load("ReqestId").unwrap_err().to_string().contains("no operation declares `ReqestId`"));
}
