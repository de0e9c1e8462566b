//! The dialogue of `init`.

mod adding;
mod answers;
mod consent;
mod flags;
mod grammar;
mod heap;
mod live_day;
mod openapi;
mod outage;
mod paths;
mod production;
mod proxies;
mod recipes;
mod resend_500;
mod reuse;
mod secrets;
mod shadow;
mod stores;
mod targets;
mod undeclared_keys;
mod webhooks;

use std::{cell::RefCell, collections::BTreeMap, fs, os::unix::fs::PermissionsExt, path::Path};

use clap::Parser;

use super::{Init, InitError, run};
use crate::config::Setup;

/// Not the working directory, which gets a warning if it is temporary.
const FOLDER: &str = "/srv/oncegate";

#[derive(Parser)]
struct Command {
    #[command(flatten)]
    init: Init,
}

/// Returns the file, or the error. All `typed` lines must be asked for.
fn init(flags: &str, typed: &[&str]) -> String {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("new.yaml");
    let start = ["init", "--upstream", "http://127.0.0.1:9000", "--config", file.to_str().unwrap()];
    let command = Command::try_parse_from(start.into_iter().chain(flags.split(' '))).unwrap();
    let typed = RefCell::new(typed.iter().map(ToString::to_string));
    let outcome = run(
        &command.init,
        Path::new(FOLDER),
        &BTreeMap::new(),
        &|_| typed.borrow_mut().next(),
        &|| false,
    );
    assert_eq!(typed.borrow_mut().next(), None, "{outcome:?}");
    assert_eq!(file.exists(), outcome.is_ok());
    outcome.map_or_else(|error| error.to_string(), |_| fs::read_to_string(file).unwrap())
}

