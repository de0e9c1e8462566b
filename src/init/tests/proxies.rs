//! The proxies that a new file trusts, and the notes about a store's login.

use std::fs;

use super::recipes::{RECIPES, load, talk};
use crate::gateway::proxy::Forwarding;

const KEYS: &str = "--path /pay --caller X-Api-Key";
const REMOTE: &str = "--upstream http://api.test";
const LOCAL: &str = "--upstream http://127.0.0.1:9000";
const QUESTION: &str = "does the proxy in front connect from?";
const NOTE: &str = "note: the file trusts no proxy";

/// Returns the prompts, the output, and the items of `trusted_proxies` without their quotes.
fn trust(flags: &str, typed: &[&str]) -> (String, String, String) {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("new.yaml");
    let (prompts, printed) = talk(&file, flags, typed);
    let printed = printed.unwrap();
    let text = fs::read_to_string(file).unwrap();
    let items = text.lines().find_map(|line| line.trim().strip_prefix("trusted_proxies: "));
    assert_eq!(items.is_some(), text.contains("must overwrite Forwarded"), "{text}");
    assert_eq!(text.contains("0.0.0.0:8080"), flags.contains(REMOTE), "{text}");
    (prompts, printed, items.unwrap_or_default().replace(['[', '"', ']'], ""))
}

#[test]
#[ignore = "is slow: run tests/run.sh"]
fn only_the_users_own_api_gets_keep_and_trusts_loopback() {
    let recipes = RECIPES.map(|recipe| format!("--recipe {recipe}"));
    let others = [KEYS, "--openapi tests/openapi/bank.json --caller X-Api-Key"];
    for flags in recipes.iter().map(String::as_str).chain(others) {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("new.yaml");
        let (prompts, printed) = talk(&file, &format!("{flags} {LOCAL}"), &[]);
        assert!(!prompts.contains(QUESTION) && !printed.unwrap().contains(NOTE), "{flags}");
        let setup = load(&file);
        let is_own = flags.contains("--path") || flags.contains("--openapi");
        let wanted = if is_own { Forwarding::Keep } else { Forwarding::Remove };
        assert_eq!((setup.upstreams[0].rewrite.forwarding, setup.suggestions.len()), (wanted, 0));
        for (address, is_trusted) in [("127.0.0.1", is_own), ("::1", is_own), ("10.0.0.1", false)] {
            assert_eq!(setup.listen.trusted_proxies.contain(address.parse().unwrap()), is_trusted);
        }
    }
}

#[test]
#[ignore = "is slow: run tests/run.sh"]
fn a_container_is_asked_last_for_its_proxy_and_never_guesses() {
    for target in ["docker", "helm"] {
        let flags = format!("--for {target} {REMOTE} --path /pay");
        let earlier = ["header", "X-Api-Key", "none", "none", "embedded"];
        for (typed, reason, wanted, has_note) in [
            (&[][..], "", "", true),
            (&[""], "", "", true),
            (&["none"], "", "", false),
            (&["nginx", "10.0.0.7, fd00::/8"], "is not a network", "10.0.0.7, fd00::/8", false),
            (&["10.1.2.3/16", "10.1.0.0/16"], "write `10.1.0.0/16`", "10.1.0.0/16", false),
            (&["0.0.0.0/0", "::/0", "none"], "every client", "", false),
        ] {
            let (prompts, printed, trusted) = trust(&flags, &[&earlier, typed].concat());
            assert_eq!(prompts.matches(QUESTION).count(), typed.len().max(1), "{prompts}");
            assert!(prompts.contains(reason), "{prompts}");
            assert_eq!((&*trusted, printed.contains(NOTE)), (wanted, has_note), "{printed}");
        }
    }
}

#[test]
fn a_complete_command_line_waits_for_no_answer() {
    let store = "--ledger etcd --store etcd.test:2379 --allow ledger-auth";
    for (flags, wanted, note) in [
        (format!("--for helm {REMOTE}"), "", NOTE),
        (format!("--for docker {REMOTE}"), "", NOTE),
        (format!("--for docker {LOCAL}"), "127.0.0.1, ::1", ""),
        (format!("--for helm {REMOTE} {store} --behind 10.42.0.0/16"), "10.42.0.0/16", ""),
        (format!("--for docker {REMOTE} {store} --behind 172.17.0.1"), "172.17.0.1", ""),
        (format!("{LOCAL} --behind none"), "", ""),
        (format!("{LOCAL} --behind 10.0.0.7"), "10.0.0.7", "write 0.0.0.0 in `listen.address`"),
    ] {
        let (prompts, printed, trusted) = trust(&format!("{KEYS} {flags}"), &[]);
        assert_eq!((&*prompts, &*trusted), ("", wanted), "{flags}");
        assert!(printed.contains(note) && printed.contains(NOTE) == (note == NOTE), "{printed}");
    }
}

