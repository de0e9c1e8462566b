//! The menu, and the files of the recipes.

use std::{cell::RefCell, collections::BTreeMap, fs, path::Path};

use clap::Parser;

use super::{Command, FOLDER, init};
use crate::{
    config::{Setup, render_errors},
    init::{
        draft::Draft,
        files::NewFiles,
        input::Input,
        kind::Kind,
        ledger,
        recipe::{FirstSite, FirstStore, RouteRecipe, WithClientSecret},
        run, token,
    },
};

const API: &str = "--upstream http://127.0.0.1:9000";

/// Each recipe, with the flags that it needs beside `--upstream`.
pub(super) const RECIPES: [&str; 11] = [
    "keys --path /pay --caller X-Api-Key --order /id --amount /sum",
    "order --path /pay --caller X-Api-Key --order /id --decline /state=no,400,422",
    "order --path /pay --caller X-Secret-Key --order form:id --release-html yes --expect-continue",
    "form --path /pay --caller cookie:connect.sid --amount form:sum",
    "stripe --order form:metadata[id]",
    "stripe-order --order form:metadata[id]",
    "paypal",
    "adyen --health /up",
    "square",
    "webhook --path /pay --webhook stripe",
    "watch --path /pay --caller claim:sub --issuer https://id.test --audience a",
];

/// Returns the prompts, and the output or the error. All `typed` lines must be asked for.
pub(super) fn talk(file: &Path, flags: &str, typed: &[&str]) -> (String, Result<String, String>) {
    let start = ["init", "--config", file.to_str().unwrap()];
    let command = match Command::try_parse_from(start.into_iter().chain(flags.split_whitespace())) {
        Ok(command) => command,
        Err(error) => return (String::new(), Err(error.to_string())),
    };
    let (typed, prompts) = (RefCell::new(typed.iter()), RefCell::new(String::new()));
    let output = run(
        &command.init,
        Path::new(FOLDER),
        &BTreeMap::new(),
        &|prompt| {
            prompts.borrow_mut().push_str(prompt);
            typed.borrow_mut().next().map(ToString::to_string)
        },
        &|| false,
    );
    assert_eq!(typed.borrow_mut().next(), None, "{prompts:?} {output:?}");
    (prompts.take(), output.map_err(|error| error.to_string()))
}

pub(super) fn load(file: &Path) -> Setup {
    let loaded =
        Setup::load(file, &WithClientSecret(&BTreeMap::new())).and_then(Setup::without_dangers);
    loaded.unwrap_or_else(|errors| panic!("{}", render_errors(&errors)))
}

/// Returns the prompts, and the file or the error.
fn written(flags: &str, typed: &[&str]) -> (String, String) {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("new.yaml");
    let (prompts, output) = talk(&file, flags, typed);
    assert_eq!(file.exists(), output.is_ok(), "{output:?}");
    (prompts, output.map_or_else(|error| error, |_| fs::read_to_string(file).unwrap()))
}

#[test]
#[ignore = "is slow: run tests/run.sh"]
fn each_recipe_works_with_each_ledger_without_warnings() {
    let store = |kind, address: &str| {
        Some(FirstStore { kind, address: address.into(), is_synchronous: kind == "postgres" })
    };
    let stores = [
        None,
        store("zookeeper", "a:1,b:1,c:1"),
        store("postgres", "127.0.0.1:1"),
        store("redis", "redis://:horse@127.0.0.1"),
        store("etcd", "127.0.0.1:1"),
    ];
    for recipe in RECIPES {
        let words = format!("init --recipe {recipe} {API}");
        let arguments = Command::try_parse_from(words.split(' ')).unwrap().init;
        let (kind, variables) = (arguments.recipe.unwrap(), BTreeMap::new());
        let environment = WithClientSecret(&variables);
        let input = Input::new(&|_| None, &|| false);
        let mut draft = Draft::new(kind, &arguments, &environment, &input);
        draft.complete(kind, None).unwrap();
        draft.recipe.finished().unwrap();
        let has_cookies = draft.recipe.get("replay_cookies").is_some();
        for store in &stores {
            let folder = tempfile::tempdir().unwrap();
            let file = folder.path().join("new.yaml");
            let site = FirstSite {
                folder: Path::new(FOLDER),
                store: store.as_ref(),
                has_cookies,
                ..arguments.site()
            };
            let mut files = NewFiles::next_to(&file);
            ledger::create_secrets(site, &mut files).unwrap();
            token::create(None, &mut files).unwrap();
            files.finish(&token::add(&draft.recipe.text_in(site), false, None)).unwrap();
            let setup = load(&file);
            assert_eq!(setup.warnings, [], "{recipe} {store:?}");
            assert_eq!(setup.upstreams[0].endpoints[0].port, 9000, "{recipe}");
        }
    }
}

