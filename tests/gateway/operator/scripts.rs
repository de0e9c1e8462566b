//! Scripts and files with which operators decide about keys.

use oncegate_testing::{Request, ask, post};
use serde_json::json;

use super::{keys, left_unknown, start};

const JSON: [&str; 5] = ["--header", "Content-Type: application/json", "--reason", "r", "--yes"];

#[tokio::test]
async fn a_script_needs_yes_only_for_many_keys() {
    let (upstream, gateway, _home) = start(|config| config).await;
    let (a, b) = (left_unknown(&gateway, "a").await, left_unknown(&gateway, "b").await);
    assert_eq!(keys(&gateway, &["release", "--ids", "-", "--reason", "r"], &b).await.code, 2);

    let resolved = keys(&gateway, &["resolve", &a, "--status", "201", "--reason", "r"], "").await;
    let released = keys(&gateway, &["release", &b, "--reason", "r"], "").await;

    for (done, words) in [
        (&resolved, "--no-body"),
        (&resolved, "the key was resolved without a question"),
        (&released, "the key was released without a question"),
        (&released, "--yes"),
    ] {
        assert!(done.code == 0 && done.error.contains(words), "{done:?}");
    }
    assert_eq!(gateway.ask(&post("a")).await.status, 201);
    gateway.ask(&post("b")).await;
    assert_eq!((upstream.executions("a"), upstream.executions("b")), (1, 2));
}

#[tokio::test]
async fn a_decision_without_a_token_is_about_the_current_attempt() {
    let (upstream, gateway, _home) = start(|config| config).await;
    for (action, body, executions) in [
        ("resolve", json!({ "reason": "r", "status": 201 }), 1),
        ("release", json!({ "reason": "r" }), 2),
    ] {
        let id = left_unknown(&gateway, action).await;
        let request = Request::new("POST", &format!("/api/v1/keys/{id}/{action}"))
            .header("Authorization", "Bearer operator-token")
            .header("Content-Type", "application/json")
            .body(body.to_string());

        let decided = ask(gateway.admin, &request).await;

        assert_eq!(decided.status, 200, "{decided:?}");
        assert!(decided.header("warning").unwrap().contains("fencing_token"));
        let audit = gateway.logged_where("the decision", |event| event["action"] == action).await;
        assert!(!audit["fencing_token"].is_null(), "{audit}");
        gateway.ask(&post(action)).await;
        assert_eq!(upstream.executions(action), executions);
    }
}

#[tokio::test]
async fn broken_json_is_refused_before_the_first_decision() {
    let (_upstream, gateway, _home) = start(|config| config).await;
    let (a, b) = (left_unknown(&gateway, "a").await, left_unknown(&gateway, "b").await);
    let many = [&["resolve", "--answers", "-"][..], &JSON].concat();
    let one = [&["resolve", &a, "--status", "201", "--body", "-"][..], &JSON].concat();

    let refused = keys(&gateway, &many, &format!("{a} 201 []\n{b} 201 [1")).await;

    assert!(refused.code == 2 && refused.error.contains("-, line 2: "), "{refused:?}");
    assert_eq!(keys(&gateway, &one, "[1").await.code, 2);
    assert_eq!(gateway.ask(&post("a")).await.code(), "outcome-unknown");
    assert_eq!(keys(&gateway, &one, "\u{feff}[1]").await.code, 0);
    assert_eq!(gateway.ask(&post("a")).await.body, b"[1]");
}

#[tokio::test]
async fn a_list_comes_back_from_a_spreadsheet() {
    let (upstream, gateway, home) = start(|config| config).await;
    let (a, b) = (left_unknown(&gateway, "a").await, left_unknown(&gateway, "b").await);
    let listed = keys(&gateway, &["list", "--csv"], "").await.text.replace(',', ";");
    let row = |start: &str| listed.lines().find(|line| line.starts_with(start)).unwrap();
    let not_run = format!("\u{feff}Outage;;\r\n{}\r\n;;;\r\n{}\r\n", row("id"), row(&b));
    let all = format!(r#"{not_run}{}201;"[""ä;""]""#, row(&a).strip_suffix(';').unwrap());
    let file = home.path().join("keys.csv");
    std::fs::write(&file, all.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<_>>())
        .unwrap();
    let release = ["release", "--ids", "-", "--reason", "r", "--yes"];
    let resolve = [&["resolve", "--answers", file.to_str().unwrap()][..], &JSON].concat();

    assert_eq!(keys(&gateway, &release, &all).await.code, 2);
    assert_eq!(keys(&gateway, &resolve, "").await.text, "resolved 1 of 1 keys\n");
    assert_eq!(keys(&gateway, &release, &not_run).await.text, "released 1 of 1 keys\n");

    assert_eq!(gateway.ask(&post("a")).await.json(), json!(["ä;"]));
    gateway.ask(&post("b")).await;
    assert_eq!((upstream.executions("a"), upstream.executions("b")), (1, 2));
}

#[tokio::test]
async fn an_empty_file_and_windows_1252_are_not_stored_as_json() {
    let (upstream, gateway, home) = start(|config| config).await;
    let (id, file) = (left_unknown(&gateway, "a").await, home.path().join("answer.json"));
    for (body, status, code) in [(&b"[\"\xe4\"]"[..], "201", 2), (b"", "201", 2), (b"", "204", 0)] {
        std::fs::write(&file, body).unwrap();
        let words = ["resolve", &id, "--status", status, "--body", file.to_str().unwrap()];
        let done = keys(&gateway, &[&words[..], &JSON].concat(), "").await;
        assert_eq!(done.code, code, "{done:?}");
    }
    assert_eq!(gateway.ask(&post("a")).await.status, 204);
    assert_eq!(upstream.executions("a"), 1);
}

#[tokio::test]
async fn a_wrong_file_gets_twenty_errors_and_a_count() {
    let (_upstream, gateway, _home) = start(|config| config).await;
    for header in ["", "id,token\n"] {
        let text = header.to_owned() + &"x\n".repeat(100);
        let done =
            keys(&gateway, &["release", "--ids", "-", "--reason", "r", "--yes"], &text).await;
        assert_eq!(done.error.matches("-, line ").count(), 20, "{done:?}");
        assert!(done.error.contains("and 80 more"), "{done:?}");
    }
}
