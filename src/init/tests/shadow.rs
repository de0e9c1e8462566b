//! What `--shadow` writes and prints.

use std::{fs, path::Path};

use super::{
    adding::{JSON, follow},
    answers::assert_has,
    recipes::{RECIPES, load, talk},
};

const API: &str = "--upstream http://api.test";
const KEYS: &str = "--recipe keys --path /pay --caller X-Apikey";
const OPENAPI: &str = "--openapi tests/openapi/bank.json --caller X-Apikey";
const PRODUCTION: &str = "--production --ledger zookeeper --store a:1,b:1,c:1 --heap 1GiB";
const LIVE: &str = "Does your API already take payments?";
const SWITCH: &str = "change `mode: watch` to `mode: protect`";

/// The ways to a new file that [`RECIPES`] lacks.
const OTHER_WAYS: [&str; 9] = [
    OPENAPI,
    "--openapi tests/openapi/shop.yaml --caller X-Apikey --receipts",
    "--path /pay --caller X-Apikey --expect-continue",
    "--path /pay --caller X-Apikey --key-from /order",
    "--path /events --webhook github",
    "--recipe keys --path /pay --path /pay/{id}/capture --caller X-Apikey --receipts",
    "--recipe keys --path /pay --caller X-Apikey --api-keeps-keys 24h --resend-500",
    "--recipe order --path /v1/pay --path /v2/pay --caller X-Apikey --order /id",
    "--recipe stripe-order --path /v1/refunds",
];

/// Returns the prompts, the output and the file. The output has no trace of its folder.
fn init(flags: &str, typed: &[&str]) -> [String; 3] {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("new.yaml");
    let (prompts, printed) = talk(&file, &format!("{API} {flags}"), typed);
    let printed = printed.unwrap_or_else(|error| panic!("{flags}: {error}"));
    let text = fs::read_to_string(&file).unwrap();
    if flags.contains("--for helm") {
        fs::write(&file, gateway_file(&text)).unwrap();
    }
    // The chart opens the admin address to the cluster.
    let mut warnings = load(&file).warnings;
    warnings.retain(|warning| warning.field() != "admin.address");
    assert_eq!(warnings, [], "{flags}");
    [prompts, printed.replace(folder.path().to_str().unwrap(), "."), text]
}

/// What the chart makes of its `config`.
fn gateway_file(values: &str) -> String {
    let lines = values.split_inclusive('\n').skip_while(|line| !line.starts_with("config:"));
    lines.skip(1).take_while(|line| line.starts_with([' ', '\n'])).collect()
}

fn settings(text: &str) -> Vec<&str> {
    text.lines().filter(|line| !line.trim_start().starts_with('#')).collect()
}

/// Asserts that each `idempotency` has gained `mode: watch`, and that no other setting has changed.
fn assert_only_modes_differ(protecting: &str, watching: &str) {
    let mut wanted = Vec::new();
    for line in settings(protecting) {
        wanted.push(line.to_owned());
        if let Some((indentation, _)) = line.split_once("idempotency:") {
            wanted.push(format!("{indentation}  mode: watch"));
        }
    }
    assert_eq!(settings(watching), wanted);
}

fn assert_begins_in_shadow_mode(flags: &str) {
    let [_, _, protecting] = init(flags, &[]);
    let [_, printed, watching] = init(&format!("{flags} --shadow"), &[]);
    assert_only_modes_differ(&protecting, &watching);
    assert_has(&printed, &["nothing is protected yet", SWITCH, "#before-you-protect"]);
    assert!(!printed.contains("--shadow") && !printed.contains("pay.http"), "{printed}");
}

/// Each route that has `idempotency`, with its mode.
fn modes(file: &Path) -> Vec<String> {
    let shown = load(file).effective();
    let mode = |route: &serde_json::Value| {
        Some(format!("{}: {}", route["name"].as_str()?, route["idempotency"]["mode"].as_str()?))
    };
    shown["routes"].as_array().unwrap().iter().filter_map(mode).collect()
}

#[test]
fn the_flag_changes_only_the_mode_of_a_new_file() {
    for flags in [KEYS, "--recipe stripe", OPENAPI, &format!("{KEYS} {PRODUCTION} --for helm")] {
        assert_begins_in_shadow_mode(flags);
    }
}

