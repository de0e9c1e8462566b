//! The files of `--production`. `tests/zookeeper/production.rs` and `tests/chart/init.sh` run them.

use std::{collections::BTreeMap, fs, os::unix::fs::PermissionsExt};

use super::{
    answers::{assert_has, typed},
    init, init_in, names_in,
    recipes::{RECIPES, load, talk},
};
use crate::config::Setup;

const KEYS: &str = "--recipe keys --path /pay --caller X-Apikey --order /id --amount /sum";
const ZOOKEEPER: &str = "--ledger zookeeper --store a:1,b:1,c:1";
const ETCD: &str = "--ledger etcd --store a:1 --allow ledger-auth";
const QUESTION: &str = "Is this file for production?";
const NO_ORDER: &str = "`keys reconcile` needs the order";
const ALWAYS: &str = "      store_key: always";

#[test]
fn each_shared_ledger_gets_an_operator_whose_address_can_be_open() {
    let zookeeper = &*format!("{ZOOKEEPER} --heap 1GiB");
    let [etcd, redis] = ["--ledger etcd --store 127.0.0.1:1", "--ledger redis --store 127.0.0.1:1"];
    for ledger in [zookeeper, "--ledger postgres", etcd, redis] {
        let folder = tempfile::tempdir().unwrap();
        let printed = init_in(folder.path(), &format!("--production {ledger}")).unwrap();

        let (file, token) =
            (folder.path().join("new.yaml"), folder.path().join("private/admin-token"));
        let (text, secret) =
            (fs::read_to_string(&file).unwrap(), fs::read_to_string(&token).unwrap());
        assert_has(
            &printed,
            &["ledger init --config", "keys list --state unknown --config", NO_ORDER],
        );
        assert!(!printed.contains("ledger.id") && !printed.contains("warning"), "{printed}");
        assert!(!printed.contains(secret.trim()) && !text.contains(secret.trim()));
        assert_eq!(token.metadata().unwrap().permissions().mode() & 0o077, 0);
        assert_eq!(text.contains("\n    root: /dedup "), ledger == zookeeper, "{text}");
        assert!(!text.contains("create:") && !printed.contains("--init"), "{printed}{text}");
        let open = BTreeMap::from([("ADMIN".to_owned(), "0.0.0.0:9090".to_owned())]);
        let setup = Setup::load(&file, &open).unwrap();
        assert!(setup.admin.address.ip().is_unspecified());
        assert_eq!(setup.operators.accounts[0].token.expose(), secret.trim().as_bytes());
        assert_eq!(setup.suggestions, [""; 0]);
    }
}

#[test]
#[ignore = "is slow: run tests/run.sh"]
fn each_route_of_each_recipe_keeps_its_names() {
    let others = [
        "--openapi tests/openapi/bank.json --caller X-Apikey",
        "--path /a --path /b --caller X-Apikey",
    ];
    let recipes = RECIPES.map(|recipe| format!("--recipe {recipe}"));
    for flags in recipes.iter().map(String::as_str).chain(others) {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("new.yaml");
        let flags = format!(
            "{flags} --upstream http://127.0.0.1:9000 --production {ZOOKEEPER} --heap 1GiB"
        );
        talk(&file, &flags, &[]).1.unwrap();

        let setup = load(&file);
        let rules =
            setup.routes.iter().filter_map(|it| it.idempotency.as_ref().or(it.watched.as_ref()));
        let kept: Vec<_> = rules.map(|it| it.keeps_name).collect();
        assert!(!kept.is_empty() && !kept.contains(&false), "{flags}");
    }
}

#[test]
fn only_a_file_of_payments_without_an_order_gets_the_note() {
    for (flags, has_note) in [
        (KEYS, false),
        ("--recipe stripe-order", false),
        ("--webhook stripe --path /events", false),
        ("--recipe keys --path /pay --caller X-Apikey --amount /sum", true),
        ("--openapi tests/openapi/bank.json --caller X-Apikey", true),
    ] {
        let text = typed(&format!("{flags} --production {ETCD}"), &[]);
        assert_has(&text, &[ALWAYS]);
        assert_eq!(text.contains(NO_ORDER), has_note, "{text}");
        assert!(!text.contains("will find no completed"), "{text}");
    }
}

#[test]
fn a_missing_ledger_or_heap_is_named_and_leaves_no_file() {
    for (flags, wanted) in [
        ("--production".to_owned(), "--production: needs a ledger"),
        ("--production --ledger embedded".to_owned(), "--production: needs a ledger"),
        (format!("--production {ZOOKEEPER}"), "like `--heap 512MiB`"),
        (format!("--production {ZOOKEEPER} --heap none"), "like `--heap 512MiB`"),
        (format!("--production {ETCD} --alerts"), "--alerts: needs `--for helm`"),
        (format!("--production {ETCD} --image a"), "--image: needs `--for helm`"),
    ] {
        let folder = tempfile::tempdir().unwrap();
        assert_has(&init_in(folder.path(), &flags).unwrap_err().to_string(), &[wanted]);
        assert_eq!(names_in(folder.path()), [""; 0]);
    }
}

