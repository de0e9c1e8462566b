//! The files and commands of `--for`. `tests/image/init.sh` and `tests/chart/init.sh` run them.

use std::{
    cell::RefCell,
    collections::BTreeMap,
    fs,
    os::unix::fs::{MetadataExt, PermissionsExt},
    path::Path,
};

use clap::Parser;

use super::{Command, FOLDER, run};

const KEYS: &str = "--recipe keys --path /pay --caller X-Api-Key";
const FORM: &str =
    "--recipe form --path /pay --caller cookie:connect.sid --upstream http://api.test";

/// Returns the questions, then the output or the error, and then the file.
fn init_in(folder: &Path, flags: &str, typed: &[&str]) -> String {
    let file = folder.join("oncegate.yaml");
    let start = ["init", "--config", file.to_str().unwrap()];
    let command = Command::try_parse_from(start.into_iter().chain(flags.split(' '))).unwrap();
    let (typed, asked) = (RefCell::new(typed.iter()), RefCell::new(String::new()));
    let ask = |question: &str| {
        asked.borrow_mut().push_str(question);
        typed.borrow_mut().next().map(ToString::to_string)
    };
    let said = run(&command.init, Path::new(FOLDER), &BTreeMap::new(), &ask, &|| false);
    let said = said.unwrap_or_else(|error| error.to_string());
    asked.take() + &said + &fs::read_to_string(file).unwrap_or_default()
}

fn init(flags: &str, typed: &[&str]) -> String {
    init_in(tempfile::tempdir().unwrap().path(), flags, typed)
}

#[test]
#[ignore = "is slow: run tests/run.sh"]
fn each_stop_timeout_outlasts_the_slowest_call() {
    let after = |text: &str, name: &str| -> u32 {
        let rest = text.split_once(name).unwrap_or_else(|| panic!("{name}: {text}")).1;
        rest.split(|it: char| !it.is_ascii_digit()).next().unwrap().parse().unwrap()
    };
    let shipped = [
        after(include_str!("../../../config/oncegate.service"), "TimeoutStopSec="),
        after(include_str!("../../../Dockerfile"), "--stop-timeout "),
        after(include_str!("../../../examples/compose/compose.yaml"), "stop_grace_period: "),
    ];
    for recipe in [
        "keys --upstream http://api.test --path /pay --caller X-Apikey",
        "order --upstream http://api.test --path /pay --caller X-Apikey --order /id",
        "stripe",
        "stripe-order",
        "stripe-order --path /v1/refunds",
        "paypal",
        "adyen",
        "square",
    ] {
        let stop = after(&init(&format!("--for docker --recipe {recipe}"), &[]), "--stop-timeout ");
        assert_eq!(stop, 100);
        assert!(shipped.iter().all(|it| *it >= stop), "{recipe}: {shipped:?}");
    }
    // The chart computes the grace period from this.
    let values = include_str!("../../../charts/oncegate/values.yaml");
    assert_eq!(after(values, "\n  drain_timeout: "), 90);
}

#[test]
#[ignore = "is slow: run tests/run.sh"]
fn a_container_shares_the_network_only_for_a_server_on_loopback() {
    let (api, jwt) = ("--upstream http://api.test", "--audience a --caller claim:sub --issuer");
    for (flags, is_local) in [
        (format!("{KEYS} {api}"), false),
        (format!("{KEYS} {api} --upstream http://LOCALHOST:9000"), true),
        (format!("{KEYS} --upstream http://[::1]:9000"), true),
        (format!("{KEYS} {api} --ledger postgres --store postgres://me:x@127.0.0.1/keys"), true),
        (format!("{KEYS} {api} --ledger redis --store redis://:localhost@db.test"), false),
        (format!("{KEYS} {api} --ledger zookeeper --store zk.test:2181,127.0.0.2:2181"), true),
        (format!("--path /pay {api} {jwt} http://localhost:1"), true),
        (format!("--path /pay {api} {jwt} http://localhost:1 --jwks http://id.test/a"), false),
    ] {
        let text = init(&format!("--for docker {flags}"), &[]);
        assert!(text.contains("--stop-timeout 100"), "{flags}: {text}");
        assert_eq!(text.contains("--network host"), is_local, "{flags}: {text}");
        assert_eq!(text.contains("--publish 127.0.0.1:8080:8080"), !is_local, "{flags}: {text}");
        // On the host's network, this address would be open to other machines.
        assert_eq!(text.contains("0.0.0.0:8080"), !is_local, "{flags}: {text}");
        assert_eq!(text.contains(":/var/lib/oncegate:"), !flags.contains("--ledger"), "{text}");
        let text = init(&format!("--for helm {flags}"), &[]);
        assert_eq!(text.contains("is the pod itself"), is_local, "{flags}: {text}");
        assert_eq!(text.contains("config:"), !is_local, "{flags}: {text}");
    }
}

