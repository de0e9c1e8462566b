//! A path that is added later uses the verifier that the file has.

use std::{fs, path::PathBuf};

use http::Method;
use tempfile::TempDir;

use super::{
    adding::follow,
    recipes::{load, talk},
};

const JWT: &str = "--issuer https://id.test --audience pay";

struct File {
    path: PathBuf,
    _folder: TempDir,
}

impl File {
    fn with(login: &str) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("old.yaml");
        let flags =
            format!("--upstream http://127.0.0.1:9000 --path /pay --caller claim:sub {login}");
        talk(&path, &flags, &[]).1.unwrap();
        Self { path, _folder: folder }
    }

    /// Takes the steps for a new `path`. Returns them, and the verifier of its route.
    fn add(&self, path: &str, flags: &str, typed: &[&str]) -> (String, String) {
        let printed =
            talk(&self.path, &format!("--path {path} --recipe {flags}"), typed).1.unwrap();
        follow(&self.path, &printed);
        let setup = load(&self.path);
        assert_eq!(setup.warnings, [], "{printed}");
        let route = &setup.routes[setup.finder().find(&Method::POST, "", path).unwrap()];
        let rules = route.idempotency.as_ref().or(route.watched.as_ref()).unwrap();
        (printed, rules.verifier.as_ref().unwrap().name().to_owned())
    }
}

#[test]
fn a_claim_is_enough_for_each_kind_of_verifier_and_each_recipe() {
    for (login, recipe) in [
        (JWT, "keys --shadow"),
        ("--introspection https://id.test/a --client-id gate --audience pay", "order --order /id"),
        ("--forward-auth https://id.test/me", "watch"),
    ] {
        let file = File::with(login);
        let text = fs::read_to_string(&file.path).unwrap();
        fs::write(&file.path, text.replace(" callers", " shops")).unwrap();

        let (printed, verifier) =
            file.add("/refunds", &format!("{recipe} --caller claim:sub"), &[]);

        assert_eq!((&*verifier, load(&file.path).verifiers.len()), ("shops", 1), "{printed}");
        assert!(printed.contains("uses the file's verifier `shops`\n"), "{printed}");
        assert!(
            printed.contains(" reload --config ") && !printed.contains("CLIENT_SECRET"),
            "{printed}"
        );
    }
}

#[test]
fn the_same_flags_or_answers_add_no_second_verifier_and_its_requirement_is_named() {
    let file = File::with(&format!("{JWT} --require scope=charges"));
    for (path, flags, typed) in [
        ("/a", &*format!("--caller claim:sub {JWT}"), &[][..]),
        ("/b", &format!("--caller claim:sub {JWT} --require scope=charges"), &[]),
        ("/c", "", &["api", "", ""]),
    ] {
        let (printed, verifier) = file.add(path, &format!("keys {flags}"), typed);
        assert_eq!((&*verifier, load(&file.path).verifiers.len()), ("callers", 1), "{printed}");
        assert!(printed.contains("so callers without `scope=charges` get 403"), "{printed}");
    }
}

#[test]
fn other_settings_give_another_verifier_and_then_the_flags_must_choose() {
    for other in [
        "--issuer https://other.test --audience pay",
        "--issuer https://id.test --audience refunds",
        &format!("{JWT} --require scope=refunds"),
        "--forward-auth https://id.test/me",
    ] {
        let (file, flags) = (File::with(JWT), format!("keys --caller claim:sub {other}"));
        assert_eq!(file.add("/a", &flags, &[]).1, "callers-2");

        let error = talk(&file.path, "--recipe keys --path /b --caller claim:sub", &[]).1;

        assert!(error.unwrap_err().contains("has the verifiers `callers-2` and `callers`"));
        assert_eq!(file.add("/b", &flags, &[]).1, "callers-2");
        assert_eq!(file.add("/c", &format!("keys --caller claim:sub {JWT}"), &[]).1, "callers");
    }
}
