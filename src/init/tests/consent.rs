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
use crate::config::Setup;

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
            assert_eq!(error.split("\n\n").skip(1).count(), names.len() - given, "{error}");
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
fn shadow_mode_refuses_the_same_callers_as_protection() {
    for start in ["--recipe keys --shadow", "--recipe watch"] {
        let folder = tempfile::tempdir().unwrap();
        let (new, old) = (folder.path().join("new.yaml"), folder.path().join("old.yaml"));
        talk(&old, &format!("{API} --path /old --caller X-Api-Key"), &[]).1.unwrap();
        let flags = format!("{API} {start} --path /pay --caller Authorization");
        let stated = format!("{flags} --allow scope-authorization");
        for file in [&new, &old] {
            let error = talk(file, &flags, &[]).1.unwrap_err();
            assert_has(&error, &["--issuer URL", "`--allow scope-authorization`"]);
        }

        talk(&new, &stated, &[]).1.unwrap();
        follow(&old, &talk(&old, &stated, &[]).1.unwrap());

        for file in [&new, &old] {
            assert_eq!(load(file).warnings, [], "{start}");
        }
    }
}

#[test]
fn an_unknown_name_gets_both_statements_and_the_file_says_which_was_made() {
    for (typed, name, fact) in [
        (&["yes"][..], "scope-forgeable", "your proxy sets"),
        (&["no", "yes"], "scope-authorization", "a secret that never changes"),
    ] {
        let folder = tempfile::tempdir().unwrap();
        let (asked, flagged) = (folder.path().join("a.yaml"), folder.path().join("b.yaml"));
        let flags = format!("{API} --path /pay --caller Private-Merchant-Id");
        assert_has(
            &talk(&asked, &flags, &[]).1.unwrap_err(),
            &[fact, &format!("`--allow {name}`")],
        );

        talk(&asked, &flags, typed).1.unwrap();
        talk(&flagged, &format!("{flags} --allow {name}"), &[]).1.unwrap();

        for file in [asked, flagged] {
            assert_has(&fs::read_to_string(&file).unwrap(), &[fact]);
            assert_has(&allow_line(&file), &[name]);
        }
    }
}

#[test]
fn each_of_several_subjects_needs_the_flag_that_its_error_prints() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("new.yaml");
    let flags = format!("{API} --path /shops/1234/pay --path /orders/5678/buy --caller X-Api-Key");
    let error = talk(&file, &format!("{flags} --allow path-id"), &[]).1.unwrap_err();
    let printed: Vec<_> = error.split('`').filter(|it| it.starts_with("--allow ")).collect();
    assert_eq!(printed, ["--allow path-id/api:pay", "--allow path-id/api:buy"]);

    talk(&file, &format!("{flags} {}", printed.join(" ")), &[]).1.unwrap();

    assert_eq!((load(&file).warnings, load(&file).dangers.len()), (Vec::new(), 0));
}

#[test]
fn a_statement_in_the_file_covers_no_header_of_a_later_route() {
    // The last file has a name that is left from a route which is gone.
    for (mode, header) in
        [("", "X-Shopify-Access-Token"), ("--shadow", "X-Shopify-Access-Token"), ("", "X-Api-Key")]
    {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("old.yaml");
        let first = "--path /shop --caller X-Shopify-Access-Token --allow scope-authorization";
        talk(&file, &format!("{API} {first} {mode}"), &[]).1.unwrap();
        let text = fs::read_to_string(&file).unwrap();
        fs::write(&file, text.replace("X-Shopify-Access-Token", header)).unwrap();
        let flags = format!("{API} {TOKENS}");
        assert_has(&talk(&file, &flags, &[]).1.unwrap_err(), &["`--allow scope-authorization`"]);

        let stated = format!("{flags} --allow scope-authorization");
        follow(&file, &talk(&file, &stated, &[]).1.unwrap());

        let switched = fs::read_to_string(&file).unwrap().replace("mode: watch", "mode: protect");
        fs::write(&file, switched).unwrap();
        assert_eq!(load(&file).dangers.len(), 0, "{mode} {header}");
    }
}

#[test]
fn the_cure_for_a_token_keeps_the_account_beside_it() {
    let folder = tempfile::tempdir().unwrap();
    let flags =
        format!("{API} --openapi tests/openapi/bank.json --caller Authorization,X-Account-Id");
    let error = talk(&folder.path().join("new.yaml"), &flags, &[]).1.unwrap_err();
    assert_has(&error, &["--caller claim:sub,X-Account-Id", "[Authorization, X-Account-Id]"]);
}

#[test]
fn strangers_can_guess_an_order_so_its_cure_never_drops_the_caller() {
    let folder = tempfile::tempdir().unwrap();
    let flags = format!("{API} --key-from /id --path /pay --caller X-Signature");
    let error = talk(&folder.path().join("new.yaml"), &flags, &[]).1.unwrap_err();
    assert!(error.contains("--forward-auth") && !error.contains("--caller none"), "{error}");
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

        assert_has(&allow_line(&file), &["scope-authorization/adyen", "scope-authorization/api"]);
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

#[test]
fn the_statement_for_a_watched_route_covers_no_protected_one_that_is_added_by_hand() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("new.yaml");
    let flags = "--path /shop --caller X-Shopify-Access-Token --allow scope-authorization --shadow";
    talk(&file, &format!("{API} {flags}"), &[]).1.unwrap();
    let route = "  - { name: pay, match: { path: /pay }, upstream: api, idempotency: { scope: [Authorization] } }";
    let text = fs::read_to_string(&file).unwrap();
    fs::write(&file, text.replace("routes:\n", &format!("routes:\n{route}\n"))).unwrap();

    assert_eq!(Setup::load(&file, &BTreeMap::new()).unwrap().dangers.len(), 1);
}

#[test]
fn an_accounts_key_is_no_token_so_its_cure_names_neither_a_jwt_nor_none() {
    for header in ["X-Tenant-Key", "X-App-Key"] {
        let folder = tempfile::tempdir().unwrap();
        let (file, flags) =
            (folder.path().join("a.yaml"), format!("{API} --path /pay --caller {header}"));
        let error = talk(&file, &flags, &[]).1.unwrap_err();
        assert!(!error.contains("--caller none") && !error.contains("--issuer"), "{error}");
        let verified = format!("{flags} --issuer https://id.test --audience a");
        assert_has(&talk(&file, &verified, &[]).1.unwrap_err(), &["has no claim"]);
    }
}
