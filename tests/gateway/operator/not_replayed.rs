//! `oncegate keys` says what retries really get if a response is not stored with its body.

use oncegate_testing::{Config, Gateway, Upstream, answer, post};

use crate::webhooks;

const REFUSED: &str = "Retries get 409 `not-replayable`";

async fn only_id(gateway: &Gateway) -> String {
    gateway.ask_api("/api/v1/keys").await["keys"][0]["id"].as_str().unwrap().to_owned()
}

async fn printed(gateway: &Gateway, words: &str) -> String {
    let (code, text) = gateway.keys(words).await;
    assert_eq!(code, 0, "{text}");
    text
}

#[tokio::test]
async fn a_response_that_is_too_large_or_erased_is_never_called_replayed() {
    for (status, can_be_released) in [("201 Created", false), ("402 No", true), ("500 No", true)] {
        for is_large in [true, false] {
            let body = "x".repeat(if is_large { 2000 } else { 10 });
            let upstream = Upstream::always(answer(status, "", body));
            let config = Config::to(upstream.address).rules("max_stored_body: 1KiB");
            let (gateway, _home) = Gateway::start(&config).await;
            gateway.ask(&post("k")).await;
            let id = only_id(&gateway).await;
            let replayed = format!("Retries get {} until", &status[..3]);
            if !is_large {
                let text = printed(&gateway, &format!("show {id}")).await;
                assert!(text.contains(&replayed), "{text}");
                assert!(!text.contains(REFUSED), "{text}");
                let text = printed(&gateway, &format!("erase {id} --reason asked --yes")).await;
                assert!(
                    text.contains("is erased: retries get 409 `not-replayable` until"),
                    "{text}"
                );
            }

            let text = printed(&gateway, &format!("show {id}")).await;

            assert_eq!(gateway.ask(&post("k")).await.code(), "not-replayable");
            assert_eq!(upstream.count(), 1);
            assert!(text.contains(REFUSED) && !text.contains(&replayed), "{text}");
            assert_eq!(text.contains("release --completed"), can_be_released, "{text}");
        }
    }
}

#[tokio::test]
async fn a_handled_event_without_its_body_is_said_to_keep_its_status() {
    let (handler, gateway, _home) = webhooks::start("standard", "").await;
    let event = webhooks::standard_event();
    gateway.ask(&event).await;
    let id = only_id(&gateway).await;

    let erased = printed(&gateway, &format!("erase {id} --reason asked --yes")).await;
    let shown = printed(&gateway, &format!("show {id}")).await;

    let again = gateway.ask(&event).await;
    assert_eq!((again.status, again.body.len(), handler.count()), (201, 0, 1));
    assert!(erased.contains("deliveries get 201 without a body until"), "{erased}");
    assert!(shown.contains("Deliveries get 201 without a body"), "{shown}");
}
