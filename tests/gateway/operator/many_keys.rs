//! How operators decide about many keys with one command.

use std::sync::atomic::{AtomicUsize, Ordering};

use oncegate_testing::{Home, Received, Script, Step, Upstream, answer, post};
use serde_json::{Value, json};

use super::{CommandOutput, command, fake_admin, keys, left_unknown, start};

/// For a list of 40 keys, a command reads each key and the status.
const READS: usize = 41;

/// Writes a file for a command, and returns its name.
fn file(home: &Home, lines: &[String]) -> String {
    let path = home.path().join("keys.txt");
    std::fs::write(&path, lines.join("\n")).unwrap();
    path.to_str().unwrap().to_owned()
}

/// An admin API with keys in this `state`. Runs a script for each decision.
fn admin_api(
    state: &'static str,
    decide: impl Fn(&Received) -> Script + Send + Sync + 'static,
) -> Upstream {
    Upstream::scripted(move |received| {
        if received.method == "POST" {
            return decide(received);
        }
        let body = match received.target.rsplit('/').next().unwrap() {
            "status" => fake_admin::status(),
            id => fake_admin::key(id, state),
        };
        answer("200 OK", "", body.to_string())
    })
}

/// Releases the keys with these ids.
async fn release(api: &Upstream, ids: &[String]) -> CommandOutput {
    let url = format!("http://{}", api.address);
    let words = ["keys", "release", "--ids", "-", "--reason", "r", "--yes", "--admin", &url];
    command(&words, &[], &ids.join("\n")).await
}

#[tokio::test]
async fn up_to_32_decisions_do_not_wait_for_each_other() {
    let ids: Vec<_> = (0..40).map(|number| format!("{number:064x}")).collect();
    let api = admin_api("unknown", |_| [vec![Step::Wait], answer("200 OK", "", "{}")].concat());
    let decided = async {
        api.received(READS + 32).await;
        assert_eq!(api.count(), READS + 32);
        for _ in &ids {
            api.go();
        }
    };

    let (released, ()) = tokio::join!(release(&api, &ids), decided);

    assert_eq!((released.code, &*released.text), (0, "released 40 of 40 keys\n"), "{released:?}");
    assert_eq!(api.count(), READS + 40);
}

#[tokio::test]
async fn a_decision_that_fails_stops_no_other() {
    let ids: Vec<_> = (0..40).map(|number| format!("{number:064x}")).collect();
    let decisions = AtomicUsize::new(0);
    let api = admin_api("unknown", move |_| match decisions.fetch_add(1, Ordering::Relaxed) {
        0 => vec![Step::Close],
        _ => answer("200 OK", "", "{}"),
    });

    let released = release(&api, &ids).await;

    assert_eq!(released.code, 1);
    assert!(released.error.contains("released 39 of 40 keys\n"), "{released:?}");
    assert!(released.error.contains(" 7 # could not reach 127.0.0.1:"), "{released:?}");
    assert_eq!(api.count(), READS + 40);
}

#[tokio::test]
async fn a_failure_can_be_given_to_the_command_again_and_names_the_attempt() {
    let id = "0".repeat(64);
    let lost = admin_api("unknown", |_| vec![Step::Close]);
    let failed = release(&lost, std::slice::from_ref(&id)).await;
    let line = failed.error.lines().nth(1).unwrap().to_owned();
    assert!(line.starts_with(&format!("{id} 7 # could not reach ")), "{failed:?}");

    let api = admin_api("unknown", |decision| {
        let decision: Value = serde_json::from_slice(&decision.body).unwrap();
        assert_eq!(decision["fencing_token"], 7);
        answer("200 OK", "", "{}")
    });
    let again = release(&api, &[line]).await;

    assert_eq!((again.code, &*again.text), (0, "released 1 of 1 keys\n"), "{again:?}");
}

#[tokio::test]
async fn a_file_with_answers_releases_nothing() {
    let api = admin_api("unknown", |_| answer("200 OK", "", "{}"));

    for answer in ["7: 201 receipt", "201 receipt", "7 201"] {
        let released = release(&api, &[format!("{} {answer}", "0".repeat(64))]).await;

        assert_eq!(released.code, 2, "{released:?}");
        assert!(released.error.contains("write `ID TOKEN` on each line"), "{released:?}");
    }
    assert_eq!(api.count(), 0);
}

#[tokio::test]
async fn a_key_that_is_in_progress_in_the_preview_is_never_decided() {
    let api = admin_api("in_progress", |_| answer("200 OK", "", "{}"));

    let released = release(&api, &["0".repeat(64)]).await;

    assert_eq!(released.code, 1);
    assert!(released.error.contains("(key-in-progress)"), "{released:?}");
    assert_eq!(api.count(), 2, "it reads the key and the status");
}

