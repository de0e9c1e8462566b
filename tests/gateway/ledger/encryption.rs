//! Stored responses are encrypted, their secrets rotate, and operators erase them.

use oncegate_testing::{Config, Gateway, Home, Step, Upstream, answer, post, run};
use rustix::process::Signal;
use serde_json::Value;

use crate::{
    operator::{keys, start},
    outcomes::moved,
};

const OLD: &str = "b2xkIHNlY3JldCBvZiB0aGlydHktdHdvIGJ5dGVzISE=";
const NEW: &str = "bmV3IHNlY3JldCBvZiB0aGlydHktdHdvIGJ5dGVzISE=";

/// Its responses name the key after `marker-`, in a header and in the body.
fn upstream() -> Upstream {
    Upstream::scripted(|received| {
        let marker = format!("marker-{}", received.key());
        let body = if received.key() == "large" { marker.repeat(1000) } else { marker.clone() };
        match received.key() {
            "broken" => vec![Step::Close],
            _ => answer("201 Created", &format!("Location: /{marker}\r\n"), body),
        }
    })
}

async fn reload(gateway: &Gateway, home: &Home, from: &str, to: &str) {
    home.change(from, to);
    assert_eq!(gateway.reload().await["message"], "configuration reloaded");
}

async fn look_up(gateway: &Gateway, key: &str) -> Value {
    let lookup = ["lookup", key, "--route", "charges", "--scope-from", "-", "--json"];
    serde_json::from_str(&keys(gateway, &lookup, "X-Api-Key: alice-secret\n").await.text).unwrap()
}

async fn erase(gateway: &Gateway, key: &Value) -> crate::operator::CommandOutput {
    keys(gateway, &["erase", key["id"].as_str().unwrap(), "--reason", "request 17"], "").await
}

#[tokio::test]
async fn the_file_shows_no_encrypted_response_and_clear_ones_stay_readable() {
    let upstream = upstream();
    let config = Config::to(upstream.address).durable().rules("max_stored_body: 1KiB");
    let config = config.top(&format!("answer_secrets: [none, '{OLD}']"));
    let (gateway, home) = Gateway::start(&config).await;
    let clear = gateway.ask(&post("clear")).await;

    reload(&gateway, &home, "[none, ", "[").await;
    let sealed = gateway.ask(&post("sealed")).await;
    for key in ["large", "broken"] {
        gateway.ask(&post(key)).await;
    }
    let unknown = look_up(&gateway, "broken").await;
    let id = unknown["id"].as_str().unwrap();
    let resolve = ["resolve", id, "--status", "200", "--body", "-", "--reason", "r", "--yes"];
    assert_eq!(keys(&gateway, &resolve, "marker-resolved").await.code, 0);
    let shown = look_up(&gateway, "sealed").await["response"].clone();
    assert!(shown["encrypted"] == true && shown["body_bytes"] == sealed.body.len(), "{shown}");
    gateway.says("fingerprints-guessable").await;
    assert!(!gateway.log_text().contains(OLD));
    gateway.kill();

    let file = String::from_utf8_lossy(&std::fs::read(home.ledger()).unwrap()).into_owned();
    assert_eq!(file.matches("marker-").count(), file.matches("marker-clear").count());
    assert!(file.contains("marker-clear"));
    let gateway = home.start(&config).await;
    for (key, first) in [("clear", clear), ("sealed", sealed)] {
        assert_eq!(gateway.ask(&post(key)).await.lasting(), first.lasting());
    }
    assert_eq!(gateway.ask(&post("broken")).await.body, b"marker-resolved");
    assert_eq!(gateway.ask(&post("large")).await.code(), "not-replayable");
    assert_eq!(upstream.count(), 4);
}

#[tokio::test]
async fn a_reload_that_drops_a_secret_succeeds_and_warns() {
    let upstream = upstream();
    let config = Config::to(upstream.address).top(&format!("answer_secrets: ['{OLD}']"));
    let (gateway, home) = Gateway::start(&config).await;
    let both = format!("{NEW}', '{OLD}");
    for (from, to, warning) in [
        (OLD, &*both, None),
        (&*both, NEW, Some("has lost an earlier secret")),
        (NEW, OLD, Some("lacks the secret that has encrypted until now")),
    ] {
        home.change(from, to);

        let reloaded = run(&["reload", "--admin", &format!("http://{}", gateway.admin)]).await;

        let said = String::from_utf8(reloaded.stderr).unwrap();
        assert!(reloaded.status.success() && said.contains(warning.unwrap_or_default()), "{said}");
        assert_eq!(said.contains("retries of its keys get 503"), warning.is_some(), "{said}");
    }
}

