//! Reads the files that `init --webhook` writes, with changes.

use std::{collections::BTreeMap, path::Path};

use oncegate_ledger::conflict::joined;
use serde_json::json;

use super::init;
use crate::{
    config::{SENDERS, Setup, render_errors, render_warnings},
    init::recipe::{FirstConfig, FirstSite},
};

/// `line` joins the route's `idempotency`.
fn file(sender: &str, line: &str) -> String {
    let upstream = "http://127.0.0.1:9000".into();
    let first = FirstConfig { upstream, path: "/events".into(), caller: sender.into() };
    let site = FirstSite::embedded(Path::new("/data"));
    first.webhook(site).text_in(site).replace("store_key: always", line)
}

fn load(text: &str) -> Result<Setup, String> {
    let environment = BTreeMap::from([("WEBHOOK_SECRET".to_owned(), "whsec_c2VjcmV0".to_owned())]);
    Setup::parse("x.yaml", text.as_bytes(), &environment).map_err(|errors| render_errors(&errors))
}

#[test]
fn the_defaults_cause_no_warnings_and_show_in_the_effective_configuration() {
    for sender in SENDERS {
        let setup = load(&file(sender, "")).unwrap();
        assert_eq!(render_warnings(&setup.warnings), "");
        let shown = setup.effective();
        let rules = &shown["routes"][0]["idempotency"];
        assert_eq!(rules["unknown_outcome"], json!({ "retry": { "attempts": 100 } }));
        let kept = if sender == "stripe" { "30d" } else { "7d" };
        assert_eq!(rules["retention"], json!({ "completed": kept, "unknown": kept }));
        assert_eq!(rules["in_progress"], json!({ "wait": "3s" }));

        let text = shown.to_string();
        assert!(!text.contains("c2VjcmV0"));
        let again = load(&text.replace("<hidden>", "${WEBHOOK_SECRET}")).unwrap();
        assert_eq!(again.config.routes, setup.config.routes);
    }
}

#[test]
fn key_from_names_the_id_of_an_event() {
    for sender in SENDERS {
        let with =
            |source| init(&format!("--webhook {sender} --path /in --key-from {source}"), &[]);
        let text = with("/event/id,optional:/try");
        let keys: Vec<_> = text.lines().filter(|line| line.contains(" key: ")).collect();
        assert_eq!(keys, [r#"      key: { from: [/event/id, "optional:/try"] }"#], "{text}");
        for wrong in ["id", "header:X-Id", "path:event", "query:id"] {
            assert!(with(wrong).starts_with("--key-from: "), "{}", with(wrong));
        }
    }
}

#[test]
fn settings_that_lose_or_repeat_events_are_refused() {
    for (sender, line, said) in [
        ("stripe", "scope: none", "the name of its verifier"),
        ("stripe", "scope: [X-Api-Key]", "the name of its verifier"),
        ("stripe", "scope_missing: anonymous", "the name of its verifier"),
        ("standard", "scope: [X-App]", "run again with other headers"),
        ("github", "scope: [X-Hub-Signature-256]", "is redelivered"),
        ("github", "responses: { 200: release }", "write `2xx: release`"),
        ("github", "responses: { 2xx: release }\n      unknown_outcome: reject", "would drop"),
        ("unverified", "previous_scope: none", "the digest of a body"),
        ("stripe", "header: X-Event", "is ignored"),
        ("stripe", "responses: { 5xx: store }", "stores only 2xx"),
        ("stripe", "response_rules: { status: 400, then: store }", "stores only 2xx"),
        ("stripe", "fingerprint: { headers: Stripe-Signature }", "is redelivered"),
        ("standard", "header: webhook-timestamp", "is redelivered"),
        ("standard", "forward_key: strip", "needs the id"),
    ] {
        let errors = load(&file(sender, line)).unwrap_err();
        assert!(errors.contains(said), "{line}: {errors}");
    }
}

#[test]
fn a_wrong_verifier_is_explained_without_its_secret() {
    for (from, to, said) in [
        ("${WEBHOOK_SECRET}", "", "is empty"),
        ("${WEBHOOK_SECRET}", "whsec_", "base64"),
        ("${WEBHOOK_SECRET}", "whsec_private!", "base64"),
        ("[\"${WEBHOOK_SECRET}\"]", "\n        - whsec_private!", "base64"),
        ("sender: standard", "sender: hmac", "needs `signature`"),
        ("sender: standard", "sender: unverified", "would not be used"),
        ("secrets:", "# secrets:", "needs `secrets`"),
        ("    webhook:", "    require: { a: b }\n    webhook:", "has no claims"),
    ] {
        let errors = load(&file("standard", "").replace(from, to)).unwrap_err();
        assert!(errors.contains(said) && !errors.contains("private"), "{to}: {errors}");
    }
}

#[test]
fn half_a_protection_gets_a_warning() {
    for (line, name) in [
        ("unknown_outcome: reject", "[runs-again]"),
        ("fingerprint: { body: none }", "[body-not-compared]"),
    ] {
        let warnings = render_warnings(&load(&file("github", line)).unwrap().warnings);
        assert!(warnings.contains(name), "{line}: {warnings}");
    }
}

#[test]
fn only_changes_that_give_an_event_another_key_are_conflicts() {
    let (old, rules) = (file("github", ""), |text: &str| load(text).unwrap().key_rule_set());
    for (new, conflicts) in [
        (old.replace("${WEBHOOK_SECRET}", "new"), 0),
        (old.replace("sender: github", "sender: shopify"), 1),
        (old.replace("verifier: github", "verifier: new").replace("  github:", "  new:"), 1),
    ] {
        assert_eq!(rules(&old).conflicts(&rules(&new)).len(), conflicts, "{new}");
    }
    let in_body = file("hmac", "");
    let in_header = in_body.replace("key: { from: /event_id }", "");
    let conflicts = rules(&in_header).conflicts(&rules(&in_body));
    assert_eq!(joined(&conflicts), "route `hmac` has another `key.from`");
    let unverified = file("unverified", "")
        .replace("unverified", "hmac")
        .replace("sender: hmac", "sender: unverified");
    assert_eq!(
        joined(&rules(&in_body).conflicts(&rules(&unverified))),
        "route `hmac` has another `verifier`"
    );
}

#[test]
fn a_wrong_or_unset_secret_is_refused_and_no_default_is_suggested() {
    for (secret, said) in [
        ("sk_test_private", "not a signing secret"),
        ("whsec_private ", "not a signing secret"),
        ("${UNSET}", "set it before the gateway starts"),
    ] {
        let errors = load(&file("stripe", "").replace("${WEBHOOK_SECRET}", secret)).unwrap_err();
        assert!(errors.contains(said) && !errors.contains("private"), "{errors}");
    }
}
