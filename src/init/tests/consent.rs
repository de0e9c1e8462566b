//! A file that can pay twice or leak a response needs the user's statement.

use std::{cell::Cell, collections::BTreeMap, fs, path::Path};

use clap::Parser;

use super::{
    Command, FOLDER,
    adding::follow,
    answers::assert_has,
    names_in,
    recipes::{load, talk},
    run,
};

const API: &str = "--upstream http://api.test";
const TOKENS: &str = "--recipe keys --path /pay --caller Authorization";
const QUESTION: &str = "Or do you guarantee that";

/// The flags of a dangerous file, the names that it needs, and a part of its cure.
const DANGERS: [(&str, &[&str], &str); 8] = [
    (TOKENS, &["scope-authorization"], "--issuer URL --audience NAME --caller claim:sub"),
    ("--path /a --path /b --caller X-Account-Id", &["scope-forgeable"], "`--caller X-Api-Key`"),
    ("--path /orders/1234/pay --caller X-Api-Key", &["path-id"], "`{order}`"),
    ("--recipe form --path /pay --caller X-Api-Key", &["keyless-scope"], "cookie:sessionid"),
    ("--path /a --caller X-Api-Key --ledger redis --store db:1", &["ledger-auth"], "password"),
    ("--path /a --issuer https://id.test --audience a --caller claim:iss", &["scope-none"], "sub"),
    ("--openapi tests/openapi/bank.json --caller X-Id", &["scope-forgeable"], "--issuer"),
    (
        "--key-from /id --path /pay --caller Authorization",
        &["scope-authorization", "order-scope"],
        "--forward-auth URL",
    ),
];

fn allow_line(file: &Path) -> String {
    let text = fs::read_to_string(file).unwrap();
    text.lines().find(|line| line.starts_with("allow:")).unwrap_or_default().to_owned()
}

#[test]
fn a_dangerous_file_is_refused_with_its_cure_until_the_flags_name_each_error() {
    for (flags, names, cure) in DANGERS {
        let folder = tempfile::tempdir().unwrap();
        let (file, mut flags) = (folder.path().join("new.yaml"), format!("{API} {flags}"));
        assert_has(&talk(&file, &flags, &[]).1.unwrap_err(), &[cure]);
        for (given, name) in names.iter().enumerate() {
            let error = talk(&file, &flags, &[]).1.unwrap_err();
            assert_eq!(error.matches("`--allow ").count(), names.len() - given, "{error}");
            assert_has(&error, &[&format!("`--allow {name}`")]);
            assert_eq!(names_in(folder.path()), [""; 0]);
            flags = format!("{flags} --allow {name}");
        }
        talk(&file, &flags, &[]).1.unwrap();
        assert!(load(&file).warnings.iter().all(|it| !it.field().starts_with("allow")), "{flags}");
    }
}

#[test]
fn only_a_yes_at_the_terminal_is_a_statement() {
    let flags = format!("{API} --path /a --path /b --caller Authorization");
    for (typed, is_written) in [(&[""][..], false), (&["no"], false), (&["ok", "yes"], true)] {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("new.yaml");
        let (prompts, printed) = talk(&file, &flags, typed);
        assert_eq!(prompts.matches(QUESTION).count(), typed.len(), "{prompts}");
        assert_has(&prompts, &["--issuer URL", "never changes", "? [no] "]);
        assert_eq!((printed.is_ok(), file.exists()), (is_written, is_written));
        if is_written {
            assert_has(&allow_line(&file), &["scope-authorization"]);
        }
    }
}

#[test]
fn no_secret_exists_while_a_question_waits() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("new.yaml");
    let words = format!("init {API} --path /pay --caller Authorization --receipts --config");
    let command = Command::try_parse_from(words.split(' ').chain(file.to_str())).unwrap();
    let files = Cell::new(None);
    let terminal = |_: &str| {
        files.set(Some(names_in(folder.path()).len()));
        Some("yes".to_owned())
    };
    run(&command.init, Path::new(FOLDER), &BTreeMap::new(), &terminal, &|| false).unwrap();
    assert_eq!(files.get(), Some(0));
}

#[test]
fn a_mistyped_name_gets_the_nearest_one() {
    let folder = tempfile::tempdir().unwrap();
    let error = talk(&folder.path().join("new.yaml"), "--allow scope-authorisation", &[]).1;
    assert_has(&error.unwrap_err(), &["did you mean `scope-authorization`?"]);
}