#[test]
fn an_edit_that_finds_nothing_is_an_error() {
    type Edit = fn(&mut RouteRecipe);
    let edits: [(&str, Edit); 7] = [
        ("scope", |recipe| recipe.set("scope", "none")),
        ("key", |recipe| recipe.remove("key")),
        ("key", |recipe| recipe.add_after("key", "required: false")),
        ("response_rules", |recipe| recipe.add_below("response_rules", "- {}")),
        ("each charge", |recipe| recipe.replace("each charge", "each refund")),
        ("references", |recipe| recipe.set_reference("order", Some("/id"))),
        ("store_key", RouteRecipe::keep_names),
    ];
    for (sought, edit) in edits {
        let mut recipe = RouteRecipe::new("routes:\n  - name: a\n    upstream: api\n");
        assert!(recipe.finished().is_ok());
        edit(&mut recipe);
        // A later edit that works doesn't hide it.
        recipe.set("name", "b");
        let error = recipe.finished().unwrap_err();
        assert!(error.to_string().starts_with(&format!("the recipe lacks `{sought}`;")), "{error}");
        assert!(!error.is_usage());
    }
}

#[test]
fn the_last_step_is_to_try_the_file_or_to_read_the_report() {
    for (recipe, last) in [("keys", "--request pay.http"), ("watch", " report --config ")] {
        let folder = tempfile::tempdir().unwrap();
        let flags = format!("--recipe {recipe} {API} --path /pay --caller X-Apikey");
        let printed = talk(&folder.path().join("new.yaml"), &flags, &[]).1.unwrap();
        assert!(printed.lines().last().unwrap().contains(last), "{printed}");
    }
}

#[test]
fn the_files_of_the_recipes_for_an_own_api_pass_as_they_are() {
    let secret = "b2xkIHNlY3JldCBvZiB0aGlydHktdHdvIGJ5dGVzISE=";
    let secrets = ["KEY_SECRET", "ANSWER_SECRET"].map(|name| (name.to_owned(), secret.to_owned()));
    let environment = BTreeMap::from(secrets);
    for kind in [Kind::Keys, Kind::Order, Kind::Form, Kind::Webhook, Kind::Watch] {
        let recipe = kind.recipe();
        let recipe = recipe.finished().unwrap();
        let text = format!(
            "listen: {{ address: '127.0.0.1:1' }}\nadmin: {{ address: '127.0.0.1:2', token: {secret} }}\n\
             allow: [ledger-memory, ledger-embedded]\nledger: {{ kind: embedded, embedded: {{ durability: memory }} }}\n{recipe}"
        );
        let setup = Setup::parse("", text.as_bytes(), &WithClientSecret(&environment));
        assert_eq!(setup.and_then(Setup::without_dangers).unwrap().warnings, []);
    }
}

#[test]
fn key_from_and_webhook_write_the_files_of_their_recipes() {
    for (short, long) in [
        ("--caller X-Apikey --key-from /id", "--caller X-Apikey --recipe order --order /id"),
        (
            "--allow order-scope --caller cookie:sessionid --key-from form:id --method POST,PUT --decline 400 --amount form:sum",
            "--allow order-scope --caller cookie:sessionid --recipe order --order form:id --method POST,PUT --decline 400 --amount form:sum",
        ),
        ("--webhook github", "--recipe webhook --webhook github"),
    ] {
        let [short, long] = [short, long].map(|flags| init(&format!("--path /pay {flags}"), &[]));
        assert!(short.contains("store_key: always"), "{short}");
        assert_eq!(short, long);
    }
}