#[tokio::test]
async fn a_key_whose_secret_is_missing_is_refused_until_the_secret_is_back() {
    let upstream = upstream();
    let config = Config::to(upstream.address).top(&format!("answer_secrets: ['{OLD}']"));
    let (gateway, home) = Gateway::start(&config).await;
    let first = gateway.ask(&post("k")).await;

    reload(&gateway, &home, OLD, NEW).await;
    gateway.says("lacks the secret that has encrypted until now").await;
    for _ in 0..2 {
        let retry = gateway.ask(&post("k")).await;
        assert_eq!((retry.status, retry.code()), (503, "record-unreadable".into()));
    }
    gateway.says("a secret that `answer_secrets` lacks").await;
    assert_eq!(look_up(&gateway, "k").await["state"], "completed");

    reload(&gateway, &home, NEW, &format!("{NEW}', '{OLD}")).await;
    assert_eq!(gateway.ask(&post("k")).await.lasting(), first.lasting());
    assert_eq!(upstream.count(), 1);
}

#[tokio::test]
async fn an_upstream_cannot_mark_its_response_as_encrypted() {
    let upstream = Upstream::always(answer("201 Created", "Oncegate-Sealed: AAAA\r\n", "paid"));
    let config = Config::to(upstream.address).durable();
    let (gateway, home) = Gateway::start(&config).await;
    gateway.ask(&post("k")).await;
    gateway.kill();

    assert_eq!(home.start(&config).await.ask(&post("k")).await.body, b"paid");
}

#[tokio::test]
async fn an_erased_response_is_replayed_no_more_and_its_key_never_runs_again() {
    let (upstream, gateway, _home) = start(Config::durable).await;
    gateway.ask(&post("unknown")).await;
    upstream.now(|_| answer("201 Created", "Location: /personal\r\n", "personal"));
    gateway.ask(&post("k")).await;
    assert!(gateway.ask(&post("k")).await.is_replay());
    let key = look_up(&gateway, "k").await;

    for _ in 0..2 {
        let erased = erase(&gateway, &key).await;
        assert!(erased.code == 0 && erased.text.contains("is erased"), "{}", erased.error);
        let retry = gateway.ask(&post("k")).await;
        assert_eq!((retry.status, retry.code()), (409, "not-replayable".into()));
        assert!(retry.json()["detail"].as_str().unwrap().contains("erased"));
        assert_eq!(retry.header("location"), None);
    }

    let shown = look_up(&gateway, "k").await;
    assert_eq!(
        (&shown["expires_at"], &shown["response"]["erased"]),
        (&key["expires_at"], &true.into())
    );
    assert_eq!(shown["erased_by"], "admin");
    assert_eq!(gateway.ask(&post("k").body("other")).await.status, 422);
    let refused = erase(&gateway, &look_up(&gateway, "unknown").await).await;
    assert!(refused.code == 1 && refused.error.contains("has no response"), "{}", refused.error);
    for result in ["done", "key-not-completed"] {
        let is_it = |event: &Value| event["action"] == "erase" && event["result"] == result;
        assert_eq!(gateway.logged_where(result, is_it).await["reason"], "request 17");
    }
    assert_eq!(upstream.count(), 2);
}

#[tokio::test]
async fn the_next_hop_of_an_encrypted_and_erased_redirect_is_still_replayed() {
    let (upstream, gateway, _home) = start(|it| it.top(&format!("answer_secrets: '{OLD}'"))).await;
    upstream.now(|_| moved("charges/"));
    gateway.ask(&post("k")).await;
    let redirect = look_up(&gateway, "k").await;
    upstream.now(|_| answer("201 Created", "", "paid"));
    assert_eq!(gateway.ask(&post("k").to("/v1/charges/")).await.status, 201);

    assert_eq!(erase(&gateway, &redirect).await.code, 0);

    assert_eq!(gateway.ask(&post("k")).await.code(), "not-replayable");
    assert!(gateway.ask(&post("k").to("/v1/charges/")).await.is_replay());
    assert_eq!(upstream.count(), 2);
}

#[tokio::test]
#[ignore = "is slow: run tests/run.sh"]
async fn doctor_reports_a_secret_that_was_replaced_in_place() {
    let (upstream, home) = (upstream(), Home::new());
    let config =
        Config::to(upstream.address).durable().top("answer_secrets: ['${file:answers-1}']");
    let doctor = async || {
        let output = run(&["doctor", "--config", home.file().to_str().unwrap()]).await;
        let text = String::from_utf8(output.stdout).unwrap();
        let line = text.lines().find(|line| line.contains(" answer_secrets "));
        (output.status.success(), line.expect(&text).to_owned())
    };
    home.save("answers-1", OLD);
    let gateway = home.start(&config).await;
    gateway.ask(&post("k")).await;
    gateway.signal(Signal::TERM);
    gateway.exit_code().await;

    home.save("answers-1", NEW);
    let _gateway = home.start(&config).await;
    let (is_well, line) = doctor().await;
    assert!(!is_well && line.starts_with("FAIL") && line.contains("1 of 1"), "{line}");

    home.change("answers-1}'", &format!("answers-1}}', '{OLD}'"));
    let (is_well, line) = doctor().await;
    assert!(is_well && line.starts_with("ok"), "{line}");
}