#[test]
fn a_wrong_flag_is_refused_before_the_first_question() {
    for wrong in ["", "proxy.test", "10.0.0.7:80", "10.0.0.7,", "none,::1", "::/0", "${A}", "::1]}"]
    {
        let folder = tempfile::tempdir().unwrap();
        let (prompts, error) = talk(&folder.path().join("a"), &format!("--behind={wrong}"), &[]);
        assert!(error.unwrap_err().starts_with("--behind: ") && prompts.is_empty(), "{wrong}");
    }
}

#[test]
#[ignore = "is slow: run tests/run.sh"]
fn a_caller_that_a_proxy_names_is_trusted_only_on_request() {
    let both = "--allow scope-forgeable/api:x-shop --allow scope-forgeable/api:x-real-ip";
    for (caller, allow) in [
        ("--caller X-Forwarded-User", "--allow scope-forgeable"),
        ("--caller header:x_forwarded_email", "--allow scope-forgeable"),
        ("--caller header:Forwarded", "--allow scope-forgeable"),
        ("--recipe watch --caller X-Shop,optional:X-Real-IP", both),
        ("--forward-auth http://127.0.0.1:1/who --caller claim:X-Id", ""),
    ] {
        for (behind, wanted) in [("", ""), ("--behind 127.0.0.1", "127.0.0.1")] {
            let (_, printed, trusted) =
                trust(&format!("{LOCAL} --path /pay {caller} {behind} {allow}"), &[]);
            assert_eq!(trusted, wanted, "{caller}");
            assert!(printed.contains("a client can choose its caller"), "{printed}");
        }
    }
}

#[test]
fn an_added_upstream_follows_the_file() {
    let recipe =
        "--recipe form --path /checkout --caller cookie:connect.sid --upstream http://shop.test";
    for (old, behind, keeps) in
        [("keep", "::1", true), ("true", "::1", false), ("true", "none", true)]
    {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("old.yaml");
        talk(&file, &format!("{KEYS} {LOCAL} --behind {behind}"), &[]).1.unwrap();
        let text = fs::read_to_string(&file).unwrap();
        fs::write(&file, text.replace("headers: keep", &format!("headers: {old}"))).unwrap();

        let printed = talk(&file, recipe, &[]).1.unwrap();

        assert_eq!(printed.contains("forwarded_headers: keep"), keeps, "{printed}");
        assert_eq!(printed.contains(NOTE), behind == "none", "{printed}");
        assert!(printed.contains("add `errors: html`"), "{printed}");
        let error = talk(&file, &format!("{recipe} --behind ::1"), &[]).1.unwrap_err();
        assert!(error.contains("leave out --behind"), "{error}");
    }
}

#[test]
fn a_store_without_a_url_gets_a_login_by_following_the_note() {
    for kind in ["postgres", "redis", "etcd"] {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("new.yaml");
        let flags = format!("{KEYS} {LOCAL} --ledger {kind} --store 127.0.0.1:5432");
        let printed = talk(&file, &flags, &[]).1.unwrap();
        let (_, rest) = printed.split_once("if it needs one, write it into ").unwrap();
        fs::write(rest.split(',').next().unwrap().trim_matches('\''), "horse\n").unwrap();
        let text = fs::read_to_string(&file).unwrap();
        let names = ["database:", "user:", "password:"].iter();
        fs::write(&file, names.fold(text, |text, it| text.replace(&format!("# {it}"), it)))
            .unwrap();

        let login = &load(&file).effective()["ledger"][kind];

        assert!(login["user"] == "oncegate" && login["password"].is_string(), "{login}");
    }
    let flags = format!("--for helm {KEYS} {REMOTE} --ledger postgres --store");
    let printed = trust(&format!("{flags} db:5432"), &[]).1;
    assert!(printed.contains("add `--from-file=ledger-password="), "{printed}");
    assert!(!trust(&format!("{flags} postgres://me:a@db/b"), &[]).1.contains("password"));
}
