//! What `init` and `check` say beside the routes.

use super::*;

fn header(name: &str, required: bool) -> Value {
    json!({ "name": name, "in": "header", "required": required })
}

fn keyed(headers: &[Value]) -> Value {
    json!({ "parameters": ([&[header("Idempotency-Key", false)], headers].concat()) })
}

fn secured(schemes: &Value, paths: &Value) -> Api {
    let components = json!({ "securitySchemes": schemes });
    read(&json!({ "openapi": "3.0.3", "components": components, "paths": paths }).to_string())
}

fn report(api: &Api, configuration: &str) -> String {
    let report = api.audit(&load(configuration).config);
    assert!(report.passes, "{}", report.text);
    report.text
}

#[test]
fn an_id_with_a_secret_leads_to_a_verifier_and_a_version_is_never_suggested() {
    let api = |names: &[&str]| {
        let scheme = |name| json!({ "type": "apiKey", "in": "header", "name": name });
        let schemes = names.iter().map(|name| (*name, scheme(name))).collect();
        secured(&schemes, &json!({ "/pay": { "post": keyed(&[]) } }))
    };
    let with_id = api(&["Client-Id", "Secret", "Api-Version"]);
    let text = with_id.callers().suggestion().unwrap();
    assert!(
        text.starts_with("a verifier: `--forward-auth URL") && !text.contains("Version"),
        "{text}"
    );
    for caller in ["Client-Id", "optional:secret"] {
        let advice = with_id.callers().advice(caller).concat();
        assert!(advice.contains("anybody can send `Client-Id`") && advice.contains("rotated"));
    }
    let plain = api(&["X-Api-Key", "Api-Version"]);
    assert_eq!(plain.callers().suggestion().unwrap(), "`--caller X-Api-Key`");
    assert!(plain.callers().advice("X-Api-Key,Api-Version").concat().contains("leave it out"));
}

#[test]
fn a_constant_credential_is_suggested_before_a_token() {
    let header = |name| json!({ "type": "apiKey", "in": "header", "name": name });
    let (oauth, paths) = (json!({ "type": "oauth2" }), json!({ "/pay": { "post": keyed(&[]) } }));
    let schemes = json!({ "a": oauth, "b": header("X-Session-Token"), "c": header("X-Api-Key") });
    let api = secured(&schemes, &paths);
    let text = api.callers().suggestion().unwrap();
    assert!(text.starts_with("`--caller X-Api-Key`\nnote: this API also takes tokens"), "{text}");
    assert_eq!(api.callers().verifier(), None);

    let api = secured(&json!({ "a": oauth, "b": header("X-Session-Token") }), &paths);
    assert!(api.callers().suggestion().unwrap().starts_with("a verifier: `--issuer"));
}

#[test]
fn a_header_that_the_routes_ignore_is_named_and_an_account_is_suggested() {
    let tenant = header("Tenant-Id", true);
    let more = [
        tenant.clone(),
        header("Mode", true),
        header("Sub-Account", false),
        header("Merchant-Hint-Id", false),
    ];
    let paths = json!({ "/a": { "post": keyed(&[tenant]) }, "/b": { "post": keyed(&more) } });
    let api = secured(&json!({ "o": { "type": "oauth2" } }), &paths);
    let text = api.callers().suggestion().unwrap();
    assert_eq!(
        text.matches("--caller claim:sub,optional:sub-account,tenant-id`").count(),
        2,
        "{text}"
    );

    let text = report(&api, &written(&api));
    assert!(text.contains("POST /a, POST /b: the header `tenant-id` is in neither"), "{text}");
    assert_eq!(
        ["`scope`", "`mode`", "hint"].map(|it| text.matches(it).count()),
        [2, 1, 0],
        "{text}"
    );
    let read = "[X-Api-Key, Tenant-Id, 'optional:Sub-Account']";
    let text = written(&api).replace("[X-Api-Key]", read).replace("body: json", "headers: Mode");
    assert!(!report(&api, &text).contains("the header"));
}

#[test]
fn what_a_route_cannot_promise_is_said() {
    let old = json!({ "name": "Idempotency-Key", "in": "header", "deprecated": true });
    let mut signed = keyed(&[]);
    signed["requestBody"] = json!({ "content": { "application/jwt": {} } });
    let paths = json!({
        "/body": post(&json!({ "properties": { "idempotency_key": reference(0) } })),
        "/header": { "post": { "parameters": [old] } },
        "/signed": { "post": signed },
    });
    let api = read(&file(&paths, &json!([{ "deprecated": true }])));
    let text = report(&api, &written(&api));
    for said in [
        "/body: its key is deprecated",
        "/header: its key is deprecated",
        "/signed: its body is a JWT",
    ] {
        assert!(text.contains(said), "{text}");
    }
    assert_eq!(text.lines().count(), 5, "{text}");
}

