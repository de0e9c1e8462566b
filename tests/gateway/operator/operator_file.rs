//! The operator's commands find the admin address and the token in the gateway's file.
//!
//! No test lets a command fall back on the usual port, where another program may listen.

use std::{fs, path::Path, process::Command};

use oncegate_testing::{Config, Gateway, Home, Upstream, answer, certificates::Authority, soon};

use super::CommandOutput;

const TOKEN: &str = "the-token-in-the-file";
const OTHER: &str = "another-token-of-an-operator";

/// Runs a command in `folder`, with no other variables than these.
async fn run_in(folder: &Path, words: &str, environment: &[(&str, &str)]) -> CommandOutput {
    let mut command = Command::new(env!("CARGO_BIN_EXE_oncegate"));
    command.current_dir(folder).args(words.split(' '));
    command.env_clear().envs(environment.iter().copied());
    let ended = tokio::task::spawn_blocking(move || command.output());
    let ended = soon("the end of a command", ended).await.unwrap().unwrap();
    CommandOutput {
        code: ended.status.code().unwrap(),
        text: String::from_utf8(ended.stdout).unwrap(),
        error: String::from_utf8(ended.stderr).unwrap(),
    }
}

/// A folder whose `oncegate.yaml` has nothing but this section, and so no gateway would accept.
fn folder_with(admin: &str) -> Home {
    let home = Home::new();
    home.save("oncegate.yaml", format!("key_secret: ${{file:missing}}\nadmin: {{ {admin} }}\n"));
    home.save("token", format!("{TOKEN}\n"));
    home
}

async fn gateway_with(admin: &str) -> (Gateway, Home, Upstream) {
    let upstream = Upstream::start();
    let (gateway, home) = Gateway::start(&Config::to(upstream.address).admin(admin)).await;
    (gateway, home, upstream)
}

/// Refuses each token as a gateway does, and remembers it.
fn recorder() -> Upstream {
    let problem = r#"{"type":"t","title":"t","status":401,"code":"unauthorized","detail":"no"}"#;
    Upstream::always(answer("401 Unauthorized", "", problem))
}

fn last_token(recorder: &Upstream) -> Option<String> {
    Some(recorder.last().header("authorization")?.strip_prefix("Bearer ")?.to_owned())
}

#[tokio::test]
async fn each_command_needs_no_option_and_no_variable_beside_the_file() {
    let (gateway, _home, _upstream) = gateway_with(&format!("token: {TOKEN}")).await;
    let port = gateway.admin.port();
    for admin in [
        format!("address: '127.0.0.1:{port}', token: {TOKEN}"),
        format!("address: '0.0.0.0:{port}', token: '${{file:token}}', unknown: field"),
        format!(
            "address: '${{ADMIN:-localhost:{port}}}', operators: {{ ann: {{ token: {TOKEN} }} }}"
        ),
    ] {
        let folder = folder_with(&admin);
        for words in ["health", "keys list", "report", "reload"] {
            let ended = run_in(folder.path(), words, &[]).await;
            assert_eq!(ended.code, 0, "{words} with {admin}: {ended:?}");
        }
    }
}

#[tokio::test]
async fn a_named_file_has_its_variables_and_its_secrets_as_for_the_gateway() {
    let (recorder, elsewhere) = (recorder(), Home::new());
    let folder = folder_with("address: '${ADMIN:-127.0.0.1:0}', token: '${file:token}'");
    let words = format!("report --config {}", folder.file().display());

    let ended = run_in(elsewhere.path(), &words, &[("ADMIN", &recorder.address.to_string())]).await;
    assert_eq!(last_token(&recorder).as_deref(), Some(TOKEN));
    assert!(ended.error.contains("doesn't know the token in /"), "{ended:?}");
    assert!(!ended.error.contains(TOKEN), "{ended:?}");
}

#[tokio::test]
async fn options_and_variables_come_before_the_file() {
    let (own, other) = (recorder(), recorder());
    let folder = folder_with(&format!("address: '{}', token: {TOKEN}", own.address));
    folder.save("other", OTHER);

    for variable in [("ONCEGATE_ADMIN_TOKEN", OTHER), ("ONCEGATE_ADMIN_TOKEN_FILE", "other")] {
        let before = own.count();
        run_in(folder.path(), "keys list", &[variable]).await;
        assert_eq!((own.count() - before, last_token(&own).as_deref()), (1, Some(OTHER)));
    }
    let words = format!("keys list --config oncegate.yaml --admin http://{}", other.address);
    run_in(folder.path(), &words, &[]).await;
    assert_eq!((own.count(), other.count()), (2, 1));
}