/// 0.12.0 would release it.
#[tokio::test]
async fn a_key_of_a_list_is_not_released_if_a_gateway_shows_a_finding_and_holds_nothing_back() {
    let api = Upstream::scripted(|received| {
        let mut body = fake_admin::key(&"0".repeat(64), "unknown");
        body["probe"] = json!({ "result": "several", "detail": "two charges", "times": 1, "since": "", "last": "" });
        let body = if received.target.ends_with("/status") { fake_admin::status() } else { body };
        answer("200 OK", "", body.to_string())
    });

    let released = release(&api, &["0".repeat(64)]).await;

    assert_eq!(released.code, 1);
    assert!(released.error.contains("two charges; look it up"), "{released:?}");
    assert_eq!(api.count(), 2, "it reads the key and the status");
}

#[tokio::test]
async fn a_release_that_was_interrupted_can_run_again() {
    let (upstream, gateway, home) = start(|config| config).await;
    let mut ids = Vec::new();
    for key in ["a", "b", "c"] {
        ids.push(left_unknown(&gateway, key).await);
    }
    let file = file(&home, &ids);
    let first = ["release", &ids[0], "--reason", "r", "--yes"];
    assert_eq!(keys(&gateway, &first, "").await.code, 0);

    let words = ["release", "--ids", &file, "--reason", "r", "--yes"];
    let again = keys(&gateway, &words, "").await;

    assert_eq!(again.code, 0, "{again:?}");
    assert_eq!(again.text, "released 2 of 3 keys, 1 free already\n");
    assert_eq!(again.error, format!("{}: free already\n", ids[0]));
    // The operator has looked for the first payment at the API, but not for this new one.
    left_unknown(&gateway, "a").await;
    let again = keys(&gateway, &words, "").await;
    assert_eq!(again.code, 1);
    assert!(again.error.contains("another attempt began after the file"), "{again:?}");
    assert_eq!(gateway.ask(&post("a")).await.code(), "outcome-unknown");
    assert_eq!(upstream.count(), 4);
}

#[tokio::test]
async fn answers_that_were_interrupted_can_be_stored_again_and_the_first_ones_stay() {
    let (upstream, gateway, home) = start(|config| config).await;
    let (a, b) = (left_unknown(&gateway, "a").await, left_unknown(&gateway, "b").await);
    let (absent, c) = ("0".repeat(64), left_unknown(&gateway, "c").await);
    let resolve = async |lines: &[String]| {
        let file = file(&home, lines);
        keys(&gateway, &["resolve", "--answers", &file, "--reason", "r", "--yes"], "").await
    };
    assert_eq!(resolve(&[format!("{a} 201 first")]).await.code, 0);

    let lines = [
        format!("{a} 201 second"),
        format!("{absent} 201"),
        format!("{b} 201 first"),
        format!("{b} 201 second"),
        format!("{c} 201 first"),
    ];
    let again = resolve(&lines).await;

    assert_eq!(again.code, 1);
    for part in [
        "resolved 2 of 5 keys\n",
        "(key-completed)\n",
        "(key-absent)\n",
        "the file has an earlier response for this key\n",
    ] {
        assert!(again.error.contains(part), "{part}: {again:?}");
    }
    for key in ["a", "b", "c"] {
        assert_eq!(gateway.ask(&post(key)).await.body, b"first");
    }
    assert_eq!(upstream.count(), 3);
}

/// The operator has looked for the first payment at the API. The second one began before the file was
/// written again.
#[tokio::test]
async fn a_line_with_a_token_is_only_about_the_attempt_that_was_listed() {
    let (upstream, gateway, home) = start(|config| config).await;
    let listed = async || {
        left_unknown(&gateway, "a").await;
        let listed = keys(&gateway, &["list", "--state", "unknown", "--json"], "").await;
        let listed: Value = serde_json::from_str(&listed.text).unwrap();
        let key = &listed["keys"][0];
        format!("{} {}", key["id"].as_str().unwrap(), key["fencing_token"])
    };
    let decide = async |option: [&str; 2], line: &str| {
        let file = file(&home, &[line.to_owned()]);
        let words = [&option[..], &[&file, "--reason", "r", "--yes"]].concat();
        keys(&gateway, &words, "").await
    };
    let (release, resolve) = (["release", "--ids"], ["resolve", "--answers"]);
    let first = listed().await;
    assert_eq!(decide(release, &first).await.code, 0);
    let second = listed().await;

    let released = decide(release, &first).await;
    let resolved = decide(resolve, &format!("{first}: 201 first")).await;

    for (refused, start) in [(released, format!("{first} # ")), (resolved, format!("{first}: "))] {
        assert_eq!(refused.code, 1, "{refused:?}");
        let line = refused.error.lines().nth(1).unwrap();
        assert!(line.starts_with(&start) && line.ends_with("(key-changed)"), "{refused:?}");
    }
    assert_eq!(gateway.ask(&post("a")).await.code(), "outcome-unknown");
    assert_eq!(decide(resolve, &format!("{second}: 201 second")).await.code, 0);
    assert_eq!(gateway.ask(&post("a")).await.body, b"second");
    assert_eq!(upstream.count(), 2);
}
