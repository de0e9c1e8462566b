//! Each way to write a setting means the same as the plain one, and fits the schema.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::support::{MINIMAL, read, read_in};
use crate::config::{self, Setup};

#[track_caller]
fn assert_same(written: &str, plain: &str) {
    let (one, other) = (read(written), read(plain));
    assert_eq!(one.config, other.config, "{written}");
    assert_eq!(one.effective(), other.effective(), "{written}");
    assert_eq!(one.key_rule_set(), other.key_rule_set(), "{written}");
}

#[track_caller]
fn refusal(text: &str) -> String {
    config::render_errors(&Setup::parse("x.yaml", text.as_bytes(), &BTreeMap::new()).unwrap_err())
}

/// A valid file with `value` at `place`.
fn with(place: &str, value: &Value) -> Value {
    let mut file = json!({
        "listen": { "address": "127.0.0.1:8080" },
        "admin": { "address": "127.0.0.1:9090" },
        "ledger": { "kind": "zookeeper", "zookeeper": { "servers": ["a:2181"] } },
        "upstreams": { "api": { "endpoints": ["http://127.0.0.1:9000"] } },
        "routes": [{
            "name": "charges",
            "match": { "path_prefix": "/" },
            "upstream": "api",
            "idempotency": { "scope": ["X-Api-Key"] },
        }],
    });
    *place.split('.').fold(&mut file, |it, key| match key {
        "route" => &mut it["routes"][0],
        key => &mut it[key],
    }) = value.clone();
    file
}

#[test]
fn each_spelling_means_the_same_as_the_plain_one_and_fits_the_schema() {
    let schema = serde_json::from_str(&config::schema()).unwrap();
    let schema = jsonschema::draft202012::new(&schema).unwrap();
    let auth = json!({ "scheme": "digest", "credentials": "me:mine" });
    let ensemble = |root| json!({ "servers": ["a:2181", "b:2181"], "root": root });
    let pairs = json!({
        "route.idempotency.retention.unknown":
            [["1h30m", "90m"], ["1.5s", "1500ms"], ["1w", "7d"], ["2 h", "2h"], ["1h0m0.001s", "3600001ms"]],
        "limits.replay_cache":
            [["10MB", "10000000B"], ["2 MB", "2MB"], ["10Mi", "10MiB"], ["1.5Gi", "1536MiB"], ["70kB", "70000B"]],
        "route.idempotency.required": [["TRUE", true], ["False", false]],
        "route.match.methods": [["POST", ["POST"]], [["post", "Put"], ["POST", "PUT"]]],
        "route.idempotency.scope": [["X-Tenant", ["X-Tenant"]]],
        "upstreams.api.endpoints": [["http://api", ["http://api"]]],
        "listen.address": [["localhost:80", "127.0.0.1:80"], [":80", "0.0.0.0:80"]],
        "ledger.zookeeper.auth": [[auth, [auth]]],
        "ledger.zookeeper": [
            [{ "servers": "a:2181,b:2181/pay" }, ensemble("/pay/dedup")],
            [{ "servers": ["a:2181", "b:2181/x/y"], "root": "/z" }, ensemble("/x/y/z")],
            [{ "servers": "a:2181, b:2181/" }, ensemble("/dedup")],
        ],
        "x-notes": [[{ "unset": "${UNSET}" }, null]],
    });
    for (place, pairs) in pairs.as_object().unwrap() {
        for pair in pairs.as_array().unwrap() {
            let written = with(place, &pair[0]);
            assert_same(&written.to_string(), &with(place, &pair[1]).to_string());
            assert!(schema.is_valid(&written), "{place}: {pair}");
        }
    }
}

#[test]
fn a_connect_string_can_come_from_the_environment() {
    let file = |servers| with("ledger.zookeeper.servers", &json!(servers)).to_string();
    assert_eq!(
        read_in(&file("${ZK}"), &[("ZK", "a:1,b:2/pay")]).config,
        read(&file("a:1,b:2/pay")).config
    );
}

#[test]
fn an_extension_method_keeps_its_case() {
    let config = read(&with("route.match.methods", &json!(["purge", "PURGE"])).to_string());
    assert_eq!(config.routes[0].keyed_methods(), ["purge", "PURGE"]);
}

#[test]
fn a_spelling_that_could_mean_something_else_is_refused() {
    for (place, value, message) in [
        ("route.idempotency.scope", "None", "or write `none`"),
        ("route.idempotency.scope", "non", "or write `none`"),
        ("route.idempotency.scope", "false", "or write `none`"),
        ("route.idempotency.scope", "X-A, X-B", "is not a header name"),
        ("route.match.methods", "ALL", "write a list"),
        ("route.x-notes", "a", "is not a known field"),
        ("admin.address", ":9090", "there is no token"),
        ("drain_delay", "5", "has no unit"),
        ("ledger.zookeeper.servers", "a:1/pay,b:1/pay", "before the last server"),
        ("ledger.zookeeper.servers", "a:1/zookeeper", "is reserved"),
        ("ledger.zookeeper.servers", "a:1/pay/..", "is not a path"),
        ("ledger.zookeeper.servers", "a:1,a:1", "already in the list"),
    ] {
        let said = refusal(&with(place, &json!(value)).to_string());
        assert!(said.contains(message), "{said}");
    }
}

