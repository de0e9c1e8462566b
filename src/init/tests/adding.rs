//! Adds recipes to a file that exists, by following what `init` prints.

use std::{fs, path::Path};

use http::Method;

use super::{
    names_in,
    recipes::{RECIPES, load, talk},
};

const KEYS: &str = "--upstream http://127.0.0.1:9000 --path /v1/charges --caller X-Api-Key";

/// It already has most names that the recipes use.
const CROWDED: &str = "\
allow:
- ledger-memory
- ledger-embedded
listen: { address: '127.0.0.1:1' }
admin: { address: '127.0.0.1:2', token: 0123456789abcdef0123 }
ledger: { kind: embedded, embedded: { durability: memory } }
verifiers:
    stripe: { webhook: { sender: stripe, secrets: ['${WEBHOOK_SECRET}'] } }
upstreams: { api: { endpoints: 'http://127.0.0.1:3' }, stripe: { endpoints: 'http://127.0.0.1:4' } }
routes:
-   name: pay
    match: { path: /events }
    upstream: stripe
    idempotency: { verifier: stripe, namespace: stripe }
- { name: stripe, match: { path: /old }, upstream: api, idempotency: { scope: [X-Apikey], namespace: pay } }
- { name: rest, match: { path_prefix: / }, upstream: api }";

pub(super) const JSON: &str = r#"{"allow": ["ledger-memory", "ledger-embedded"], "listen": {"address": "127.0.0.1:1"},
"admin": {"address": "127.0.0.1:2", "token": "0123456789abcdef0123"}, "ledger": {"kind": "embedded", "embedded": {"durability": "memory"}},
"upstreams": {"api": {"endpoints": "http://127.0.0.1:9000"}},
"routes": [{"name": "all", "match": {"path_prefix": "/"}, "upstream": "api"}]}"#;

/// Takes each step, as a person would.
pub(super) fn follow(file: &Path, printed: &str) {
    let text = fs::read_to_string(file).unwrap();
    let mut lines: Vec<_> = text.lines().map(str::to_owned).collect();
    let paragraphs: Vec<_> = printed.split("\n\n").collect();
    for pair in paragraphs.windows(2) {
        let step = pair[0].split_once(". ").filter(|it| it.0.parse::<u8>().is_ok());
        let (step, text) = (step.map_or("", |it| it.1), pair[1]);
        let numbers: Vec<usize> = step.split([' ', ',']).flat_map(str::parse).collect();
        match step.split(' ').next() {
            Some("Before") => lines.insert(numbers[0] - 1, text.to_owned()),
            Some("Replace") => text.clone_into(&mut lines[numbers[0] - 1]),
            Some("In") => lines[numbers[0] - 1].insert_str(numbers[1] - 1, text),
            Some("Create") => {
                let ended = std::process::Command::new("sh").args(["-ec", text]).status();
                assert!(ended.unwrap().success(), "{text}");
            }
            Some(_) | None => {}
        }
    }
    fs::write(file, lines.join("\n")).unwrap();
}

#[test]
#[ignore = "is slow: run tests/run.sh"]
fn each_recipe_can_be_pasted_into_a_file_and_leaves_its_routes_alone() {
    // Each layout gets a recipe with `allow`, and one with secrets or a verifier.
    let layouts = [Some(CROWDED), Some(JSON), None].into_iter().cycle();
    for (recipe, old) in RECIPES.into_iter().zip(layouts) {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("old.yaml");
        match old {
            Some(text) => fs::write(&file, text).unwrap(),
            None => drop(talk(&file, KEYS, &[]).1.unwrap()),
        }
        let (text, before) = (fs::read_to_string(&file).unwrap(), load(&file));
        let names = names_in(folder.path());
        let port = if recipe.contains("--path") { 9000 } else { 9001 };
        let upstream = format!("--upstream http://127.0.0.1:{port}");
        let printed = talk(&file, &format!("--recipe {recipe} {upstream}"), &[]).1;
        let printed = printed.unwrap_or_else(|error| panic!("{recipe}: {error}\n{text}"));
        assert_eq!(fs::read_to_string(&file).unwrap(), text);
        assert_eq!(names_in(folder.path()), names);

        follow(&file, &printed);
        let after = load(&file);
        assert_eq!(after.warnings, [], "{printed}");
        for path in ["/v1/charges", "/events", "/old", "/other", "/v1/payment_intents"] {
            let [one, other] = [&before, &after].map(|setup| {
                let route = &setup.routes[setup.finder().find(&Method::POST, "", path).unwrap()];
                let keys = route.idempotency.as_ref().map(|it| (&it.namespace, &it.scope));
                (&route.name, keys, &setup.upstream_of(route).name)
            });
            assert_eq!(one, other, "{printed}");
        }
        let host = format!("{}.localhost", recipe.split([' ', '-']).next().unwrap());
        let new = &after.routes[after.finder().find(&Method::POST, &host, "/pay").unwrap()];
        assert!(before.routes.iter().all(|old| old.name != new.name), "{printed}");
        assert_eq!(after.upstream_of(new).endpoints[0].port, port);
        if let Some(new) = &new.idempotency {
            let mut old = before.routes.iter().filter_map(|it| it.idempotency.as_ref());
            assert!(old.all(|old| old.namespace != new.namespace), "{printed}");
        }
    }
}

