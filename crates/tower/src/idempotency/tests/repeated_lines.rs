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

/// Releases up to 0.12.0 stored each hop in the way that such a layer does.
#[tokio::test(start_paused = true)]
async fn a_hop_that_is_stored_without_an_alias_runs_in_no_other_spelling() {
    let ledger = Arc::new(Embedded::open(&embedded::Settings::memory()).unwrap());
    let without_aliases = World { shared: Shared::for_tests(ledger.clone()), ..World::new() };
    let mut world = World { calls: Arc::clone(&without_aliases.calls), ..World::new() };
    let limits =
        Limits { max_waiters_per_key: 1, replay_cache: 0, stored: StoredLimits::default() };
    let ledgers = (ledger.clone() as _, Some(ledger as _));
    world.shared.arbiter = Arbiter::sealing(ledgers, Sealing::default(), limits, Clock::system());
    let request = |path: &str, caller| {
        let mut request = keyed("k", "{}");
        *request.uri_mut() = path.parse().unwrap();
        request.headers_mut().insert("x-api-key", HeaderValue::from_static(caller));
        request
    };
    let moved =
        |_| Ok(Response::builder().status(307).header("location", "/b").body(Full::from(""))?);
    world.send_to(request("/a", "a, a"), moved).await;
    without_aliases.send(request("/b", "a, a")).await;

    for (caller, status) in [("a", 422), ("a, a, a", 422), ("a, a", 201)] {
        assert_eq!(world.send(request("/b", caller)).await.status(), status, "{caller}");
    }
    assert_eq!(world.calls(), 2);
}
