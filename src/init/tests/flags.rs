//! What each flag does to each recipe.

use std::{collections::BTreeMap, fs, path::Path};

use clap::{CommandFactory, Parser, ValueEnum};

use super::{
    Command, FOLDER,
    answers::{ORDER, assert_has, typed},
    init,
    recipes::talk,
    run,
};
use crate::init::{ignored, menu::Kind};

/// A value for each flag, which no recipe has by itself.
const VALUES: &str = "upstream=http://b.test health=/up path=/v1/charges caller=X-B webhook=github \
    key-from=form:b listen=1 admin=2 for=docker behind=10.0.0.7 openapi=tests/openapi/bank.json key=X-Key \
    all-writes base-path=/b issuer=i jwks=j audience=a introspection=i client-id=c forward-auth=f \
    require=a=b receipts api-keeps-keys=1d resend-500 expect-continue ledger=etcd store=a:1 heap=1GiB \
    synchronous-standby order=query:b amount=query:c method=PUT decline=400 invalid=400 \
    release-html=yes host=b.test production shadow image=a alerts";

fn name(flag: &str) -> &str {
    flag.split('=').next().unwrap()
}

fn file(flags: &str) -> Option<String> {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("new.yaml");
    talk(&file, flags, &[]).1.ok().map(|_| fs::read_to_string(file).unwrap())
}

#[test]
#[ignore = "is slow: run tests/run.sh"]
fn each_flag_changes_the_file_of_each_recipe_or_is_refused_or_noted() {
    for flag in Command::command().get_arguments().filter_map(clap::Arg::get_long) {
        let mut known = VALUES.split(' ').map(name).chain(["recipe", "config"]);
        assert!(known.any(|it| it == flag), "{flag}");
    }
    for &kind in Kind::value_variants() {
        let needed = if kind.is_provider() {
            "order=form:a"
        } else if kind == Kind::Webhook {
            "path=/a webhook=stripe"
        } else {
            "path=/a caller=X-A order=form:a"
        };
        let with = |flag: &str| {
            let all = needed.split(' ').chain(["upstream=http://a.test"]);
            let all: Vec<_> = all.filter(|it| name(it) != name(flag)).chain([flag]).collect();
            format!(
                "--recipe={} --{}",
                kind.to_possible_value().unwrap().get_name(),
                all.join(" --")
            )
        };
        let usual = file(&with("ledger=embedded")).unwrap();
        // The recipe `watch` already does what `--shadow` asks for.
        for flag in VALUES.split(' ').filter(|flag| (kind, *flag) != (Kind::Watch, "shadow")) {
            let flags = with(flag);
            let Ok(command) = Command::try_parse_from(format!("init {flags}").split(' ')) else {
                continue;
            };
            let is_noted = ignored::notes(&command.init, kind).unwrap().contains(name(flag));
            assert!(is_noted || file(&flags).as_ref() != Some(&usual), "{flags}");
        }
    }
}

#[test]
fn a_single_key_names_the_header_also_in_a_dialogue() {
    for (flags, lines, wanted) in [
        ("--key X-Key", &["keys", "/pay", "", ""][..], "header: X-Key"),
        ("--key X-Key --path /pay --caller X-Id", &[], "header: X-Key"),
        ("--key /key --path /pay --caller X-Id", &[], "needs an Idempotency-Key"),
        ("--key X-Id --path /pay --caller X-Id", &[], "needs an Idempotency-Key"),
        ("--key X-Key --recipe stripe", &[], "--key: needs --openapi"),
    ] {
        assert_has(&init(flags, lines), &[wanted]);
    }
}

#[test]
fn resends_compare_bytes_and_receipts_keep_a_428() {
    for start in ["--path /pay", "--recipe keys --path /pay", "--openapi tests/openapi/shop.yaml"] {
        for (more, json, approval) in
            [("", 1, 1), (" --receipts", 1, 0), (" --api-keeps-keys 1d", 0, 1)]
        {
            let text = init(&format!("{start} --caller X-Id{more}"), &[]);
            let [routes, found @ ..] = ["idempotency:", "body: json", "\"428\": release"]
                .map(|it| text.matches(it).count());
            assert!(routes > 0 && found == [json * routes, approval * routes], "{text}");
        }
    }
}

#[test]
fn a_decline_that_looks_like_a_success_gets_its_rule_and_no_control_character() {
    let text = typed(&format!("{ORDER} --decline /response_code=200"), &[]);
    assert_has(
        &text,
        &["--decline: ", r#"- { status: 2xx, body: { /response_code: "200" }, then: release }"#],
    );
    for flag in [
        "decline /s=paid\u{9b}",
        "decline /s=pending\u{1b}c",
        "decline /s=no\u{1b}c",
        "amount a\u{1b}c",
    ] {
        let text = typed(&format!("{ORDER} --{flag}"), &[]);
        assert!(!text.contains(['\u{9b}', '\u{1b}']), "{text:?}");
    }
}

#[test]
fn only_a_person_gets_the_note_about_addresses_that_a_route_refuses() {
    const NOTE: &str = "similar addresses gets 400";
    for (path, other) in [
        ("/index.php", " `/`"),
        ("/shop/index.php/pay", " `/shop/pay`"),
        ("/time_entries", " `/time_entries.json`"),
        ("/pay.json", " `/pay`"),
    ] {
        let text = typed(&format!("--recipe form --path {path}"), &["cookie:sid"]);
        assert_has(&text, &[NOTE, other]);
    }
    let piped = super::answers::talk("--path /pay", &["", "X-Id"], true);
    for text in [piped, typed("--path /pay --caller X-Id", &[])] {
        assert!(text.contains("\nroutes:") && !text.contains(NOTE), "{text}");
    }

    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("old.yaml");
    talk(&file, "--upstream http://api.test --path /pay --caller X-Id", &[]).1.unwrap();
    for lines in [&[][..], &["api"]] {
        let printed = talk(&file, "--recipe keys --path /back --caller X-Id", lines).1.unwrap();
        assert_eq!(printed.contains(NOTE), !lines.is_empty(), "{printed}");
    }
}

#[test]
fn the_header_of_the_key_is_read_like_that_of_the_caller() {
    let written = |key: &str| {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("new.yaml");
        let start = "init --upstream http://api.test --path /pay --caller X-Id --config".split(' ');
        let words = start.chain([file.to_str().unwrap(), "--key", key]);
        let command = Command::try_parse_from(words).unwrap();
        run(&command.init, Path::new(FOLDER), &BTreeMap::new(), &|_| None, &|| false).unwrap();
        fs::read_to_string(file).unwrap()
    };
    let wanted = written("X-Bank-Key");
    assert_has(&wanted, &["header: X-Bank-Key "]);
    for key in ["header:X-Bank-Key", "X-Bank-Key: abc", "'X-Bank-Key: abc'", "X-Bank-Key:"] {
        assert_eq!(written(key), wanted, "{key}");
    }
    assert_has(&written("cookie:key"), &["needs an Idempotency-Key"]);
}
