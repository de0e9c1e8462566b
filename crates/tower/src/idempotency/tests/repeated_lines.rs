//! Requests with several equal lines of their caller's header, in a layer without an operator.

use oncegate_ledger::{KeyState, Operator, Query};

use super::*;

/// Such a layer can't let an alias follow its key. So the alias would outlast a release and an erasure.
#[tokio::test(start_paused = true)]
async fn a_layer_without_an_operator_stores_nothing_but_the_key_of_a_request() {
    let ledger = Arc::new(Embedded::open(&embedded::Settings::memory()).unwrap());
    let world = World { shared: Shared::for_tests(ledger.clone()), ..World::new() };
    let twice = || {
        let mut request = keyed("k", "{}");
        request.headers_mut().append("x-api-key", HeaderValue::from_static("secret"));
        request
    };
    let stored =
        async || ledger.list(Query { limit: 10, ..Query::default() }).await.unwrap().entries;

    world.send_to(twice(), |_| Err("the connection broke".into())).await;
    let [key] = &stored().await[..] else { panic!("not one key") };
    assert_eq!(key.state, KeyState::Unknown);
    ledger.release(key.key, key.token).await.unwrap();
    for _ in 0..2 {
        assert_eq!(world.send(twice()).await.status(), StatusCode::CREATED);
    }
    assert_eq!((world.calls(), stored().await.len()), (2, 1));
}
