//! `keys release --completed` lets a stored 5xx or 4xx run again, and no other response of a payment.

use std::sync::atomic::{AtomicBool, Ordering};

use oncegate_testing::{Config, Gateway, Upstream, answer, post};

/// The key is the status.
fn upstream() -> Upstream {
    Upstream::scripted(|received| answer(&format!("{} Status", &received.key()[..3]), "", "body"))
}

async fn id(gateway: &Gateway, key: &str) -> String {
    gateway.look_up(key).await["id"].as_str().unwrap().to_owned()
}

#[tokio::test]
async fn only_a_stored_5xx_of_the_attempt_that_was_looked_at_is_released() {
    let upstream = upstream();
    let (gateway, _home) = Gateway::start(&Config::to(upstream.address)).await;
    for key in ["201", "402", "500", "502"] {
        gateway.ask(&post(key)).await;
    }
    gateway.metric_is("oncegate_stored_failures_total", &[("route", "charges")], 1.0).await;
    let release = async |key, more| {
        gateway.keys(&format!("release {} --reason bug --yes{more}", id(&gateway, key).await)).await
    };
    for (key, more, code) in [
        ("201", " --completed", "key-completed"),
        ("402", "", "add --completed (key-completed)"),
        ("502", " --completed", "key-not-completed"),
        ("500", "", "add --completed (key-completed)"),
        ("500", " --completed --fencing-token 0", "key-changed"),
    ] {
        let (exit, text) = release(key, more).await;
        assert!(exit == 1 && text.contains(code), "{key}{more}: {text}");
        gateway.ask(&post(key)).await;
        assert_eq!(upstream.executions(key), 1);
    }

    let unasked = format!("release {} --reason bug --completed", id(&gateway, "500").await);
    assert_eq!(gateway.keys(&unasked).await.0, 2);
    assert!(gateway.keys("list --status 5xx").await.1.contains(" 500 "));

    let (exit, text) = release("500", " --completed").await;

    assert!(
        exit == 0 && text.contains("is free") && text.contains("can follow a commit"),
        "{text}"
    );
    assert!(!gateway.ask(&post("500")).await.is_replay());
    assert_eq!(upstream.executions("500"), 2);
    let event = gateway.logged_where("the release", |it| it["result"] == "done").await;
    assert_eq!((&event["action"], &event["status"]), (&"release".into(), &500.into()));
}

#[tokio::test]
async fn a_stored_4xx_is_released_in_bulk_only_by_its_exact_status() {
    let upstream = upstream();
    let (gateway, _home) = Gateway::start(&Config::to(upstream.address)).await;
    let keys = ["400", "402", "404", "405", "410", "422"];
    let pay_all = async || {
        for key in keys {
            gateway.ask(&post(key)).await;
        }
        keys.map(|key| upstream.executions(key))
    };
    pay_all().await;
    assert_eq!(pay_all().await, [1; 6]);
    assert!(gateway.keys("list --status 404").await.1.contains(" 404 "));

    for (status, wanted, executions) in [
        ("4xx", "left out 6, which need --status 404", [1; 6]),
        ("4xx --any-4xx", "left out 6, which need --status 404", [1; 6]),
        ("402", "left out 1, which need --any-4xx", [1; 6]),
        ("404", "after a part of its work", [1, 1, 2, 1, 1, 1]),
        ("405", "released 1 of 1", [1, 1, 2, 2, 1, 1]),
        ("402 --any-4xx", "even after a charge", [1, 2, 2, 2, 1, 1]),
    ] {
        let (_, text) =
            gateway.keys(&format!("release --completed --status {status} --reason r --yes")).await;
        assert!(text.contains(wanted), "{status}: {text}");
        assert_eq!(pay_all().await, executions, "{status}");
    }
}

