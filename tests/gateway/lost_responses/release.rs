//! An operator frees the payments that the API doesn't know, and none that can still appear there.

use std::{
    io::{Read, Write},
    process::{ChildStdout, Command, Stdio},
};

use oncegate_testing::{
    Config, Gateway, PaymentApi, answer, eventually, payments_found as found, post, run_with, soon,
};

use super::{assert_still_asking, lose, shown};

/// Releases what the API doesn't know. Returns what the command prints.
async fn release_not_found(gateway: &Gateway) -> String {
    let admin = format!("http://{}", gateway.admin);
    let words = ["keys", "release", "--not-found", "--reason", "r", "--yes", "--admin", &admin];
    let done = run_with(&words, &[], "").await;
    String::from_utf8([done.stdout, done.stderr].concat()).unwrap()
}

/// Reads what a command prints, until its end or a certain text.
async fn read(mut output: ChildStdout, until: Option<&'static str>) -> (String, ChildStdout) {
    let reading = tokio::task::spawn_blocking(move || {
        let (mut text, mut byte) = (Vec::new(), [0]);
        while until.is_none_or(|until| !text.ends_with(until.as_bytes()))
            && output.read(&mut byte).unwrap() == 1
        {
            text.push(byte[0]);
        }
        (String::from_utf8(text).unwrap(), output)
    });
    soon("the output of a command", reading).await.unwrap()
}

/// An operator reads the preview of `release --not-found` while the payment appears.
#[tokio::test]
#[ignore = "is slow: run tests/run.sh"]
async fn a_payment_that_appears_before_the_yes_is_not_released() {
    let api = PaymentApi::start();
    api.creates(|payment| payment["status"] = "pending".into());
    api.finds(|_| found(Vec::new()));
    let config = api.config().upstream("request_timeout: 3s");
    let (gateway, _home) = Gateway::start(&config).await;
    lose(&gateway, "k").await;
    assert_still_asking(&gateway.ask(&post("k")).await);
    let early = release_not_found(&gateway).await;
    assert!(early.starts_with("no keys\nleft out 1, because the API may"), "{early}");
    assert_eq!(shown(&gateway).await["probe"]["result"], "not-found");
    eventually("the end of the API's work", async || {
        shown(&gateway).await["may_still_run_seconds"] == 0
    })
    .await;
    let command = format!(
        "'{}' keys release --not-found --reason r --admin http://{}",
        env!("CARGO_BIN_EXE_oncegate"),
        gateway.admin
    );
    let mut terminal = Command::new("script")
        .args(["--quiet", "--return", "--command", &command, "/dev/null"])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let output = terminal.stdout.take().unwrap();
    let (_preview, output) = read(output, Some("this key?")).await;

    api.finds(found);
    eventually("the payment", async || shown(&gateway).await["probe"]["result"] != "not-found")
        .await;
    terminal.stdin.take().unwrap().write_all(b"y\n").unwrap();

    let (text, _) = read(output, None).await;
    assert!(text.contains("released 0 of 1 keys"), "{text}");
    terminal.wait().unwrap();
    assert_still_asking(&gateway.ask(&post("k")).await);
    assert_eq!(api.payments(), 1);
}

/// A load balancer gave up, but the API still works on the payment.
#[tokio::test]
async fn a_payment_that_the_api_can_still_be_working_on_is_not_released() {
    let api = PaymentApi::start();
    api.answers(answer("504 Gateway Timeout", "", ""));
    api.finds(|_| found(Vec::new()));
    let (gateway, _home) = Gateway::start(&api.config()).await;
    assert_eq!(gateway.ask(&post("k")).await.status, 504);
    assert_still_asking(&gateway.ask(&post("k")).await);
    assert_eq!(shown(&gateway).await["probe"]["result"], "not-found");

    let early = release_not_found(&gateway).await;

    assert!(early.starts_with("no keys\nleft out 1"), "{early}");
    assert_still_asking(&gateway.ask(&post("k")).await);
    assert_eq!(api.payments(), 1);
}

/// The gateway asked while the API was still working, and not again.
#[tokio::test]
async fn an_old_answer_of_the_api_releases_no_payment() {
    let api = PaymentApi::start();
    api.creates(|payment| payment["status"] = "pending".into());
    api.finds(|_| found(Vec::new()));
    let config = Config::to(api.upstream.address)
        .rules(&PaymentApi::PROBE.replace("every: 1s", "every: 1h"))
        .upstream("request_timeout: 1s");
    let (gateway, _home) = Gateway::start(&config).await;
    lose(&gateway, "k").await;
    eventually("the first question", async || {
        shown(&gateway).await["probe"]["result"] == "not-found"
    })
    .await;
    api.finds(found);
    eventually("the end of the API's work", async || {
        shown(&gateway).await["may_still_run_seconds"] == 0
    })
    .await;

    let released = release_not_found(&gateway).await;

    assert!(released.contains("released 0 of 1 keys\n"), "{released}");
    assert_still_asking(&gateway.ask(&post("k")).await);
    assert_eq!(api.payments(), 1);
}