#[test]
fn flags_without_a_recipe_write_the_expected_files() {
    for (flags, expected) in [
        (
            "--path /carts/{cart}/pay --caller X-Apikey --key-from path:cart --ledger postgres \
             --store db:5432 --synchronous-standby",
            include_str!("expected/key-from.yaml"),
        ),
        ("--path /events --webhook hmac", include_str!("expected/webhook.yaml")),
        (
            "--path / --caller claim:sub --issuer https://id.test --audience a --receipts --health /up",
            include_str!("expected/receipts.yaml"),
        ),
    ] {
        assert_eq!(init(flags, &[]), expected);
    }
    let expected = init("--path /v1/charges --caller X-Api-Key", &[]);
    for (flags, typed) in [
        ("", &["", "", "", "", ""][..]),
        (
            "",
            &["http://127.0.0.1:9000", "1", "127.0.0.1:9000", "http://127.0.0.1:9000", "", "", ""],
        ),
        (API, &["[keys]", "/v1/charges", "header", "X-Api-Key"]),
        ("", &["keys", "", "", "", "", "", "", ""]),
    ] {
        assert_eq!(written(flags, typed).1, expected, "{flags} {typed:?}");
    }
}

#[test]
fn the_installed_file_has_what_init_writes() {
    let text = init("--path /v1/charges --caller X-Api-Key", &[]);
    // A service has no folder of its own to start in.
    let text = text.replace("charges", "payments").replace(FOLDER, "/var/lib/oncegate");
    // An upgrade replaces an unedited file, and must not let a key run again that was stored before.
    let text = text.replace("responses: { \"428\"", "# ").replace("key_secret: ", "# ");
    let [installed, written] = [include_str!("../../../config/oncegate.yaml"), &text]
        .map(|text| text.replace("${file:private/admin-token}", "0123456789abcdef0123"))
        .map(|text| Setup::parse("", text.as_bytes(), &BTreeMap::new()).unwrap().config);
    assert_eq!(installed, written);
}

#[test]
#[ignore = "is slow: run tests/run.sh"]
fn a_recipe_keeps_names_unless_a_key_may_be_a_secret() {
    for recipe in RECIPES {
        let (prompts, text) = written(&format!("--recipe {recipe} {API}"), &[]);
        let may_be_secret = recipe.starts_with("keys") || recipe.starts_with("watch");
        assert_eq!(text.contains("store_key: always"), !may_be_secret, "{recipe}: {text}");
        assert!(!prompts.contains("Keep them?"), "{prompts}");
    }
    let flags = format!("--recipe keys {API} --path /pay --caller X-Apikey");
    for (answer, wanted) in [("", "store_key: true"), ("yes", "store_key: always")] {
        let (_, text) = written(&flags, &["", "", "", answer]);
        assert!(text.contains(wanted) && text.matches("store_key").count() == 1, "{text}");
    }
}

#[test]
fn the_menu_takes_names_and_numbers_and_explains_a_wrong_answer() {
    for (flags, typed, reason, wanted) in [
        ("", &["0", "11", "orders", "5"][..], "not in the list", "name: invoices"),
        ("", &["Adyen", "adyen.test", "https://live.test"], "no scheme", "https://live.test"),
        ("--path /pay", &["stripe", "10", "", ""], "can't use --path", "mode: watch"),
        ("", &["9", "", "paypal", "github", ""], "write one of", "/webhooks/github"),
        ("", &["3", "", "", "PHPSESSID", "form:cvv", "", ""], "card data", "cookie:PHPSESSID"),
    ] {
        let (prompts, text) = written(flags, typed);
        assert!(prompts.starts_with("What gets paid twice?\n   1  keys"), "{prompts}");
        assert!(prompts.contains(reason) && text.contains(wanted), "{prompts}\n{text}");
    }
}