#[tokio::test]
async fn any_stored_4xx_is_released_by_its_id_and_a_file_takes_it_only_on_request() {
    let upstream = upstream();
    let (gateway, home) = Gateway::start(&Config::to(upstream.address)).await;
    let keys = ["400", "402", "404", "422"];
    let pay_all = async || {
        for key in keys {
            gateway.ask(&post(key)).await;
        }
        keys.map(|key| upstream.executions(key))
    };
    pay_all().await;
    // These replays fill the cache.
    assert_eq!(pay_all().await, [1; 4]);
    let response = gateway.look_up("402").await["response"].take();
    assert!(response["releasable"] == false && response["releasable_by_id"] == true, "{response}");
    home.save("all.csv", gateway.keys("list --csv").await.1);
    let by_file = format!("--ids {}", home.path().join("all.csv").display());
    let by_id = id(&gateway, "402").await;
    assert!(gateway.keys(&format!("show {by_id}")).await.1.contains("may have been charged"));

    for (chosen, wanted, executions) in [
        (by_file.clone(), "needs --any-4xx", [1, 1, 2, 1]),
        (by_id, "is free", [1, 2, 2, 1]),
        (format!("{by_file} --any-4xx"), "released 2 of 4", [2; 4]),
    ] {
        let (_, text) =
            gateway.keys(&format!("release {chosen} --completed --reason r --yes")).await;
        assert!(text.contains(wanted), "{chosen}: {text}");
        assert_eq!(pay_all().await, executions, "{chosen}");
    }
}

#[tokio::test]
async fn the_404_of_a_resend_is_final_because_the_first_attempt_may_have_run() {
    the_response_to_a_resend_is_final(404).await;
}

#[tokio::test]
async fn no_other_4xx_of_a_resend_is_released() {
    the_response_to_a_resend_is_final(400).await;
}

async fn the_response_to_a_resend_is_final(second: u16) {
    let is_deploying = AtomicBool::new(false);
    let upstream = Upstream::scripted(move |_| {
        let status = if is_deploying.swap(true, Ordering::SeqCst) { second } else { 502 };
        answer(&format!("{status} Status"), "", "body")
    });
    let config = Config::to(upstream.address).rules("unknown_outcome: retry");
    let (gateway, _home) = Gateway::start(&config).await;
    gateway.ask(&post("key")).await;
    assert_eq!(gateway.ask(&post("key")).await.status, second);
    let response = gateway.look_up("key").await["response"].take();
    assert!(response["releasable"] == false && response["releasable_by_id"].is_null());

    let release = format!("release {} --completed --reason r --yes", id(&gateway, "key").await);
    let (exit, text) = gateway.keys(&release).await;

    assert!(exit == 1 && text.contains("key-completed"), "{text}");
    assert!(gateway.ask(&post("key")).await.is_replay());
    assert_eq!(upstream.executions("key"), 2);
}

#[tokio::test]
async fn stored_failures_are_found_by_their_status_and_released_in_bulk() {
    let upstream = upstream();
    let (gateway, home) = Gateway::start(&Config::to(upstream.address)).await;
    let keys = ["201", "500-a", "500-b", "501", "502"];
    let pay_all = async || {
        for key in keys {
            gateway.ask(&post(key)).await;
        }
        keys.map(|key| upstream.executions(key))
    };
    pay_all().await;
    for (status, count) in [("5xx", 3), ("500", 2), ("404", 0)] {
        let (_, text) = gateway.keys(&format!("list --status {status}")).await;
        assert_eq!(text.matches("completed").count(), count, "{text}");
    }
    home.save("all.csv", gateway.keys("list --csv").await.1);
    let by_file = format!(
        "release --completed --reason r --yes --ids {}",
        home.path().join("all.csv").display()
    );

    let (exit, text) = gateway.keys(&by_file).await;
    assert!(exit == 1 && text.contains("released 3 of 5 keys"), "{text}");
    assert_eq!(pay_all().await, [1, 2, 2, 2, 1]);

    // The file names the attempts before these.
    assert!(gateway.keys(&by_file).await.1.contains("released 0 of 5 keys"));
    for (status, wanted) in [("2xx", "left out 1"), ("500", "released 2 of 2 keys")] {
        let (_, text) =
            gateway.keys(&format!("release --completed --status {status} --reason r --yes")).await;
        assert!(text.contains(wanted), "{text}");
    }
    assert_eq!(pay_all().await, [1, 3, 3, 2, 1]);
    for words in ["--completed", "--status 500", "--completed --not-found"] {
        assert_eq!(
            gateway.keys(&format!("release --reason r --yes {words}")).await.0,
            2,
            "{words}"
        );
    }
}
