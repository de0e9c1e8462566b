//! What each flag does to each recipe.

use std::{collections::BTreeMap, fs, path::Path};

use clap::{CommandFactory, Parser, ValueEnum};

use super::{
    Command, FOLDER,
    answers::{ORDER, assert_has, typed},
    init, names_in, portable,
    recipes::talk,
    run,
};
use crate::init::kind::Kind;

/// A value for each flag, which no recipe has by itself.
const VALUES: &str = "upstream=http://b.test health=/up path=/v1/charges caller=cookie:auth webhook=github \
    key-from=form:b listen=1 admin=2 for=docker behind=10.0.0.7 openapi=tests/openapi/bank.json key=X-Key \
    all-writes base-path=/b issuer=i jwks=j audience=a introspection=i client-id=c forward-auth=f \
    require=a=b receipts api-keeps-keys=1d resend-500 expect-continue ledger=etcd store=a:1 heap=1GiB \
    synchronous-standby order=query:b amount=query:c method=POST,PUT decline=400 \
    release-html=yes host=b.test production shadow allow=path-id image=a alerts";

fn name(flag: &str) -> &str {
    flag.split('=').next().unwrap()
}

/// The new file, or the lines for a file that has the `existing` text. An error must name
/// the `flag`, and leave no new file.
fn effect(flags: &str, flag: &str, existing: Option<&str>) -> Option<String> {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("new.yaml");
    if let Some(text) = existing {
        fs::write(&file, text).unwrap();
    }
    match talk(&file, flags, &[]).1 {
        Ok(printed) if existing.is_some() => {
            Some(printed.replace(folder.path().to_str().unwrap(), ""))
        }
        Ok(_) => Some(fs::read_to_string(file).unwrap()),
        Err(error) => {
            let marks = [&format!("--{flag}"), " is missing", "`--allow "];
            let names_it = marks.iter().any(|mark| error.contains(mark));
            assert!(names_it || flag.is_empty(), "{flags}: {error}");
            assert_eq!(names_in(folder.path()).len(), usize::from(existing.is_some()), "{flags}");
            None
        }
    }
}

/// The flags of each way to a file, without their dashes.
fn ways() -> Vec<String> {
    let recipes = Kind::value_variants().iter().map(|&kind| {
        let needed = if kind.is_provider() {
            "order=form:a"
        } else if kind == Kind::Webhook {
            "path=/a webhook=stripe"
        } else if kind == Kind::Form {
            "path=/a caller=cookie:connect.sid order=form:a"
        } else {
            "path=/a caller=X-Secret-Key order=form:a"
        };
        format!("recipe={} {needed}", kind.to_possible_value().unwrap().get_name())
    });
    let others = [
        "path=/a caller=X-Secret-Key",
        "path=/a caller=X-Secret-Key key-from=form:a",
        "path=/a webhook=stripe",
        "openapi=tests/openapi/shop.yaml caller=X-Secret-Key",
    ];
    recipes.chain(others.map(str::to_owned)).collect()
}

#[test]
#[ignore = "is slow: run tests/run.sh"]
fn each_flag_has_an_effect_or_gets_an_error_that_names_it() {
    for flag in Command::command().get_arguments().filter_map(clap::Arg::get_long) {
        let mut known = VALUES.split(' ').map(name).chain(["recipe", "config"]);
        assert!(known.any(|it| it == flag), "{flag}");
    }
    let old = portable("--path /old --caller X-Secret-Key");
    let mut without_effect = Vec::new();
    for way in ways() {
        let with = |flag: &str| {
            let all = way.split(' ').chain(["upstream=http://a.test"]);
            let all = all.filter(|it| name(it) != name(flag)).chain(flag.split_whitespace());
            format!("--{}", all.collect::<Vec<_>>().join(" --"))
        };
        for existing in [None, Some(&*old)] {
            let Some(usual) = effect(&with(""), "", existing) else {
                assert!(existing.is_some() && !way.contains("recipe"), "{way}");
                continue;
            };
            // The recipe `watch` already does what `--shadow` asks for.
            let is_watched = |flag: &&str| way.contains("=watch") && *flag == "shadow";
            for flag in VALUES.split(' ').filter(|flag| !is_watched(flag)) {
                if effect(&with(flag), name(flag), existing).as_ref() == Some(&usual) {
                    without_effect.push((with(flag), existing.is_some()));
                }
            }
        }
    }
    assert_eq!(without_effect, []);
}

#[test]
fn a_single_key_names_the_header_also_in_a_dialogue() {
    for (flags, lines, wanted) in [
        ("--key X-Key", &["keys", "/pay", "", ""][..], "header: X-Key"),
        ("--key X-Key --path /pay --caller X-Apikey", &[], "header: X-Key"),
        ("--key /key --path /pay --caller X-Apikey", &[], "--key: is not the name of a header"),
        ("--key X-Apikey --path /pay --caller X-Apikey", &[], "--key: "),
        ("--key X-Key --recipe stripe", &[], "can't use --key"),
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
            let text = init(&format!("{start} --caller X-Apikey{more}"), &[]);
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
fn only_a_dialogue_gets_the_note_about_addresses_that_a_route_refuses() {
    const NOTE: &str = "similar addresses gets 400";
    for (path, other) in [
        ("/index.php", " `/`"),
        ("/shop/index.php/pay", " `/shop/pay`"),
        ("/time_entries", " `/time_entries.json`"),
        ("/pay.json", " `/pay`"),
    ] {
        let text = typed(&format!("--recipe form --path {path}"), &["cookie:connect.sid"]);
        assert_has(&text, &[NOTE, other]);
    }
    let text = typed("--path /pay --caller X-Apikey", &[]);
    assert!(text.contains("\nroutes:") && !text.contains(NOTE), "{text}");

    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("old.yaml");
    talk(&file, "--upstream http://api.test --path /pay --caller X-Apikey", &[]).1.unwrap();
    for lines in [&[][..], &["api"]] {
        let printed = talk(&file, "--recipe keys --path /back --caller X-Apikey", lines).1.unwrap();
        assert_eq!(printed.contains(NOTE), !lines.is_empty(), "{printed}");
    }
}

#[test]
fn the_header_of_the_key_is_read_like_that_of_the_caller() {
    let written = |key: &str| {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("new.yaml");
        let start =
            "init --upstream http://api.test --path /pay --caller X-Apikey --config".split(' ');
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
    assert_has(&init("--path /pay --caller X-Apikey --key cookie:key", &[]), &["--key: is not"]);
}
