//! The search and the report, after incidents that only their earlier attempts or their modes show.

use oncegate_testing::{Config, Gateway, Request, Step, Upstream, answer, post, run};

const SEARCHABLE: &str =
    r#"store_key: always, references: { order: "header:X-Order", caller: scope }"#;

fn config(api: &Upstream) -> Config {
    Config::to(api.address).rules(SEARCHABLE).top("key_secret: 9f2c41d87be05a63c1d4e7f8092b3a5c")
}

fn pay(key: &str) -> Request {
    post(key).header("X-Order", "17")
}

async fn report(gateway: &Gateway) -> String {
    let done = run(&["report", "--admin", &format!("http://{}", gateway.admin)]).await;
    String::from_utf8(done.stdout).unwrap()
}

#[tokio::test]
async fn a_refused_resend_and_a_new_key_may_have_paid_twice() {
    let api = Upstream::always(vec![Step::Close]);
    let rules = "unknown_outcome: { retry: { attempts: 2 } }";
    let (gateway, _home) = Gateway::start(&config(&api).rules(rules)).await;
    gateway.ask(&pay("first")).await;
    for (key, status) in [("first", "400 No"), ("second", "201 Created")] {
        api.now(move |_| answer(status, "", "{}"));
        gateway.ask(&pay(key)).await;
    }

    let (code, text) = gateway.keys("find 17").await;

    assert_eq!((code, api.count()), (0, 3));
    assert!(
        text.contains("warning: 1 of 2 payments with order 17") && text.contains("paid twice"),
        "{text}"
    );
    assert!(gateway.keys("find 17 --json").await.1.contains(r#""may_have_run": 1"#));
}

#[tokio::test]
async fn a_random_key_under_a_rotated_api_key_may_have_paid_twice() {
    let api = Upstream::start();
    let (gateway, _home) = Gateway::start(&config(&api)).await;
    for api_key in ["old-secret", "new-secret"] {
        gateway.ask(&pay("550e8400-e29b-41d4-a716-446655440000").caller(api_key)).await;
    }

    let (_, text) = gateway.keys("find 17").await;

    assert_eq!(api.count(), 2);
    assert!(text.contains("may be paid twice") && !text.contains("Several callers"), "{text}");
}

#[tokio::test]
async fn the_report_and_the_search_name_a_bypass_also_after_its_end() {
    let api = Upstream::start();
    let (gateway, home) = Gateway::start(&config(&api)).await;
    gateway.ask(&post("other").header("X-Order", "1")).await;
    let reload = async |config: Config| {
        home.write(&config);
        assert!(
            run(&["reload", "--admin", &format!("http://{}", gateway.admin)])
                .await
                .status
                .success()
        );
    };
    reload(config(&api).rules("mode: bypass")).await;
    for _ in 0..2 {
        gateway.ask(&pay("twice")).await;
    }
    let during = report(&gateway).await;
    reload(config(&api)).await;

    let (code, text) = gateway.keys("find 17").await;

    assert_eq!((code, api.executions("twice")), (3, 2));
    assert!(
        during.starts_with("Protection is bypassed on route charges. Each retry reaches the API"),
        "{during}"
    );
    assert!(!during.contains("No payment with a lost response"), "{during}");
    for text in [text, report(&gateway).await] {
        assert!(text.contains("Protection was bypassed on route charges "), "{text}");
    }
}