#[test]
#[ignore = "is slow: run tests/run.sh"]
fn the_flag_changes_only_the_mode_with_each_recipe_and_each_target() {
    let recipes = RECIPES.iter().filter(|recipe| !recipe.starts_with("watch"));
    let recipes = recipes.map(|recipe| format!("--recipe {recipe}"));
    for way in recipes.chain(OTHER_WAYS.map(str::to_owned)) {
        for target in ["", "--for docker", "--for helm"] {
            for ledger in ["", PRODUCTION] {
                assert_begins_in_shadow_mode(&format!("{way} {target} {ledger}"));
            }
        }
    }
}

#[test]
fn the_flag_changes_nothing_with_the_recipe_watch() {
    let flags = KEYS.replace("keys", "watch");
    assert_eq!(init(&format!("{flags} --shadow"), &[]), init(&flags, &[]));
}

#[test]
fn the_dialogue_asks_the_same_questions_and_says_that_refusals_come_later() {
    let typed = ["keys", "/pay", "", "X-Apikey", "none", "none", "none", "no"];
    let [prompts, _, protecting] = init("", &typed);
    let [shadow_prompts, printed, watching] = init("--shadow", &typed);
    assert_eq!(shadow_prompts, prompts);
    assert_only_modes_differ(&protecting, &watching);
    let refusals: Vec<_> = printed.lines().filter(|line| line.contains("gets 400")).collect();
    assert_eq!(refusals.len(), 2, "{printed}");
    assert!(refusals.iter().all(|line| line.starts_with("note: after the switch, ")), "{printed}");
}

#[test]
fn no_operation_of_an_openapi_file_is_called_protected() {
    let [_, protecting, _] = init(OPENAPI, &[]);
    let (_, rest) = protecting.split_once(" in all, ").unwrap();
    let (count, _) = rest.split_once(" protected, 0 unprotected").unwrap();

    let [_, printed, _] = init(&format!("{OPENAPI} --shadow"), &[]);

    let summary = format!(" in all, 0 protected, {count} unprotected ({count} in shadow mode), ");
    assert_has(&printed, &[&summary, "`check --openapi` fails until you switch"]);
}

#[test]
fn the_step_for_the_switch_names_the_file_on_this_machine_and_how_to_apply_it() {
    for (target, apply) in [
        ("", "reload each gateway"),
        ("--for docker", "run `docker restart oncegate`"),
        ("--for helm", "run `helm upgrade`"),
    ] {
        let [_, printed, _] = init(&format!("{KEYS} {target} --shadow"), &[]);
        assert_has(&printed, &[&format!("{SWITCH} in each route of ./new.yaml, and {apply}")]);
    }
}

#[test]
fn a_verifier_comes_with_the_note_that_shadow_mode_does_not_enforce_it() {
    for (flags, has_note) in [
        ("--path /events --webhook stripe --shadow", true),
        ("--path /pay --caller claim:sub --issuer https://id.test --audience a --shadow", true),
        ("--path /events --webhook unverified --shadow", false),
        ("--path /events --webhook stripe", false),
        ("--path /pay --caller X-Apikey --shadow", false),
    ] {
        let [_, printed, _] = init(flags, &[]);
        assert_eq!(printed.contains("keep its own check for good"), has_note, "{flags}: {printed}");
    }
}

#[test]
fn a_file_that_exists_gets_a_watched_route_and_keeps_the_modes_of_its_own() {
    for old in ["watch", "protect", "retire"] {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("old.yaml");
        talk(&file, &format!("{API} {KEYS} --shadow"), &[]).1.unwrap();
        let text = fs::read_to_string(&file).unwrap();
        fs::write(&file, text.replace("mode: watch", &format!("mode: {old}"))).unwrap();

        let flags = format!("{} --shadow", KEYS.replace("/pay", "/later"));
        let printed = talk(&file, &flags, &[]).1.unwrap();

        assert_has(&printed, &["the new routes protect nothing yet", SWITCH, "in each new route"]);
        follow(&file, &printed);
        assert_eq!(modes(&file), [format!("pay: {old}"), "later: watch".to_owned()]);
    }
}