#[test]
fn a_server_that_a_pod_cannot_reach_is_asked_for_again() {
    let typed = ["", "http://api", "none", "none", "", "etcd:2379"];
    let text = init(&format!("--for helm {KEYS} --ledger etcd --allow ledger-auth"), &typed);
    assert_eq!(text.matches("127.0.0.1 is the pod itself").count(), 2, "{text}");
    assert!(text.contains("helm install"), "{text}");
}

#[test]
fn a_container_gets_no_file_of_others() {
    for other in [None, Some("diary")] {
        let folder = tempfile::tempdir().unwrap();
        fs::set_permissions(&folder, fs::Permissions::from_mode(0o755)).unwrap();
        other.inspect(|name| fs::write(folder.path().join(name), "").unwrap());
        let text = init_in(folder.path(), &format!("--for docker {FORM}"), &[]);
        assert_eq!(text.contains(":/etc/oncegate:ro"), other.is_none(), "{text}");
        assert_eq!(text.contains("/private:/etc/oncegate/private:ro"), other.is_some(), "{text}");
        for name in ["private", "private/key-secret", "private/answers-1", "oncegate-data"] {
            let found = folder.path().join(name).metadata().unwrap();
            assert_eq!(found.mode() & 0o077, 0, "{name}");
            assert_eq!(text.contains(&format!("--user {}:", found.uid())), found.uid() != 65532);
        }
    }
    let folder = tempfile::tempdir().unwrap();
    let private = folder.path().join("private");
    fs::create_dir(&private).unwrap();
    let text = init_in(folder.path(), &format!("--for docker {FORM}"), &[]);
    assert!(text.contains("private exists already"), "{text}");
    assert_eq!(folder.path().read_dir().unwrap().count() + private.read_dir().unwrap().count(), 1);
}

#[test]
fn a_second_init_keeps_the_file_and_the_ledger_of_the_first() {
    let folder = tempfile::tempdir().unwrap();
    let flags = &format!("--for docker {KEYS} --upstream http://api.test");
    let (file, ledger) =
        (folder.path().join("oncegate.yaml"), folder.path().join("oncegate-data/a"));
    init_in(folder.path(), flags, &[]);
    fs::write(&ledger, "keys").unwrap();
    let text = init_in(folder.path(), "--for docker --recipe stripe", &[]);
    assert!(text.contains("--for only writes a new file") && !text.contains("stripe"), "{text}");
    fs::remove_file(file).unwrap();
    assert!(init_in(folder.path(), flags, &[]).contains("/oncegate-data:/var/lib/oncegate:"));
    assert_eq!(fs::read_to_string(ledger).unwrap(), "keys");
}

#[test]
fn a_container_gets_the_file_and_the_variable_of_a_verifier() {
    let keys = tempfile::NamedTempFile::new().unwrap();
    let set = r#"{"keys":[{"kty":"OKP","crv":"Ed25519","x":"11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo"}]}"#;
    fs::write(&keys, set).unwrap();
    let route = "--upstream http://api.test --path /pay --audience a --caller claim:sub";
    for (target, variable) in [("docker", "--env "), ("helm", "--from-literal=")] {
        let folder = tempfile::tempdir().unwrap();
        let flags = format!("--for {target} {route} --issuer i --jwks {}", keys.path().display());
        let text = init_in(folder.path(), &flags, &[]);
        assert!(text.contains("jwks: /etc/oncegate/private/jwks.json"), "{text}");
        assert_eq!(fs::read_to_string(folder.path().join("private/jwks.json")).unwrap(), set);
        let flags = format!("--for {target} {route} --introspection http://id.test --client-id c");
        let text = init(&flags, &[]);
        assert!(text.contains(&format!("{variable}ONCEGATE_CLIENT_SECRET")), "{text}");
    }
}