#[test]
fn writes_without_a_key_and_reads_with_one_take_a_line_each() {
    let both = json!({ "get": keyed(&[]), "post": {} });
    let mut paths: Value = (0..5).map(|number| (format!("/{number}"), both.clone())).collect();
    paths["/pay"] = json!({ "post": keyed(&[]) });
    let mut api = read(&file(&paths, &Value::Null));
    let text = report(&api, &written(&api));
    let lines: Vec<_> = text.lines().collect();
    assert!(lines[0].starts_with("skipped: GET /0, GET /1, GET /2 and 2 more: "), "{text}");
    assert!(lines[1].starts_with("note: a request without a key passes"), "{text}");
    assert!(lines[2].starts_with("note: POST /0, POST /1, POST /2 and 2 more: no key"), "{text}");
    assert!(lines[3].ends_with("5 skipped, 5 writes without a key, 0 others"), "{text}");

    api.protect_all_writes(false);
    assert_eq!(route(&api, "POST /0"), "post-optional-header.idempotency-key");
    assert!(report(&api, &written(&api)).ends_with(" 0 writes without a key, 0 others\n"));
}

#[test]
fn the_counts_of_the_summary_add_up() {
    let paths = json!({
        "/pay": { "post": keyed(&[]), "get": {}, "delete": {} },
        "/pay/search": { "post": {}, "get": keyed(&[]) },
        "/pay/far": { "post": { "requestBody": { "$ref": "other.yaml#/body" } } },
        "/elsewhere": { "$ref": "other.yaml#/path" },
    });
    let api = read(&file(&paths, &Value::Null));
    let fitting = written(&api);
    for routes in [fitting.replace("path: /pay", "path_prefix: /pay"), fitting] {
        let text = api.audit(&load(&routes).config).text;
        let summary = text.lines().last().unwrap();
        let counts: Vec<usize> = summary.split(' ').filter_map(|it| it.parse().ok()).collect();
        assert_eq!((counts[0], counts[1..].iter().sum()), (7, 7), "{text}");
    }
}

fn read_with_key(paths: &Value, key: &str) -> Api {
    read_with(&file(paths, &Value::Null), Options { keys: &[key.to_owned()], base_path: None })
        .unwrap()
}

#[test]
fn operations_that_would_share_a_reference_are_named() {
    for (name, is_named) in [("reference", true), ("idempotency_key", false)] {
        let step = post(&json!({ "properties": { name: {} } }));
        let paths =
            json!({ "/charge": step, "/charge/otp": step, "/charge/pin": step, "/x": step });
        let api = read_with_key(&paths, name);
        let text = report(&api, &written(&api));
        let note = "note: POST /charge, POST /charge/otp, POST /charge/pin, POST /x: these share";
        assert_eq!(text.contains(note), is_named, "{text}");
    }
}

#[test]
fn a_key_in_the_path_protects_each_operation_by_itself() {
    let txid = json!([{ "name": "tx.id", "in": "path", "required": true }]);
    let paths = json!({
        "/cob/{tx.id}": { "parameters": txid, "put": {}, "patch": {}, "get": {} },
        "/cob/{tx.id}/refund": { "parameters": txid, "post": {} },
        "/keyed/{tx.id}": { "parameters": txid, "post": keyed(&[]) },
        "/joined/{a}-{tx.id}": { "parameters": txid, "post": {} },
    });
    let api = read_with_key(&paths, "tx.id");
    for (request, name) in [
        ("PUT /cob/7", "put-path.tx_id.put.cob._"),
        ("POST /cob/7/refund", "post-path.tx_id.post.cob._.refund"),
        ("POST /keyed/7", "post-optional-header.idempotency-key"),
        ("PATCH /cob/7", "everything-else"),
        ("POST /joined/1-7", "everything-else"),
    ] {
        assert_eq!(route(&api, request), name);
    }
    let (written, text) = (written(&api), report(&api, &written(&api)));
    assert!(written.contains("path:tx_id"), "{written}");
    assert!(text.contains("3 protected, 0 unprotected, 0 refused, 2 skipped"), "{text}");
    let notes: Vec<_> = text.lines().filter(|line| line.starts_with("note:")).collect();
    assert!(notes[0].contains("/refund: it runs only once"), "{text}");
    assert!(notes[1].contains("/keyed/{tx_id}: a request with a key only in") && notes.len() == 3);
    let elsewhere = written.replace("/cob/{tx_id}/refund", "/cob/{id}/{tx_id}");
    assert!(!api.audit(&load(&elsewhere).config).passes);
    report(&api, &written.replace("tx_id", "id"));
}