#[test]
#[ignore = "is slow: run tests/run.sh"]
fn each_recipe_that_is_added_to_a_file_differs_only_in_its_mode() {
    for recipe in RECIPES {
        for old in [None, Some(JSON)] {
            let [protecting, watching] = ["", "--shadow"].map(|flag| {
                let folder = tempfile::tempdir().unwrap();
                let file = folder.path().join("old.yaml");
                let first = format!("{API} {}", KEYS.replace("/pay", "/old"));
                match old {
                    Some(text) => fs::write(&file, text).unwrap(),
                    None => drop(talk(&file, &first, &[]).1.unwrap()),
                }
                let printed = talk(&file, &format!("--recipe {recipe} {flag}"), &[]).1.unwrap();
                follow(&file, &printed);
                assert_eq!(load(&file).warnings, [], "{printed}");
                (modes(&file), load(&file).effective()["routes"].to_string())
            });
            let is_right = |mode: &String| mode.ends_with(": watch") || mode == "old: protect";
            assert!(watching.0.iter().all(is_right), "{recipe}: {:?}", watching.0);
            let switched =
                |routes: &str| routes.replace(r#""mode":"watch""#, r#""mode":"protect""#);
            assert_eq!(switched(&watching.1), switched(&protecting.1), "{recipe}");
        }
    }
}

#[test]
fn a_watched_route_never_takes_the_requests_of_a_protected_one() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("old.yaml");
    talk(&file, &format!("{API} {KEYS}"), &[]).1.unwrap();
    for path in ["/pay", "/pay/{id}/capture"] {
        let flags = format!("{} --shadow", KEYS.replace("/pay", path));
        assert_has(&talk(&file, &flags, &[]).1.unwrap_err(), &["`pay` already protects"]);
    }
}

#[test]
fn a_protected_route_never_gets_the_mode_through_an_anchor_of_the_same_name() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("old.yaml");
    talk(&file, &format!("{API} {KEYS}"), &[]).1.unwrap();
    let text = fs::read_to_string(&file).unwrap();
    let (top, _) = text.split_once("routes:\n").unwrap();
    let routes = "\
routes:
  - { name: a, match: { host: a.test, path: /a }, upstream: api, idempotency: &stripe { scope: [X-Apikey] } }
  - { name: pages, match: { path_prefix: /pages }, upstream: api }
  - { name: b, match: { path: /b }, upstream: api, idempotency: { <<: *stripe, namespace: b } }
";
    fs::write(&file, format!("{top}{routes}")).unwrap();

    let error = talk(&file, "--recipe stripe --shadow", &[]).1.unwrap_err();

    assert_has(&error, &["the route `b` would lose its protection", "rename that anchor"]);
}

#[test]
fn a_second_path_for_the_same_orders_shares_the_namespace_also_of_a_watched_route() {
    for flag in ["--shadow", ""] {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("old.yaml");
        talk(&file, &format!("--recipe stripe-order {flag}"), &[]).1.unwrap();

        let flags = "--recipe stripe-order --path /v1/charges --shadow";
        let printed = talk(&file, flags, &[]).1.unwrap();

        assert_has(&printed, &["      namespace: stripe\n"]);
    }
}

#[test]
fn a_person_whose_api_takes_payments_gets_the_file_of_the_flag() {
    let flags = format!("{KEYS} --order /id --health /up {PRODUCTION}");
    let answered = |answer| init(&flags, &["none", "none", "yes", answer]);
    let [prompts, printed, file] = answered("yes");
    assert!(prompts.ends_with(&format!("{LIVE} [no] ")), "{prompts}");
    assert_has(&printed, &["nothing is protected yet"]);
    assert_eq!(file, init(&format!("{flags} --shadow"), &["none", "none", "yes"])[2]);

    let [_, printed, file] = answered("");
    assert!(!printed.contains("--shadow"), "{printed}");
    assert!(!file.contains("mode: watch"), "{file}");
}

#[test]
fn nobody_is_asked_about_shadow_mode_after_a_whole_command_line_or_for_a_provider() {
    for (flags, typed) in [
        (KEYS, &[][..]),
        ("--recipe stripe", &["none", "embedded"]),
        ("--recipe watch --caller X-Apikey", &["/pay", "embedded"]),
    ] {
        assert!(!init(flags, typed)[0].contains(LIVE), "{flags}");
    }
}