#[test]
fn a_file_that_exists_stays_and_the_error_lists_the_lines() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("new.yaml");
    fs::write(&file, "mine").unwrap();
    for flags in ["--production", "--production --recipe keys", "--production --for helm"] {
        let error = init_in(folder.path(), flags).unwrap_err().to_string();
        assert_has(&error, &["root: ", "heap: ", "on-call: ", ALWAYS]);
    }
    assert_eq!(names_in(folder.path()), ["new.yaml"]);
    assert_eq!(fs::read_to_string(file).unwrap(), "mine");
}

#[test]
fn a_person_is_offered_production_and_then_must_name_the_heap() {
    let earlier = ["header", "X-Apikey", "none", "none"];
    let wanted =
        init(&format!("--path /pay --caller X-Apikey --production {ZOOKEEPER} --heap 1GiB"), &[]);
    assert_has(&wanted, &["on-call: "]);
    for (flags, lines) in [
        ("--path /pay", &["zookeeper", "a:1,b:1,c:1", "", "", "none", "1GiB"][..]),
        ("--path /pay --production", &["embedded", "", "a:1,b:1,c:1", "1GiB"]),
    ] {
        assert_eq!(init(flags, &[&earlier, lines].concat()), wanted);
    }

    let shared = &format!("--path /pay {ETCD}");
    let declined = typed(shared, &[&earlier[..], &["no"]].concat());
    assert!(declined.contains(QUESTION) && !declined.contains("operators:"), "{declined}");
    for text in [
        typed(&format!("{shared} --caller X-Apikey"), &[]),
        typed("--path /pay --ledger embedded", &earlier),
    ] {
        assert!(text.contains("\nroutes:") && !text.contains(QUESTION), "{text}");
    }
}

#[test]
fn a_no_to_keeping_names_is_respected() {
    let flags = format!("--recipe keys --path /pay --caller X-Apikey --amount /sum {ETCD}");
    for (flag, lines, keeps_names) in [
        (" --production", &["none", "none", ""][..], true),
        (" --production", &["/id", "none", "no"], false),
        ("", &["/id", "none", "no", "none", "yes"], false),
    ] {
        let text = typed(&format!("{flags}{flag}"), lines);
        assert_has(&text, &["\n  operators:"]);
        assert_eq!(text.contains(ALWAYS), keeps_names, "{text}");
    }
}

#[test]
fn a_container_gets_the_token_and_publishes_its_admin_port() {
    let flags =
        format!("{KEYS} --production --for docker {ZOOKEEPER} --heap 1GiB --behind 10.0.0.7");
    let text = typed(&flags, &[]);
    assert_has(
        &text,
        &[
            "--env ONCEGATE_ADMIN_TOKEN_FILE=/etc/oncegate/private/admin-token",
            "--env ADMIN=0.0.0.0:9090 --publish 127.0.0.1:9090:9090",
            "address: \"${LISTEN:-0.0.0.0:8080}\"",
            "address: \"${ADMIN:-127.0.0.1:9090}\"",
            "create the ledger once:",
        ],
    );
    // On the host's network, that address would be open to other machines.
    let local = typed(&flags.replace("a:1", "127.0.0.1:1"), &[]);
    assert!(local.contains("--network host") && !local.contains("    --env ADMIN"), "{local}");
}

#[test]
fn only_the_first_install_of_the_chart_creates_the_ledger() {
    let chart = "--image registry.test:5000/oncegate:1.0 --alerts=release=prometheus";
    let text =
        typed(&format!("{KEYS} --production --for helm {ZOOKEEPER} --heap 1GiB {chart}"), &[]);
    let (printed, values) = text.split_once("\nconfig:").unwrap();
    let (install, upgrade) = printed.split_once("  helm upgrade ").unwrap();
    assert_has(install, &["--set initLedger=true --wait", "--from-file=admin-token="]);
    assert_has(upgrade, &["--set initLedger=false"]);
    assert!(!printed.contains("image.repository") && !printed.contains("ledger.id"), "{printed}");
    assert_has(
        values,
        &[
            r#"token: "${file:private/admin-token}" }"#,
            r#"image: { repository: "registry.test:5000/oncegate", tag: "1.0" }"#,
            r#"prometheusRule: { enabled: true, labels: { "release": "prometheus" } }"#,
        ],
    );
    assert!(!values.contains("initLedger") && !values.contains("operators:"), "{values}");
}

#[test]
fn the_chart_creates_a_ledger_only_if_its_pods_cannot_wait_for_the_command() {
    for (ledger, waits) in [
        ("--ledger embedded", false),
        (ZOOKEEPER, false),
        (ETCD, true),
        (&format!("{ETCD} --production"), true),
    ] {
        let text = typed(&format!("{KEYS} --for helm {ledger}"), &[]);
        assert_eq!(text.contains("oncegate ledger init --config"), waits, "{text}");
        for step in ["--set initLedger=true", "--set initLedger=false"] {
            assert_eq!(text.contains(step), !waits, "{text}");
        }
    }
}

#[test]
fn an_image_or_a_label_never_becomes_another_value() {
    let folder = tempfile::tempdir().unwrap();
    for flag in
        ["--image=a\"}", "--image=a:", "--image=https://a/b", "--alerts=a", "--alerts=a=b,c=d"]
    {
        let flags = format!("--for helm {KEYS} --upstream http://api.test {flag}");
        let error = talk(&folder.path().join("values.yaml"), &flags, &[]).1.unwrap_err();
        assert_has(&error, &["invalid value", "write "]);
    }
}