#[test]
fn a_file_can_grow_from_watching_to_keys_to_a_provider_and_its_webhook() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("old.yaml");
    talk(&file, &format!("--recipe watch {KEYS}"), &[]).1.unwrap();
    for (recipe, wanted) in [
        ("keys --path /v1/charges --caller X-Apikey", "delete the route `charges`"),
        ("stripe", " reload --config "),
        ("webhook --webhook stripe --path /hooks", "start it with the new variable"),
    ] {
        let printed = talk(&file, &format!("--recipe {recipe}"), &[]).1.unwrap();
        assert!(printed.contains(wanted) && !printed.contains("warning"), "{printed}");
        follow(&file, &printed);
    }
    let setup = load(&file);
    for (host, upstream) in [("", "api"), ("stripe.localhost", "stripe")] {
        let route = &setup.routes[setup.finder().find(&Method::POST, host, "/hooks").unwrap()];
        assert!(route.idempotency.is_some() && *setup.upstream_of(route).name == *upstream);
    }
}

#[test]
#[ignore = "is slow: run tests/run.sh"]
fn a_provider_raises_a_drain_that_is_too_short_and_shortens_none() {
    for (old, timeout, is_raised, seconds) in [
        ("", "80s", false, 90),
        ("", "20s", true, 90),
        (
            "drain_timeout: 80s
",
            "20s",
            true,
            90,
        ),
        (
            "drain_timeout: 5m
",
            "80s",
            false,
            300,
        ),
    ] {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("old.yaml");
        let text = CROWDED.replace("upstreams:", &format!("{old}upstreams:"));
        let text = text.replace("endpoints:", &format!("request_timeout: {timeout}, endpoints:"));
        fs::write(&file, text).unwrap();
        let printed = talk(&file, "--recipe stripe", &[]).1.unwrap();
        assert_eq!(printed.contains("raise the stop timeout"), is_raised, "{printed}");
        follow(&file, &printed);
        let after = load(&file);
        assert_eq!((after.drain_timeout.as_secs(), after.warnings.len()), (seconds, 0));
    }
}

#[test]
fn a_recipe_that_would_take_protected_requests_is_refused() {
    for (old, new, wanted) in [
        (
            KEYS,
            "order --path /v1/charges/{id} --caller X-Apikey --order path:id",
            "already protects",
        ),
        (KEYS, "watch --path /v1/charges --caller X-Apikey", "already protects"),
        (
            "--recipe stripe --upstream http://127.0.0.1:9000",
            "stripe-order --upstream http://127.0.0.1:9000",
            "already protects",
        ),
        (KEYS, "form --ledger etcd", "has its ledger"),
        (KEYS, "stripe --host 127.0.0.1", "--host: "),
    ] {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("old.yaml");
        talk(&file, old, &[]).1.unwrap();
        let error = talk(&file, &format!("--recipe {new}"), &[]).1.unwrap_err();
        assert!(error.contains(wanted), "{new}: {error}");
    }
}

#[test]
fn only_a_choice_from_the_menu_goes_on_with_a_file_that_exists() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("old.yaml");
    fs::write(&file, CROWDED).unwrap();
    for (flags, typed) in [(KEYS, &[][..]), ("", &[]), ("", &["http://127.0.0.1"])] {
        assert!(talk(&file, flags, typed).1.unwrap_err().contains("exists already"));
    }
    let printed = talk(&file, "", &["webhook", "stripe", "github", ""]).1.unwrap();
    for wanted in ["upstream: stripe\n", "${WEBHOOK_SECRET_2}", "set WEBHOOK_SECRET_2 "] {
        assert!(printed.contains(wanted), "{printed}");
    }
}

#[test]
fn a_new_route_keeps_names_if_the_other_routes_do_and_nobody_says_no() {
    let always = "--recipe order --upstream http://127.0.0.1:9000 --path /pay --caller X-Secret-Key --order /id";
    for (old, recipe, typed, wanted) in [
        (always, "keys", &[][..], "always"),
        (always, "watch", &[], "always"),
        (always, "keys", &["api", "none", "none", ""], "always"),
        (always, "keys", &["api", "none", "none", "no"], "true"),
        (KEYS, "keys", &[], "true"),
    ] {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("old.yaml");
        talk(&file, old, &[]).1.unwrap();
        let flags = format!("--recipe {recipe} --path /back --caller X-Secret-Key --order /id");
        let printed = talk(&file, &flags, typed).1.unwrap();
        assert!(printed.contains(&format!("      store_key: {wanted} ")), "{printed}");
        assert_eq!(printed.contains("will find no completed"), wanted == "true", "{printed}");
    }
}

#[test]
fn a_retired_route_only_decides_about_names_if_each_route_is_retired() {
    for (old, wanted) in [
        (["mode: retire, store_key: true", "store_key: always"], "always"),
        (["mode: retire, store_key: true", "mode: watch, store_key: always"], "always"),
        (["mode: retire, store_key: always", "store_key: true"], "true"),
        (["mode: retire, store_key: always", "mode: retire, store_key: always"], "always"),
        (["mode: retire, store_key: true", "mode: retire, store_key: always"], "true"),
    ] {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("old.yaml");
        talk(&file, KEYS, &[]).1.unwrap();
        let text = fs::read_to_string(&file).unwrap();
        let routes = ["a", "b"].into_iter().zip(old).map(|(name, rules)| {
            format!(
                "  - {{ name: {name}, match: {{ path: /{name} }}, upstream: api, \
                 idempotency: {{ scope: [X-Apikey], {rules} }} }}\n"
            )
        });
        let (top, _) = text.split_once("routes:\n").unwrap();
        fs::write(&file, format!("{top}routes:\n{}", routes.collect::<Vec<_>>().concat())).unwrap();

        let printed =
            talk(&file, "--recipe keys --path /new --caller X-Secret-Key", &[]).1.unwrap();

        assert!(printed.contains(&format!("      store_key: {wanted} ")), "{old:?}: {printed}");
    }
}
