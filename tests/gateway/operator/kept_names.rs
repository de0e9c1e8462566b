//! With `store_key: always`, a completed key keeps its name. Only operators see it.

use oncegate_testing::{Config, Gateway, Step, Upstream, answer, post};
use serde_json::{Value, json};

const RULES: &str = "store_key: always, references: { order: /order }";
const BODY: &str = r#"{"order": "order-1234"}"#;
const SECRETS: &str = "key_secret: correct-horse-battery-staple\n\
                       answer_secrets: ['b2xkIHNlY3JldCBvZiB0aGlydHktdHdvIGJ5dGVzISE=']";

fn name(key: &Value) -> Value {
    let request = &key["request"];
    json!([request["method"], request["path"], request["key"], key["references"]])
}

fn named(key: Option<&str>) -> Value {
    json!(["POST", "/v1/charges", key, { "order": "order-1234" }])
}

#[tokio::test]
async fn a_name_outlives_a_crash_until_an_erasure_and_no_client_or_log_gets_it() {
    for top in ["", SECRETS] {
        let upstream = Upstream::scripted(|request| match request.key() {
            "large" => answer("201 Created", "", "a".repeat(100_000)),
            "moved" => answer("303 See Other", "Location: /thanks\r\n", ""),
            "failed" => answer("500 Internal Server Error", "", "oops"),
            _ => answer("201 Created", "Oncegate-Kept-Name: \"forged\r\n", "{}"),
        });
        let config = Config::to(upstream.address).rules(RULES).durable().top(top);
        let (gateway, home) = Gateway::start(&config).await;
        let (keys, mut replays) = (["paid", "large", "moved", "failed"], Vec::new());
        for key in keys {
            gateway.ask(&post(key).body(BODY)).await;
            replays.push(gateway.ask(&post(key).body(BODY)).await);
        }
        assert!(!gateway.log_text().contains("order-1234"));
        gateway.kill();
        let file = String::from_utf8_lossy(&std::fs::read(home.ledger()).unwrap()).into_owned();
        for plain in ["&key=", "references="] {
            assert_eq!(file.contains(plain), top.is_empty(), "{plain}");
        }

        let gateway = home.start(&config).await;
        let (_, sheet) = gateway.keys("list --csv").await;
        assert_eq!(sheet.matches("order-1234").count(), keys.len(), "{sheet}");
        for key in keys {
            replays.push(gateway.ask(&post(key).body(BODY)).await);
            let shown = gateway.look_up(key).await;
            assert_eq!((name(&shown), upstream.executions(key)), (named(Some(key)), 1));
            gateway
                .keys(&format!("erase {} --reason r --yes", shown["id"].as_str().unwrap()))
                .await;
            assert_eq!(name(&gateway.look_up(key).await), json!([null, null, null, {}]));
        }
        assert_eq!(replays.iter().filter(|replay| replay.is_replay()).count(), 6);
        for (name, value) in replays.iter().flat_map(|replay| &replay.headers) {
            assert!(!name.contains("oncegate"), "{name}: {value:?}");
        }
    }
}

#[tokio::test]
async fn a_request_without_a_key_keeps_the_rest_of_its_name_through_a_decision() {
    let upstream = Upstream::always(vec![Step::Reset]);
    let config = Config::to(upstream.address).rules(RULES).rules("keyless: { window: 5m }");
    let (gateway, _home) = Gateway::start(&config).await;
    gateway.ask(&post("k").without("Idempotency-Key").body(BODY)).await;

    let unknown = gateway.ask_api("/api/v1/keys").await["keys"][0].take();
    let id = unknown["id"].as_str().unwrap();
    gateway.keys(&format!("resolve {id} --status 201 --no-body --reason r --yes")).await;

    let completed = gateway.ask_api("/api/v1/keys").await["keys"][0].take();
    assert_eq!(completed["state"], "completed");
    assert_eq!([name(&unknown), name(&completed)], [named(None), named(None)]);
}