#[test]
#[ignore = "is slow: run tests/run.sh"]
fn each_way_to_log_in_is_written_and_a_wrong_answer_is_asked_again() {
    let url = "https://id.test/a";
    for (typed, wanted) in [
        (&["", ""][..], "scope: [X-Api-Key]"),
        (&["oauth", "jwt", "", url, "", url, "sub", "claim:jti", ""], r#"scope: ["claim:sub"]"#),
        (&["introspection", "id.test", url, "", "", ""], "${ONCEGATE_CLIENT_SECRET}"),
        (&["forward_auth", url, "claim:X-Id, X-Shop"], r#"scope: ["claim:X-Id", X-Shop]"#),
    ] {
        let text = init("--path /pay", typed);
        assert!(text.contains(wanted), "{text}");
    }
}

#[test]
fn an_openapi_file_with_oauth_leads_to_a_verifier_on_each_route() {
    let (flags, url) = ("--openapi tests/openapi/bank.json", "https://id.test/a");
    assert!(init(flags, &[]).contains("--issuer"));
    let text = init(flags, &["jwt", url, "", url, ""]);
    assert!(text.contains("jwt:"), "{text}");
    assert_eq!(text.matches("verifier: callers").count(), text.matches("idempotency:").count());
}

#[test]
fn no_flag_of_a_verifier_is_ignored() {
    let without_audience = "--issuer i --jwks https://id.test/a --audience none --caller claim:sub";
    let either = |token| {
        format!("--issuer https://id.test --audience a --caller either:{token},either:X-Api-Key")
    };
    for (flags, wanted) in [
        ("--caller claim:sub", "--forward-auth is missing"),
        ("--caller X-Secret-Key --require scope=pay", "--require: belongs to a verifier"),
        (
            "--caller claim:sub --audience a",
            "--audience: belongs to a verifier, so it needs --issuer",
        ),
        ("--issuer https://id.example.com --audience a", "--issuer: that is only an example"),
        ("--issuer i --audience a", "--jwks: `i` is no URL"),
        ("--issuer https://id.test --audience a --caller claim:sub", "audience: \"a\"\n"),
        (&either("claim:sub"), r#"scope: ["either:claim:sub", "either:X-Api-Key"]"#),
        (&either("X-Access-Token"), r#"scope: ["either:claim:sub", "either:X-Api-Key"]"#),
        (
            "--caller either:Authorization,either:X-Api-Key",
            "--audience NAME --caller either:claim:sub,either:X-Api-Key\n",
        ),
        ("--caller either:X-Api-Key", "only one part with `either:`"),
        ("--forward-auth https://id.test/a --caller Authorization", "--caller: has no claim"),
        (without_audience, "--audience: "),
        (&format!("{without_audience} --require scope=pay"), r#""scope": "pay""#),
    ] {
        let text = init(&format!("--path /pay {flags}"), &[]);
        assert!(text.contains(wanted), "{flags}: {text}");
    }
}

#[test]
fn the_choice_for_lost_responses_reaches_each_protected_route() {
    let bank = "--openapi tests/openapi/bank.json --caller X-Api-Key";
    for (flags, typed, receipts, expect_continue) in [
        ("--path /pay --caller X-Api-Key", &[][..], false, false),
        ("--path /pay --caller X-Api-Key --expect-continue", &[], false, true),
        (&format!("{bank} --receipts --expect-continue"), &[], true, true),
        ("--path /pay", &["", "", ""], false, false),
        ("--path /pay", &["", "", "yes", "receipts"], true, false),
        ("--path /pay", &["", "", "body"], false, true),
    ] {
        let text = init(flags, typed);
        let routes = text.matches("idempotency:").count();
        assert!(routes > 0, "{text}");
        for (setting, is_set) in [
            ("receipts: { within: 23h, attempts: 5 }", receipts),
            ("expect_continue: true", expect_continue),
        ] {
            assert_eq!(text.matches(setting).count(), if is_set { routes } else { 0 }, "{text}");
        }
    }
}

/// Runs without a terminal, with a `DATABASE_URL`.
fn init_in(folder: &Path, flags: &str) -> Result<String, InitError> {
    let file = folder.join("new.yaml");
    let start = "init --upstream http://127.0.0.1:9000 --path /pay --caller X-Api-Key --config";
    let words = start.split(' ').chain(file.to_str()).chain(flags.split(' '));
    let url = "postgres://shop:horse%24@127.0.0.1/payments";
    let environment = BTreeMap::from([("DATABASE_URL".to_owned(), url.to_owned())]);
    run(
        &Command::try_parse_from(words).unwrap().init,
        Path::new(FOLDER),
        &environment,
        &|_| None,
        &|| false,
    )
}

/// A file of `init` that loads without its folder of secrets.
fn portable(flags: &str) -> String {
    let text = init(flags, &[]).replace("${file:private/admin-token}", "0123456789abcdef0123");
    text.replace("${file:private/key-secret}", &"0123456789abcdef".repeat(2))
}

fn names_in(folder: &Path) -> Vec<String> {
    let entries = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().file_name());
    let mut names: Vec<_> = entries.map(|name| name.into_string().unwrap()).collect();
    names.sort();
    names
}

#[test]
fn a_shared_ledger_gets_private_secrets_and_a_file_without_warnings() {
    let mut secrets = Vec::new();
    for (flags, place, own) in [
        ("postgres", "postgres payments", Some("ledger-url")),
        ("postgres --store 127.0.0.1:5432", "postgres oncegate", None),
        ("postgres --synchronous-standby", "postgres payments", Some("ledger-url")),
        ("redis --store redis://:horse@127.0.0.1/2", "redis 2/oncegate", Some("ledger-url")),
        ("etcd --store 127.0.0.1:1,127.0.0.1:2", "etcd /oncegate", None),
        (
            "zookeeper --store a:1,b:1,c:1/pay",
            "ZooKeeper below /pay/dedup/",
            Some("zookeeper-login"),
        ),
    ] {
        let folder = tempfile::tempdir().unwrap();
        let flags =
            format!("--receipts --upstream http://127.0.0.1:9001 --health /up --ledger {flags}");
        let printed = init_in(folder.path(), &flags).unwrap();
        assert!(
            printed.contains("ledger init --config") && !printed.contains("horse"),
            "{printed}"
        );

        let (file, private) = (folder.path().join("new.yaml"), folder.path().join("private"));
        let setup = Setup::load(&file, &BTreeMap::new()).unwrap();
        assert_eq!((setup.plan().backend().place(), &*setup.warnings), (place.to_owned(), &[][..]));
        assert_eq!(setup.upstreams[0].endpoints.len(), 2);
        assert_eq!(setup.upstreams[0].health.as_ref().unwrap().path, "/up");
        assert!(
            setup.answer_secrets.is_sealing()
                && !fs::read_to_string(file).unwrap().contains("horse")
        );

        let names: Vec<_> = [".gitignore", "admin-token", "answers-1", "key-secret"]
            .into_iter()
            .chain(own)
            .collect();
        assert_eq!(names_in(&private), names);
        for path in names.iter().map(|name| private.join(name)).chain([private.clone()]) {
            assert_eq!(path.metadata().unwrap().permissions().mode() & 0o077, 0, "{path:?}");
        }
        let secret = setup.key_secret.clone().unwrap();
        assert!(!secrets.contains(&secret));
        secrets.push(secret);
    }
}

#[test]
fn only_a_synchronous_standby_leads_to_trust() {
    for (flags, typed, wanted) in [
        ("--store db:5432", &[][..], "verify"),
        ("--store db:5432 --synchronous-standby", &[], "trust"),
        ("--expect-continue", &["db:5432", ""], "verify"),
        ("--expect-continue", &["db:5432", "maybe", "yes"], "trust"),
        ("--expect-continue --synchronous-standby", &["db:5432"], "trust"),
    ] {
        let text =
            init(&format!("--path /pay --caller X-Api-Key --ledger postgres {flags}"), typed);
        assert!(text.contains(&format!("    after_restart: {wanted}\n")), "{flags}: {text}");
    }
}

#[test]
fn receipts_get_a_private_key_secret_with_an_embedded_ledger_too() {
    let folder = tempfile::tempdir().unwrap();
    let printed = init_in(folder.path(), "--receipts").unwrap();

    let (file, path) = (folder.path().join("new.yaml"), folder.path().join("private/key-secret"));
    let setup = Setup::load(&file, &BTreeMap::new()).unwrap();
    let secret = fs::read_to_string(&path).unwrap();
    assert_eq!(setup.key_secret.as_ref().unwrap().expose(), secret.trim().as_bytes());
    assert_eq!(&*setup.warnings, &[][..]);
    assert_eq!(path.metadata().unwrap().permissions().mode() & 0o077, 0);
    assert!(printed.contains("back them up"), "{printed}");
    assert!(!(printed + &fs::read_to_string(file).unwrap()).contains(secret.trim()));
}

#[test]
fn a_mistake_names_its_flag_and_leaves_no_file() {
    for (flags, wanted) in [
        ("--store a:1", "--store: needs a `--ledger`"),
        (
            "--ledger redis --synchronous-standby",
            "--synchronous-standby: needs `--ledger postgres`",
        ),
        ("--ledger etcd", "--store is missing"),
        ("--ledger etcd --store http://me:horse@a:1", "--store: is a URL"),
        ("--ledger zookeeper --store zk", "--store: `zk` is not a server"),
        ("--ledger postgres --store mysql://me:horse@db/a", "--store: "),
        ("--ledger postgres --upstream https://api.test", "--upstream: mix `http` and `https`"),
        ("--ledger postgres --health up", "--health: `up` is not a path"),
    ] {
        let folder = tempfile::tempdir().unwrap();
        let error = init_in(folder.path(), flags).unwrap_err().to_string();
        assert!(error.starts_with(wanted) && !error.contains("horse"), "{flags}: {error}");
        assert_eq!(names_in(folder.path()), [""; 0]);
    }
}

#[test]
fn an_existing_secret_is_kept_and_no_other_file_stays() {
    let folder = tempfile::tempdir().unwrap();
    let private = folder.path().join("private");
    fs::create_dir(&private).unwrap();
    fs::write(private.join("ledger-url"), "in use").unwrap();
    let error = init_in(folder.path(), "--ledger postgres").unwrap_err();
    assert!(matches!(error, InitError::SecretDiffers(_)), "{error}");
    assert_eq!([names_in(folder.path()), names_in(&private)], [["private"], ["ledger-url"]]);
    assert_eq!(fs::read_to_string(private.join("ledger-url")).unwrap(), "in use");
}