#[test]
#[ignore = "is slow: run tests/run.sh"]
fn the_dialogue_of_an_order_refuses_each_answer_that_could_pay_twice_or_never() {
    let typed = [
        &["order", ""][..],
        &["/pay/*", "/pay/{id}"],
        &["FETCH", "get"],
        &["", "id", "path:other", "/id", "path:id"],
        &["X Id", "claim:sub", "jwt", "https://id.test", "", ""],
        &["500", "200", "409", "424", "4xx", "/state=Pending", "400, 402, /state=declined"],
        &["/card/number", "query:sum"],
    ];
    let (_, text) = written("", &typed.concat());
    for wanted in [
        r#"match: { path: "/pay/{id}", methods: [GET, HEAD] }"#,
        r#"key: { from: "path:id", client_key: ignore }"#,
        r#"responses: { "400": release, "402": release, "405": release, "#,
        "- { status: 2xx, body: { /state: declined }, then: release }",
        r#"references: { order: "path:id", amount: "query:sum", caller: scope }"#,
        "verifier: callers",
    ] {
        assert!(text.contains(wanted), "{wanted}\n{text}");
    }
}

#[test]
fn only_a_placeholder_that_names_an_order_is_suggested_as_the_key() {
    for (path, wanted) in [
        ("/{lang}/orders/:id/payments/{attempt}", "Which applies? [path:id] "),
        ("/{lang}/checkout/", "Which applies? "),
    ] {
        let (prompts, _) =
            written(&format!("--recipe order {API} --method POST --path {path}"), &[]);
        assert!(prompts.ends_with(wanted), "{prompts}");
    }
}

#[test]
fn a_200_with_html_frees_an_order_only_after_a_yes() {
    let flags = "--recipe order --path /pay --order form:id --caller X-Apikey";
    for (flag, frees) in [("", false), (" --release-html no", false), (" --release-html yes", true)]
    {
        let text = super::answers::typed(&format!("{flags}{flag}"), &[]);
        assert!(text.contains("upstreams:") && !text.contains("HTML"), "{text}");
        assert_eq!(text.contains("text/html"), frees, "{text}");
    }
}

#[test]
#[ignore = "is slow: run tests/run.sh"]
fn an_answer_never_becomes_another_setting() {
    let flags = format!("--recipe order {API} --path /pay --caller X-Apikey --method POST");
    for odd in [r#"a" } # b"#, r"${HOME}: {\", "null"] {
        let folder = tempfile::tempdir().unwrap();
        let (file, pointer) = (folder.path().join("new.yaml"), &*format!("/{odd}"));
        let quoted = &format!("/'{odd}'");
        talk(&file, &flags, &[quoted, &format!("/state='{odd}'"), quoted]).1.unwrap();
        let shown = load(&file).effective();
        let rules = &shown["routes"][0]["idempotency"];
        // The effective configuration is written as a file would have it.
        let text = rules.to_string().replace("$${", "${");
        let count = text.matches(&serde_json::Value::from(pointer).to_string()).count();
        assert_eq!((count, &rules["mode"]), (3, &"protect".into()), "{text}");
        assert!(text.contains(&format!("\"/state\":{}", serde_json::Value::from(odd))), "{text}");
    }
}

#[test]
fn a_flag_that_a_recipe_cannot_use_is_an_error() {
    for (flags, wanted) in [
        ("--recipe stripe --path /pay", "can't use --path"),
        ("--recipe paypal --caller X-Apikey", "can't use --caller"),
        ("--recipe form --issuer https://id.test", "can't use --issuer"),
        ("--recipe keys --key-from /id", "only for: order, stripe-order"),
        ("--recipe order --receipts", "can't use --receipts"),
        ("--recipe order --webhook stripe", "can't use --webhook"),
        ("--recipe watch --openapi tests/openapi/bank.json", "can't use --openapi"),
        ("--recipe keys --decline 402", "can't use --decline"),
        ("--recipe stripe --host a.test", "only for a file that exists"),
        ("--recipe form --path /pay --caller none", "--caller: without a caller"),
        ("--recipe order --path /pay --caller X-Apikey", "--order is missing"),
        (
            "--recipe order --path /a --caller X-Secret-Key --order /id --release-html yes",
            "in a form",
        ),
        ("--path /pay --caller X-Apikey --amount /sum", "--amount: needs --recipe"),
        ("--order /id", "--order: needs --recipe"),
        ("--key-from /id --key X-Key", "can't use --key"),
        ("--webhook stripe --decline 402", "can't use --decline"),
    ] {
        let (_, error) = written(&format!("{flags} {API}"), &[]);
        assert!(error.contains(wanted), "{flags}: {error}");
    }
}
