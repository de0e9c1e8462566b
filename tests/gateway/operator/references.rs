//! References show an operator which payment a key is. Only operators see them.

use oncegate_testing::{Config, Gateway, Step, Upstream, answer, post};
use serde_json::json;

const REFERENCES: &str = "references: { order: /order, amount: /amount, shop: 'header:X-Shop' }";

#[tokio::test]
async fn references_are_shown_as_text_until_the_response_is_stored() {
    let upstream = Upstream::always(vec![Step::Reset]);
    let (gateway, _home) = Gateway::start(&Config::to(upstream.address).rules(REFERENCES)).await;
    let body = r#"{"order": "=1+1 <b>\u001b[2J", "amount": 19.90}"#;
    gateway.ask(&post("k").header("X-Shop", "north").body(body)).await;

    let key = gateway.look_up("k").await;
    let id = key["id"].as_str().unwrap();
    let wanted = json!({ "order": "=1+1 <b>\u{1b}[2J", "amount": "19.90", "shop": "north" });
    assert_eq!((&key["references"], &key["request"]["key"]), (&wanted, &json!(null)));
    for words in ["list", &format!("show {id}")] {
        let (_, text) = gateway.keys(words).await;
        assert!(
            text.contains("=1+1 <b>") && text.contains("19.90") && !text.contains('\u{1b}'),
            "{text}"
        );
    }
    let (_, sheet) = gateway.keys("list --csv").await;
    assert!(sheet.contains(",status,body,ref.amount,ref.order,ref.shop\n"), "{sheet}");
    assert!(sheet.ends_with(",,,'19.90,'=1+1 <b>\u{fffd}[2J,north\n"), "{sheet}");

    assert_eq!(
        gateway.keys(&format!("resolve {id} --status 201 --no-body --reason r --yes")).await.0,
        0
    );
    assert_eq!(gateway.look_up("k").await["references"], json!({}));
    assert!(!gateway.log_text().contains("north"));
}

#[tokio::test]
async fn a_value_that_cannot_be_read_never_fails_a_request() {
    let upstream = Upstream::always(vec![Step::Reset]);
    let (gateway, _home) = Gateway::start(&Config::to(upstream.address).rules(REFERENCES)).await;
    let large = format!(r#"{{"order": "{}", "amount": 5}}"#, "a".repeat(100_000));
    for (key, body, wanted) in
        [("a", "not json", json!({})), ("b", &large, json!({ "amount": "5" }))]
    {
        gateway.ask(&post(key).body(body)).await;
        assert_eq!(
            (&gateway.look_up(key).await["references"], upstream.executions(key)),
            (&wanted, 1)
        );
    }
}

/// With `body: json`, the references rely on the fingerprint's check of the body.
#[tokio::test]
async fn broken_json_has_no_references_however_bodies_are_compared() {
    let upstream = Upstream::always(vec![Step::Reset]);
    let large = format!(r#"{{"amount": 5, "note": "{}""#, "a".repeat(20_000));
    for mode in ["raw", "json"] {
        let rules = format!("{REFERENCES}, fingerprint: {{ body: {mode} }}");
        let (gateway, _home) = Gateway::start(&Config::to(upstream.address).rules(&rules)).await;
        for (key, body, wanted) in [
            ("valid", r#"{"amount": 5}"#, json!({ "amount": "5" })),
            ("twice", r#"{"amount": 5, "a": 1, "a": 2}"#, json!({})),
            ("cut", r#"{"amount": 5, "a""#, json!({})),
            ("large", &format!("{large}}}"), json!({ "amount": "5" })),
            ("large-and-cut", &large, json!({})),
        ] {
            let key = format!("{mode}-{key}");
            gateway.ask(&post(&key).body(body)).await;
            let references = &gateway.look_up(&key).await["references"];
            assert_eq!((references, upstream.executions(&key)), (&wanted, 1), "{key}");
        }
    }
}

#[tokio::test]
async fn a_verified_claim_is_a_reference() {
    let upstream = Upstream::always(vec![Step::Reset]);
    let auth = Upstream::always(answer("200 OK", "X-Account: a-1\r\nX-Region: north\r\n", ""));
    let rules =
        "verifier: auth, scope: ['claim:X-Account'], references: { region: 'claim:X-Region' }";
    let config = Config { rules: rules.into(), ..Config::to(upstream.address) }.top(&format!(
        "verifiers: {{ auth: {{ forward_auth: {{ url: 'http://{}/' }} }} }}",
        auth.address
    ));
    let (gateway, _home) = Gateway::start(&config).await;

    gateway.ask(&post("k").header("X-Region", "forged")).await;

    let (_, text) = gateway.keys("list").await;
    assert!(text.contains("region=north"), "{text}");
}

#[tokio::test]
async fn with_a_secret_no_file_shows_a_reference_and_a_stored_5xx_keeps_it_until_an_erasure() {
    const SECRETS: &str = "key_secret: correct-horse-battery-staple\n\
                           answer_secrets: ['b2xkIHNlY3JldCBvZiB0aGlydHktdHdvIGJ5dGVzISE=']";
    for (top, stored) in [("", "references="), (SECRETS, "sealed=")] {
        let upstream = Upstream::always(answer("500 Internal Server Error", "", "oops"));
        let config = Config::to(upstream.address).rules(REFERENCES).durable().top(top);
        let (gateway, home) = Gateway::start(&config).await;
        let payment = post("k").body(r#"{"order": "o-1"}"#);
        gateway.ask(&payment).await;
        let cached = gateway.ask(&payment).await;
        gateway.kill();
        let file = String::from_utf8_lossy(&std::fs::read(home.ledger()).unwrap()).into_owned();
        assert_eq!(
            ["references=", "sealed="].map(|it| file.contains(it)),
            ["references=", "sealed="].map(|it| it == stored)
        );

        let gateway = home.start(&config).await;
        for replay in [cached, gateway.ask(&payment).await] {
            assert!(
                replay.is_replay()
                    && replay.headers.iter().all(|(name, _)| !name.contains("oncegate"))
            );
        }
        let key = gateway.look_up("k").await;
        assert_eq!(key["references"], json!({ "order": "o-1" }));
        gateway.keys(&format!("erase {} --reason r --yes", key["id"].as_str().unwrap())).await;
        assert_eq!(gateway.look_up("k").await["references"], json!({}));
    }
}

#[tokio::test]
async fn a_reference_neither_becomes_a_date_nor_reverses_text() {
    let upstream = Upstream::always(vec![Step::Reset]);
    let (gateway, _home) = Gateway::start(&Config::to(upstream.address).rules(REFERENCES)).await;
    let body = r#"{"order": "a\u202eb", "amount": "1-2"}"#;
    gateway.ask(&post("k").header("X-Shop", "MAR-1").body(body)).await;

    let (_, sheet) = gateway.keys("list --csv").await;
    assert!(sheet.ends_with(",'1-2,a\u{fffd}b,'MAR-1\n"), "{sheet}");
    assert!(gateway.keys("list").await.1.contains("order=a\u{fffd}b"));
}
