//! A service settles its unknown keys through the layer.

use http::Response;
use oncegate::{Builder, IdempotencyLayer, UnknownKey};
use oncegate_testing::{Home, ask, post, service::Service};

const SECRET: &str = "dGhlIG5ld2VyIHNlY3JldCwgb25seSBmb3IgdGVzdHM=";

fn payments() -> Builder {
    IdempotencyLayer::builder("payments").scope(["x-api-key"]).set("idempotency.store_key", true)
}

async fn unknown(layer: &IdempotencyLayer) -> Vec<UnknownKey> {
    layer.unknown_keys().list(None).await.unwrap().keys
}

#[tokio::test]
async fn a_resolved_key_is_replayed_and_a_released_one_runs_once_more() {
    let service = Service::default();
    service.settles_unknown_keys(&payments().memory().build().await.unwrap()).await;
}

#[tokio::test]
async fn keys_and_references_are_decrypted_and_the_response_is_stored_encrypted() {
    let (home, service) = (Home::new(), Service::default());
    let builder = payments()
        .file(home.ledger())
        .set("key_secret", "the-first-secret-of-this-test")
        .set("answer_secrets", SECRET)
        .set("idempotency.references.order", "/order")
        .set("idempotency.references.caller", "scope");
    builder.init().await.unwrap();
    let request = post("k").body(r#"{"order":"o-7"}"#);
    let layer = builder.clone().build().await.unwrap();
    ask(service.with_axum(&layer).await, &request.clone().header("X-Lose", "1")).await;
    layer.shutdown().await.unwrap();

    let builder = builder
        .set("previous_key_secret", "the-first-secret-of-this-test")
        .set("key_secret", "the-second-secret-of-this-test");
    let layer = builder.build().await.unwrap();
    let [key] = &unknown(&layer).await[..] else { panic!("one key is unknown") };
    assert_eq!((key.key.as_deref(), &*key.references["order"]), (Some("k"), "o-7"));
    assert!(key.references["caller"].starts_with('#'), "{:?}", key.references);
    assert_eq!((key.method.as_deref(), key.path.as_deref()), (Some("POST"), Some("/v1/charges")));
    let response = Response::builder().header("set-cookie", "a=1").body("paid in secret").unwrap();
    layer.unknown_keys().resolve(&key.id, key.fencing_token, response, "found").await.unwrap();

    let retry = ask(service.with_axum(&layer).await, &request).await;
    assert!(retry.is_replay() && retry.header("set-cookie").is_none());
    assert_eq!((&retry.body[..], service.count()), (&b"paid in secret"[..], 1));
    layer.shutdown().await.unwrap();
    let file = std::fs::read(home.ledger()).unwrap();
    assert!(!file.windows(14).any(|bytes| bytes == b"paid in secret"));
}

#[tokio::test]
async fn a_decision_with_bad_arguments_or_about_another_attempt_changes_nothing() {
    let (layer, service) = (payments().memory().build().await.unwrap(), Service::default());
    let (address, keys) = (service.with_axum(&layer).await, layer.unknown_keys());
    let lost = post("k").header("X-Lose", "1");
    ask(address, &lost).await;
    let first = unknown(&layer).await.remove(0);
    keys.release(&first.id, first.fencing_token, "not found").await.unwrap();
    ask(address, &lost).await;
    let UnknownKey { id, fencing_token: token, attempt, .. } = unknown(&layer).await.remove(0);
    assert_eq!((first.attempt, attempt), (1, 1), "a released key begins again");
    assert!(!first.earlier_attempt_may_have_run && first.expires_at.is_none());

    let with = |status, size| Response::builder().status(status).body(vec![b'x'; size]).unwrap();
    for (result, code) in [
        (keys.release(&id, first.fencing_token, "seen earlier").await, "key-changed"),
        (keys.resolve(&id, first.fencing_token, with(200, 1), "seen earlier").await, "key-changed"),
        (keys.release(&"0".repeat(64), token, "another").await, "key-absent"),
        (keys.release("k", token, "not an id").await, "bad-request"),
        (keys.release(&id, token, " ").await, "bad-request"),
        (keys.release(&id, token, "two\nlines").await, "bad-request"),
        (keys.resolve(&id, token, with(100, 0), "not final").await, "bad-request"),
        (keys.resolve(&id, token, with(204, 1), "no body").await, "bad-request"),
        (keys.resolve(&id, token, with(200, 512 * 1024 + 1), "large").await, "request-too-large"),
        (keys.list(Some("elsewhere")).await.map(drop), "bad-request"),
    ] {
        assert_eq!(result.unwrap_err().code(), code);
    }
    assert_eq!((ask(address, &post("k")).await.status, service.count()), (409, 2));
}

#[tokio::test]
async fn each_unknown_key_is_on_one_page() {
    let builder = payments().memory().set("idempotency.circuit_breaker", false);
    let (layer, service) = (builder.build().await.unwrap(), Service::default());
    let address = service.with_axum(&layer).await;
    let mut sent: Vec<_> = (0..130).map(|number| format!("k{number:03}")).collect();
    for key in &sent {
        ask(address, &post(key).header("X-Lose", "1")).await;
    }
    ask(address, &post("completed")).await;
    let first = layer.unknown_keys().list(None).await.unwrap();
    let second = layer.unknown_keys().list(first.next.as_deref()).await.unwrap();
    assert_eq!((first.keys.len(), second.keys.len(), second.next), (100, 30, None));
    sent.retain(|key| first.keys.iter().chain(&second.keys).all(|it| it.key.as_ref() != Some(key)));
    assert_eq!(sent, [""; 0]);
}
