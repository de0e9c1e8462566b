//! Each new file has a `key_secret` and names the caller, but no stored key gets another id.

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
};

use clap::Parser;

use super::{
    Command,
    adding::{JSON, follow},
    recipes::{load, talk},
};
use crate::init::{InitError, run};

const KEYS: &str = "--upstream http://127.0.0.1:9000 --path /pay --caller X-Api-Key";

const ZOOKEEPER: &str = "--ledger zookeeper --store a:2181,b:2181,c:2181";

/// Runs `init` in the `folder`. Returns the file, and what is printed.
fn init_in(folder: &Path, name: &str, flags: &str) -> (String, String) {
    try_in(folder, name, flags).unwrap()
}

fn try_in(folder: &Path, name: &str, flags: &str) -> Result<(String, String), InitError> {
    let file = folder.join(name);
    let words = ["init", "--config", file.to_str().unwrap()];
    let words = words.into_iter().chain(flags.split_whitespace());
    let arguments = Command::try_parse_from(words).unwrap().init;
    let printed = run(&arguments, folder, &BTreeMap::new(), &|_| None, &|| false)?;
    Ok((fs::read_to_string(file).unwrap(), printed))
}

fn secrets_in(folder: &Path) -> BTreeMap<PathBuf, String> {
    let paths = folder.join("private").read_dir().unwrap().map(|entry| entry.unwrap().path());
    paths.map(|path| (path.clone(), fs::read_to_string(path).unwrap())).collect()
}

#[test]
fn a_deleted_file_is_written_again_with_its_secrets() {
    for options in [
        "",
        ZOOKEEPER,
        &format!("{ZOOKEEPER} --production --heap 512MiB --shadow"),
        &format!("{ZOOKEEPER} --for helm"),
        &format!("{ZOOKEEPER} --for docker"),
        "--ledger postgres --store postgres://me:horse@db/a",
    ] {
        let folder = tempfile::tempdir().unwrap();
        let flags = format!("{} {options}", KEYS.replace("127.0.0.1", "api"));
        let (first, printed) = init_in(folder.path(), "a.yaml", &flags);
        assert!(!printed.contains("already has"), "{printed}");
        let secrets = secrets_in(folder.path());
        fs::remove_file(folder.path().join("a.yaml")).unwrap();

        let (second, printed) = init_in(folder.path(), "a.yaml", &flags);

        assert_eq!((second, &secrets_in(folder.path())), (first, &secrets));
        assert!(printed.contains("private already has: key-secret"), "{printed}");
        let mut values = secrets.values().map(|it| it.trim()).filter(|it| *it != "*");
        assert!(!values.any(|value| printed.contains(value)), "{printed}");
    }
}

#[test]
fn secrets_that_may_be_those_of_another_file_are_not_used() {
    let changes: [fn(&Path) -> std::io::Result<()>; 3] = [
        |folder| fs::write(folder.join("other.YML"), ""),
        |folder| fs::write(folder.join("private/more"), ""),
        |folder| fs::remove_file(folder.join("private/key-secret")),
    ];
    for change in changes {
        let (folder, flags) = (tempfile::tempdir().unwrap(), format!("{KEYS} {ZOOKEEPER}"));
        init_in(folder.path(), "a.yaml", &flags);
        fs::remove_file(folder.path().join("a.yaml")).unwrap();
        change(folder.path()).unwrap();
        let secrets = secrets_in(folder.path());

        let error = try_in(folder.path(), "a.yaml", &flags).unwrap_err();

        assert!(matches!(error, InitError::SecretExists(_)), "{error}");
        assert_eq!(secrets_in(folder.path()), secrets);
        assert!(!folder.path().join("a.yaml").exists());
    }
}

#[test]
fn a_new_file_gets_a_secret_and_a_later_file_in_its_folder_keeps_it() {
    for target in ["", "--for docker", "--for helm"] {
        let folder = tempfile::tempdir().unwrap();
        let flags = format!("{} {target}", KEYS.replace("127.0.0.1", "api"));
        let secret = || fs::read_to_string(folder.path().join("private/key-secret")).unwrap();
        let first = init_in(folder.path(), "first.yaml", &flags);
        let first_secret = secret();
        fs::write(folder.path().join("oncegate.redb"), "").unwrap();

        let second = init_in(folder.path(), "second.yaml", &flags);

        assert_eq!(secret(), first_secret);
        for (text, printed) in [first, second] {
            assert!(text.contains(r#"key_secret: "${file:private/key-secret}""#), "{text}");
            assert!(printed.contains("back them up"), "{printed}");
            assert_eq!(printed.contains("--from-file=key-secret="), target == "--for helm");
        }
    }
}

#[test]
fn a_ledger_that_was_used_without_a_secret_gets_none() {
    for (target, ledger) in [("", "oncegate.redb"), ("--for docker", "oncegate-data/oncegate.redb")]
    {
        let (folder, flags) = (tempfile::tempdir().unwrap(), format!("{KEYS} {target}"));
        init_in(folder.path(), "first.yaml", &flags);
        fs::remove_file(folder.path().join("private/key-secret")).unwrap();
        fs::write(folder.path().join(ledger), "").unwrap();

        let (text, printed) = init_in(folder.path(), "second.yaml", &flags);

        assert!(!text.contains("key_secret") && printed.contains("has no `key_secret`"), "{text}");
        assert!(!folder.path().join("private/key-secret").exists());
    }
}

#[test]
fn a_new_path_adds_no_secret_to_a_file_that_lacks_one() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("old.yaml");
    fs::write(&file, JSON).unwrap();

    follow(&file, &talk(&file, &format!("--recipe keys {KEYS} --order /id"), &[]).1.unwrap());

    let setup = load(&file);
    assert_eq!((setup.routes.len(), &setup.key_secret), (2, &None));
}

#[test]
fn references_name_the_caller_if_the_route_has_several() {
    let api = "--upstream http://127.0.0.1:9000 --path /pay";
    for (flags, references, callers) in [
        (format!("keys {KEYS} --path /back --order /id --amount /sum"), 2, 2),
        (format!("keys {KEYS}"), 0, 0),
        (format!("keys {api} --caller none --allow scope-none --order /id"), 1, 0),
        (format!("order {KEYS} --order /id"), 1, 1),
        (format!("form {api} --caller cookie:connect.sid --amount form:sum"), 1, 1),
        (format!("watch {KEYS} --order /id"), 1, 1),
        (format!("webhook {api} --webhook stripe --order /id"), 1, 0),
        ("stripe --order form:metadata[id]".to_owned(), 2, 2),
        ("paypal".to_owned(), 2, 0),
    ] {
        let folder = tempfile::tempdir().unwrap();
        let (text, _) = init_in(folder.path(), "new.yaml", &format!("--recipe {flags}"));
        let found = [" references: {", ", caller: scope }"].map(|it| text.matches(it).count());
        assert_eq!(found, [references, callers], "{text}");
    }
}