#[tokio::test]
async fn the_token_goes_to_another_address_only_if_the_file_is_named() {
    let (own, other) = (recorder(), recorder());
    let folder = folder_with(&format!("address: '{}', token: {TOKEN}", own.address));
    let list = async |options: String| {
        run_in(folder.path(), &format!("keys list --admin http://{options}"), &[]).await
    };

    let ended = list(other.address.to_string()).await;
    assert_eq!(last_token(&other), None);
    assert!(ended.error.contains("add `--config oncegate.yaml`"), "{ended:?}");

    list(format!("{} --config oncegate.yaml", other.address)).await;
    assert_eq!(last_token(&other).as_deref(), Some(TOKEN));
    list(format!("{}/", own.address)).await;
    assert_eq!(last_token(&own).as_deref(), Some(TOKEN));
}

#[tokio::test]
async fn without_exactly_one_readable_token_none_is_sent_and_the_refusal_says_why() {
    let recorder = recorder();
    for (tokens, reason) in [
        ("token: '${file:lost}'", "admin.token: the file `lost` does not exist"),
        ("token: '${UNSET}'", "`${UNSET}` is not set"),
        ("token: '${file:token}', operators: { ann: { token: '${file:lost}' } }", "several"),
        ("operators: { ann: { token: '${file:token}' }, bob: { token: b } }", "several"),
        ("sso: { verifier: staff }", "has no token"),
    ] {
        let folder = folder_with(&format!("address: '{}', {tokens}", recorder.address));
        for words in ["reload", "reload --config oncegate.yaml"] {
            let before = recorder.count();
            let ended = run_in(folder.path(), words, &[]).await;
            assert_eq!((recorder.count() - before, last_token(&recorder)), (1, None), "{tokens}");
            assert!(ended.code == 1 && ended.error.contains(reason), "{tokens}: {ended:?}");
        }
    }
}

#[tokio::test]
async fn a_file_that_nobody_has_named_stops_no_script() {
    let (gateway, _home, _upstream) = gateway_with(&format!("token: {TOKEN}")).await;
    let (folder, words) =
        (Home::new(), format!("keys list --json --admin http://{}", gateway.admin));
    let list = async || {
        let ended = run_in(folder.path(), &words, &[("ONCEGATE_ADMIN_TOKEN", TOKEN)]).await;
        assert_eq!((ended.code, &*ended.error), (0, ""));
    };
    for text in ["", "admin: {", "- a list", "admin: 7", "admin: { address: '${UNSET}' }"] {
        folder.save("oncegate.yaml", text);
        list().await;
    }
    fs::remove_file(folder.file()).unwrap();
    fs::create_dir(folder.file()).unwrap();
    list().await;
}

#[tokio::test]
async fn a_named_file_without_a_usable_address_is_an_error() {
    let folder = Home::new();
    let missing = run_in(folder.path(), "report --config lost.yaml", &[]).await;
    assert!(missing.code == 2 && missing.error.contains("cannot be read"), "{missing:?}");
    for (text, reason) in [
        ("admin: {", "oncegate.yaml:"),
        ("routes: []", "has no section `admin`"),
        ("admin: { address: '${UNSET}' }", "admin.address: `${UNSET}` is not set"),
        ("admin: { address: 'gateway:9090' }", "is not an IP address"),
        ("admin: { address: '127.0.0.1:0' }", "name it in --admin"),
    ] {
        folder.save("oncegate.yaml", text);
        for command in ["health", "report"] {
            let ended =
                run_in(folder.path(), &format!("{command} --config oncegate.yaml"), &[]).await;
            assert!(ended.code == 2 && ended.error.contains(reason), "{text}: {ended:?}");
        }
    }
}

#[tokio::test]
async fn a_file_with_tls_never_sends_its_token_in_clear_text() {
    let ca = Authority::new();
    let own = ca.sign("admin", "IP:127.0.0.1");
    let (certificate, key) = (own.certificate.display(), own.private_key.display());
    let admin =
        format!("token: {TOKEN}, tls: {{ certificate: '{certificate}', private_key: '{key}' }}");
    let (gateway, _home, _upstream) = gateway_with(&admin).await;
    let folder = folder_with(&format!("address: '{}', {admin}", gateway.admin));
    let words = format!("keys list --admin-ca {}", ca.certificate().display());
    assert_eq!(run_in(folder.path(), &words, &[]).await.code, 0);

    let clear = recorder();
    let folder = folder_with(&format!("address: '{}', {admin}", clear.address));
    run_in(folder.path(), &format!("keys list --admin http://{}", clear.address), &[]).await;
    assert_eq!(last_token(&clear), None);
}
