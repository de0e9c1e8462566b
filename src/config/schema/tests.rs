//! Checks the schema with an independent validator.

use std::{collections::BTreeMap, fs, path::Path};

use jsonschema::Validator;
use oncegate_core::settings::tree;

use super::*;

/// Invalid files of `tests/config` that the schema accepts.
const ACCEPTED: &[&str] = &[
    "admin-without-token.yaml",
    "allowed.yaml",
    "answer-secrets.yaml",
    "bodies-that-never-fit.yaml",
    "caller-without-room.yaml",
    "certificate-scope.yaml",
    "contradictions.yaml",
    "dangers.yaml",
    "duplicate-keys.yaml",
    "environment-far-in.yaml",
    "environment-malformed.yaml",
    "environment-masked.yaml",
    "environment-unset.yaml",
    "headers.yaml",
    "identities.yaml",
    "no-embedded-block.yaml",
    "no-ledger-file.yaml",
    "no-postgres-block.yaml",
    "no-zookeeper-block.yaml",
    "not-sent-identity.yaml",
    "one-address-for-two.yaml",
    "one-header-for-two.yaml",
    "one-namespace-for-two-hosts.yaml",
    "other-hosts.yaml",
    "postgres-answers.yaml",
    "postgres-twice.yaml",
    "receipts.yaml",
    "records-embedded.yaml",
    "records-overlap.yaml",
    "records-url.yaml",
    "records-without-tls.yaml",
    "settle-without-sessions.yaml",
    "templates-shadowed.yaml",
    "tracing-over-tls.yaml",
    "tracing-port.yaml",
    "two-base-paths.yaml",
    "verified-scopes.yaml",
    "warnings-of-outcomes.yaml",
    "warnings-of-patterns.yaml",
    "warnings-of-policies.yaml",
    "warnings-of-risks.yaml",
    "warnings-of-verifiers.yaml",
    "warnings.yaml",
    "zookeeper-answers.yaml",
    "zookeeper-lease.yaml",
    "zookeeper-logins.yaml",
    "zookeeper-tls-names.yaml",
    "zookeeper-tls-without-key.yaml",
    "zookeeper-tls.yaml",
    "zookeeper-warnings.yaml",
];

fn validator() -> Validator {
    let schema: Value = serde_json::from_str(&schema()).unwrap();
    jsonschema::draft202012::meta::validate(&schema).unwrap();
    jsonschema::draft202012::new(&schema).unwrap()
}

fn json(text: &str) -> Option<Value> {
    tree::parse(text).ok().map(|node| json_of(&node))
}

/// The files of a folder by their names.
fn files(folder: &str) -> BTreeMap<String, String> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join(folder);
    let paths = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
    let yaml = paths.filter(|path| path.extension().is_some_and(|end| end == "yaml"));
    let named = yaml.map(|path| {
        let name = path.file_name().unwrap().to_str().unwrap().to_owned();
        (name, fs::read_to_string(path).unwrap())
    });
    named.collect()
}

#[test]
fn the_examples_fit_the_schema() {
    let validator = validator();
    for (name, text) in files("config") {
        let errors: Vec<_> =
            validator.iter_errors(&json(&text).unwrap()).map(|error| error.to_string()).collect();
        assert!(errors.is_empty(), "{name}: {errors:#?}");
    }
}

#[test]
fn the_schema_refuses_what_it_can_express() {
    let validator = validator();
    let files = files("tests/config");
    let trees = files.iter().filter_map(|(name, text)| Some((name.as_str(), json(text)?)));
    let accepted = trees.filter(|(_, json)| validator.is_valid(json)).map(|(name, _)| name);
    assert_eq!(accepted.collect::<Vec<_>>(), ACCEPTED);
}

#[test]
fn each_field_has_a_description_and_defaults_are_those_of_the_reader() {
    let schema: Value = serde_json::from_str(&schema()).unwrap();
    let properties = &schema["properties"];

    assert_eq!(properties["drain_timeout"]["default"], "90s");
    let listen = &properties["listen"]["properties"];
    assert_eq!(listen["max_connections"]["default"], json!(10_000));
    let route = &properties["routes"]["items"]["properties"];
    let in_progress = &route["idempotency"]["properties"]["in_progress"];
    assert_eq!(in_progress["default"], json!({ "wait": "10s" }));
    for (name, field) in properties.as_object().unwrap() {
        assert!(field["description"].is_string(), "{name}");
    }
}

#[test]
fn fields_that_are_not_built_are_not_offered() {
    assert!(!schema().contains("\"protocol\""));
}
