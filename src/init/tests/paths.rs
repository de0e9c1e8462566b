//! Several `--path` flags, in a new file and in one that exists.

use std::{collections::BTreeSet, path::Path};

use http::Method;

use super::{
    adding::follow,
    answers::{assert_has, typed},
    recipes::{load, talk},
};

const API: &str = "--upstream http://127.0.0.1:9000";
const KEYS: &str = "--recipe keys --caller X-Apikey";
const ORDER: &str = "--recipe order --caller X-Apikey --order /id";

/// The namespace of a POST to each of the `paths`, or `-` if it has none.
fn namespaces(file: &Path, paths: &str) -> String {
    let setup = load(file);
    assert_eq!(setup.warnings, []);
    let finder = setup.finder();
    let namespace = |path: &str| {
        let route = &setup.routes[finder.find(&Method::POST, "", path).unwrap()];
        let rules = route.idempotency.as_ref().or(route.watched.as_ref());
        rules.map_or_else(|| "-".to_owned(), |it| String::from(&*it.namespace))
    };
    paths.split(' ').map(namespace).collect::<Vec<_>>().join(" ")
}

#[test]
fn each_path_gets_a_route_and_a_namespace() {
    let verified = "--issuer https://id.test --audience a --caller claim:sub";
    for (flags, paths, requests, wanted) in [
        (
            "--caller X-Apikey",
            "/v1/charges /v1/refunds",
            "/v1/charges /v1/refunds/1 /",
            "charges refunds -",
        ),
        (verified, "/pay /back", "/pay /back /", "pay back -"),
        (KEYS, "/v1/pay /v2/pay", "/v1/pay /v2/pay", "pay pay"),
        ("--caller X-Apikey", "/pay /v2/pay /v2/back", "/pay /v2/pay /v2/back", "pay pay back"),
        ("--recipe watch --caller X-Apikey", "/v1/pay /v2/pay", "/v1/pay /v2/pay", "pay pay"),
        (
            "--recipe form --caller cookie:connect.sid",
            "/v1/pay /v2/pay",
            "/v1/pay /v2/pay",
            "pay pay",
        ),
        (KEYS, "/pay /pay/{id}/back", "/pay/1 /pay/1/back", "pay back"),
        (KEYS, "/pay/{id}/back /send", "/pay/1/back/x /send/x", "- send"),
        (KEYS, "/pay /", "/pay /other", "pay protected"),
        (ORDER, "/v1/pay /v2/pay /back", "/v1/pay /v2/pay /back /back/x", "pay pay back -"),
        (
            ORDER,
            "/pay /v1.1/pay /api/v2beta1/pay /api/V3/pay",
            "/pay /v1.1/pay /api/v2beta1/pay /api/V3/pay",
            "pay pay pay-3 pay-3",
        ),
        (
            ORDER,
            "/v1/orders/pay /v2/invoices/pay /vip/orders/pay",
            "/v1/orders/pay /v2/invoices/pay /vip/orders/pay",
            "pay pay-2 pay-3",
        ),
        ("--recipe watch --caller X-Apikey", "/pay /back", "/pay /back /", "pay back -"),
        ("--recipe form --caller cookie:connect.sid", "/pay /give", "/pay /give /", "pay give -"),
    ] {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("new.yaml");
        let flags = format!("{API} {flags} --path {}", paths.replace(' ', " --path "));
        talk(&file, &flags, &[]).1.unwrap_or_else(|error| panic!("{flags}: {error}"));
        assert_eq!(namespaces(&file, requests), wanted, "{flags}");
    }
}

#[test]
fn each_route_gets_all_answers() {
    let flags =
        format!("{KEYS} --path /pay --path /back --method PUT --key X-Key --api-keeps-keys 1d");
    let text = typed(&flags, &["/id", "none", "yes"]);
    for setting in [
        "methods: [PUT]",
        "header: X-Key",
        "references: { order: /id, caller: scope }",
        "      store_key: always",
        "unknown_outcome: { retry:",
    ] {
        assert_eq!(text.matches(setting).count(), 2, "{setting}: {text}");
    }
}