#[test]
fn a_name_is_taken_only_if_it_has_an_effect() {
    let keys = "--path /pay --caller X-Api-Key";
    for (flags, name, is_taken) in [
        (keys, "scope-authorization", false),
        (keys, "admin-without-token", false),
        (keys, "zookeeper-version", false),
        (keys, "all", false),
        ("--recipe stripe", "scope-authorization", false),
        ("--path /pay --caller none", "scope-none", true),
        ("--recipe watch --path /pay --caller Authorization", "scope-authorization", true),
        (&format!("{keys} --ledger zookeeper --store a:1,b:1,c:1"), "zookeeper-version", true),
    ] {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("new.yaml");
        match talk(&file, &format!("{API} {flags} --allow {name} --allow {name}"), &[]).1 {
            Ok(_) => assert_eq!(allow_line(&file).matches(name).count(), 1, "{flags}"),
            Err(error) => assert!(error.contains("--allow") && names_in(folder.path()).is_empty()),
        }
        assert_eq!(file.exists(), is_taken, "{flags} {name}");
    }
}

#[test]
fn an_api_key_or_a_verified_token_needs_no_statement_for_production() {
    let production = "--production --ledger zookeeper --store a:1,b:1,c:1 --heap 1GiB --path /pay";
    for caller in ["X-Api-Key", "claim:sub --issuer https://id.test --audience a"] {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("new.yaml");
        talk(&file, &format!("{API} {production} --caller {caller}"), &[]).1.unwrap();
        assert_eq!((allow_line(&file), load(&file).warnings), (String::new(), Vec::new()));
    }
}

#[test]
fn shadow_mode_only_warns_about_its_routes_but_still_needs_a_closed_store() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("new.yaml");
    let flags = format!("{API} {TOKENS} --shadow");
    let error = talk(&file, &format!("{flags} --ledger etcd --store a:1"), &[]).1.unwrap_err();
    assert!(error.contains("ledger-auth") && !error.contains("scope-authorization"), "{error}");

    let printed = talk(&file, &flags, &[]).1.unwrap();

    assert_has(&printed, &["warning: the switch to protection will be refused", "--issuer URL"]);
    assert!(!allow_line(&file).contains("scope-authorization"));
}

#[test]
fn the_statement_of_a_provider_never_covers_the_tokens_of_your_users() {
    // Earlier files have the name without its upstream.
    for (mode, old) in [("", "/adyen"), ("--shadow", "/adyen"), ("", "")] {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("old.yaml");
        talk(&file, &format!("--recipe adyen {mode}"), &[]).1.unwrap();
        let text = fs::read_to_string(&file).unwrap();
        fs::write(&file, text.replace("ization/adyen", &format!("ization{old}"))).unwrap();
        let flags = format!("{API} {}", TOKENS.replace("/pay", "/shop/pay"));
        assert_has(&talk(&file, &flags, &[]).1.unwrap_err(), &["`--allow scope-authorization`"]);

        follow(
            &file,
            &talk(&file, &format!("{flags} --allow scope-authorization"), &[]).1.unwrap(),
        );

        let names = "[ledger-embedded, scope-authorization/adyen, scope-authorization/api]";
        assert_has(&allow_line(&file), &[names]);
        assert_eq!(load(&file).warnings, []);
    }
}

#[test]
fn a_provider_that_comes_later_gives_each_statement_its_upstream() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("old.yaml");
    talk(&file, &format!("{API} {TOKENS} --allow scope-authorization"), &[]).1.unwrap();

    follow(&file, &talk(&file, "--recipe stripe", &[]).1.unwrap());

    assert_has(&allow_line(&file), &["scope-authorization/api", "scope-authorization/stripe"]);
    assert_eq!(load(&file).warnings, []);
    let later = TOKENS.replace("/pay", "/back");
    assert!(!talk(&file, &later, &[]).1.unwrap().contains("allow"));
}

#[test]
fn nothing_is_added_to_a_file_that_would_not_start() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("old.yaml");
    talk(&file, &format!("{API} --path /old --caller X-Api-Key"), &[]).1.unwrap();
    fs::write(&file, fs::read_to_string(&file).unwrap().replace("X-Api-Key", "X-Id")).unwrap();

    let error = talk(&file, "--recipe stripe", &[]).1.unwrap_err();

    assert_has(&error, &["correct them first", "[scope-forgeable]"]);
}

#[test]
fn each_file_gets_a_token_and_a_second_one_keeps_that_of_the_first() {
    for target in ["", "--for docker", "--for helm"] {
        let folder = tempfile::tempdir().unwrap();
        let tokens = ["one.yaml", "two.yaml"].map(|name| {
            let file = folder.path().join(name);
            let flags = format!("{API} --path /pay --caller X-Api-Key {target}");
            assert_has(&talk(&file, &flags, &[]).1.unwrap(), &["private/admin-token"]);
            assert_has(&fs::read_to_string(file).unwrap(), &["${file:private/admin-token}"]);
            fs::read_to_string(folder.path().join("private/admin-token")).unwrap()
        });
        assert!(tokens[0].len() > 32 && tokens[0] == tokens[1]);
    }
}
