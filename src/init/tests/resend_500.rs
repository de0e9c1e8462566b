//! What `--resend-500` writes, asks and refuses.

use std::fs;

use super::{
    adding::{JSON, follow},
    answers::{assert_has, typed},
    init, portable,
    recipes::{load, talk},
};

const KEYS: &str = "--path /pay --caller X-Apikey";
const BOTH: &str = "--api-keeps-keys 24h --resend-500";
const RULE: &str = r#"responses: { "428": release, "500": unknown }"#;
const GUARANTEE: &str = "has either done nothing, or returns that 500 again without running";
const QUESTION: &str = "does it return that 500 again without running? [no] ";

#[test]
fn each_protected_route_gets_the_rule_and_only_with_the_flag() {
    for start in [
        KEYS,
        &format!("--recipe keys {KEYS} --expect-continue"),
        &format!("{KEYS} --for helm"),
        "--openapi tests/openapi/bank.json --caller X-Apikey",
    ] {
        let text = typed(&format!("{start} {BOTH}"), &[]);
        let routes = text.matches("idempotency:\n").count();
        assert!(routes > 0, "{text}");
        assert_eq!(text.matches(RULE).count(), routes, "{text}");
        assert_has(&text, &["note: you guarantee that after a 500", "ends as an unknown one"]);

        let text = typed(&format!("{start} --api-keeps-keys 24h"), &[]);
        assert!(!text.contains("\"500\""), "{text}");
        assert_has(&text, &["note: a 500 is stored", "see `--resend-500`"]);
    }
}

#[test]
fn the_flag_is_refused_before_any_question_unless_the_api_keeps_keys() {
    for (flags, wanted) in [
        ("--resend-500", &["--resend-500: needs --api-keeps-keys", GUARANTEE][..]),
        ("--resend-500 --receipts", &["with --receipts, leave it out"]),
        ("--resend-500 --webhook stripe", &["cannot be used with"]),
        (&format!("{BOTH} --receipts"), &["cannot be used with"]),
        (&format!("{BOTH} --recipe order"), &["`order` can't use --api-keeps-keys"]),
    ] {
        let folder = tempfile::tempdir().unwrap();
        let (questions, outcome) = talk(&folder.path().join("new.yaml"), flags, &[]);
        assert_has(&outcome.unwrap_err(), wanted);
        assert_eq!(questions, "");
    }
}

#[test]
fn a_dialogue_asks_and_the_default_is_no() {
    let before = ["", "X-Apikey", "keys", "24h"];
    let answered = |lines: &[&str]| init("--path /pay", &[&before, lines].concat());
    assert_eq!(answered(&["maybe", "yes"]), init(&format!("{KEYS} {BOTH}"), &[]));
    for lines in [&[][..], &[""], &["no"]] {
        assert_eq!(answered(lines), init(&format!("{KEYS} --api-keeps-keys 24h"), &[]));
    }
    assert_has(&typed("--path /pay", &before), &[QUESTION]);
    assert!(!typed("--path /pay", &["", "X-Apikey", "keys", "none"]).contains(QUESTION));
}

#[test]
fn a_route_with_the_rule_can_be_added_to_a_file() {
    for old in [&portable("--path /old --caller X-Apikey"), JSON] {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("old.yaml");
        fs::write(&file, old).unwrap();
        let printed = talk(&file, &format!("--recipe keys {KEYS} {BOTH}"), &[]).1.unwrap();
        assert_has(&printed, &[GUARANTEE]);

        follow(&file, &printed);
        assert_eq!(load(&file).warnings, []);
        let text = fs::read_to_string(file).unwrap();
        assert_eq!(text.matches("\"500\": ").count(), 1, "{text}");
    }
}