#[test]
fn each_comment_stands_once_and_a_sign_in_an_answer_is_no_comment() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("new.yaml");
    let production =
        "--production --ledger etcd --store a:1 --allow ledger-auth --api-keeps-keys 1d";
    let flags = format!("{KEYS} --order /'no#1' --path /pay --path /back");
    talk(&file, &format!("{API} {flags} {production}"), &[]).1.unwrap();
    let written = std::fs::read_to_string(&file).unwrap();
    let added = talk(&file, &flags.replace("--path /", "--path /v2/"), &[]).1.unwrap();

    for text in [written, added] {
        let comments: Vec<_> = text.lines().filter_map(|line| line.split_once(" # ")).collect();
        let distinct: BTreeSet<_> = comments.iter().map(|(_, comment)| comment).collect();
        assert!(distinct.len() >= 7 && distinct.len() == comments.len(), "{text}");
        for setting in ["order: \"/no#1\",", "store_key: always"] {
            assert_eq!(text.matches(setting).count(), 2, "{setting}: {text}");
        }
    }
}

#[test]
fn a_path_that_cannot_get_a_route_is_refused() {
    for (flags, wanted) in [
        (format!("{KEYS} --path /pay --path /pay/"), "the same requests as an earlier path"),
        (format!("{KEYS} --path /pay --path back"), "--path: "),
        (format!("{KEYS} --path /pay/{{id}} --path /back --order path:id"), "--path: "),
        (format!("{KEYS}{}", " --path /a".repeat(101)), "over 100 times"),
        ("--webhook stripe --path /a --path /b".to_owned(), "takes one path"),
        (
            "--recipe stripe-order --path /v1/charges --path /v1/refunds".to_owned(),
            "takes one path",
        ),
    ] {
        let text = typed(&flags, &[]);
        assert_has(&text, &[wanted]);
        assert!(!text.contains("\nroutes:"), "{text}");
    }
}

#[test]
fn several_paths_can_be_added_to_a_file() {
    let other_header = format!("{KEYS} --key X-Key");
    for (first, recipe, wanted) in [
        (KEYS, KEYS, "pay back pay"),
        (ORDER, ORDER, "pay back pay"),
        (KEYS, ORDER, "pay back pay-2"),
        (ORDER, KEYS, "pay back pay-2"),
        (KEYS, other_header.as_str(), "pay back pay-2"),
        (KEYS, "--recipe keys --caller X-Api-Key", "pay back pay-2"),
    ] {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("old.yaml");
        talk(&file, &format!("{API} {first} --path /v1/pay"), &[]).1.unwrap();

        let printed = talk(&file, &format!("{recipe} --path /back --path /v2/pay"), &[]).1;
        follow(&file, &printed.unwrap());

        assert_eq!(namespaces(&file, "/v1/pay /back /v2/pay"), wanted, "{first}, then {recipe}");
    }
}

#[test]
fn a_later_version_of_a_path_gets_the_namespace_of_its_own_orders() {
    for shadow in ["", "--shadow"] {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("old.yaml");
        let first = "--path /v1/orders/pay --path /v1/invoices/pay";
        talk(&file, &format!("{API} {ORDER} {first} {shadow}"), &[]).1.unwrap();

        let later = "/v2/invoices/pay /v2/orders/pay /v2/carts/pay";
        let flags = format!("{ORDER} --path {}", later.replace(' ', " --path "));
        follow(&file, &talk(&file, &flags, &[]).1.unwrap());

        assert_eq!(namespaces(&file, "/v1/invoices/pay /v1/orders/pay"), "pay-2 pay");
        assert_eq!(namespaces(&file, later), "pay-2 pay pay-3");
    }
}