#[test]
fn own_keys_win_over_merged_ones_and_earlier_sections_over_later_ones() {
    let anchors = "\
x-header: &header X-Tenant
x-base: &base { scope: *header, namespace: base, required: true }
x-first: &first { <<: *base, namespace: first, key: { format: uuid } }
x-second: &second { namespace: second, header: X-Key, key: { max_length: 40 } }
";
    let rules = |rules| MINIMAL.replace("scope: [X-Api-Key]", rules);
    assert_same(
        &format!("{anchors}{}", rules("required: false, <<: [*first, *second]")),
        &rules(
            "scope: [X-Tenant], namespace: first, required: false, header: X-Key, \
             key: { format: uuid }",
        ),
    );
}

#[test]
fn a_wrong_alias_or_a_stray_character_is_explained_at_its_place() {
    let (open, close) = ("[".repeat(20), "]".repeat(20));
    let deep = format!("x-a: &a {open}{close}\nx-b: {open}*a{close}");
    let long = format!("x-a: &a {}\nx-b:\n{}", "a".repeat(65_536), "- *a\n".repeat(600));
    for (text, message) in [
        ("log: *a", ":1:6: file: this alias has no anchor"),
        ("x-a: &a [*a]", ":1:10: file: this alias is inside"),
        ("log: { <<: 1 }", ":1:12: file: `<<` merges only sections"),
        ("log: { <<: {}, <<: {} }", ":1:16: file: this section already has"),
        ("log: { '<<': {} }", "is not a known field"),
        ("x-a: &a { level: info, level: warn }\nlog: { <<: *a }", "log.level: is already set"),
        ("log:\u{a0}{}", ":1:5: file: a no-break space"),
        ("x-a: 1\nx-b:\u{a0}2 # a comment\n\n# another\n", ":2:5: file: a no-break space"),
        ("x-a: b\u{a0}c\nx-b:\u{202f}2 # a\u{a0}comment\n\n", ":2:5: file: the space U+202F"),
        ("x-a: 1\nx-b:\u{200b} 2\n\n\n", ":2:5: file: the invisible character U+200B"),
        ("x-a: |\n  note:\u{a0}text\n\n\nx-b: 'a' b", ":5:10: file: not YAML"),
        ("```yaml", ":1:1: file: a code fence"),
        (&deep, ":2:26: file: nested more than 32"),
        (&long, ":513:3: file: anchors and aliases expand to more than 32MiB"),
    ] {
        let said = refusal(&format!("{text}\n{MINIMAL}"));
        assert!(said.contains(message), "{said}");
    }
}

#[test]
fn a_secret_is_masked_at_its_anchor() {
    for anchor in
        ["x-a: &a 's3cr3t' }", "x-a: &a\n  - 's3cr3t' }", "x-b: &b 's3cr3t' }\nx-a: &a [*b]"]
    {
        let said = refusal(&format!("{anchor}\nkey_secret: *a\n{MINIMAL}"));
        assert!(said.contains("******") && !said.contains("s3cr3t"), "{said}");
    }
}

#[test]
fn the_encoding_of_the_file_makes_no_difference() {
    let parse = |bytes: &[u8]| Setup::parse("x.yaml", bytes, &BTreeMap::new());
    let marked = format!("\u{feff}# café\r\n{MINIMAL}");
    let utf16 = |unit: fn(u16) -> [u8; 2]| marked.encode_utf16().flat_map(unit).collect();
    let files: [Vec<u8>; 4] = [
        utf16(u16::to_le_bytes),
        utf16(u16::to_be_bytes),
        [b"# caf\xe9\n", MINIMAL.as_bytes()].concat(),
        format!("x-note: \"\\ud83d\\ude00\"\n{MINIMAL}").into(),
    ];
    for file in files {
        assert_eq!(parse(&file).unwrap().config, read(MINIMAL).config);
    }
    let errors = parse(&[b"key_secret: caf\xe9\n", MINIMAL.as_bytes()].concat()).unwrap_err();
    assert!(errors[0].to_string().contains("x.yaml:1:13: file: is not UTF-8"), "{errors:?}");
}

#[test]
fn empty_documents_around_the_configuration_are_skipped() {
    for (before, after) in
        [("", "---"), ("---\n", "---\n# end\n"), ("", "...\n---\n---\n"), ("---\n# a\n---\n", "")]
    {
        assert_eq!(read(&format!("{before}{MINIMAL}{after}")).config, read(MINIMAL).config);
    }
    let second = format!("{MINIMAL}---\n---\nroutes: []");
    let errors = refusal(&second);
    assert!(errors.contains("a second document"), "{errors}");
}
