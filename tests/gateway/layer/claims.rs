//! A program's own authentication names the callers of the layer.

use std::net::SocketAddr;

use axum::{Router, extract::Request, middleware::map_request, routing::any};
use oncegate::{Claims, IdempotencyLayer};
use oncegate_testing::{Home, ask, post};
use tokio::{net::TcpListener, sync::watch};

/// An API key is an account, a dash and a number.
async fn authenticate(mut request: Request) -> Request {
    if let Some((account, _)) = request.headers()["x-api-key"].to_str().unwrap().split_once('-') {
        let claims = Claims::new().with("account", account);
        request.extensions_mut().insert(claims);
    }
    request
}

/// Returns the address, and how often the handler has run.
async fn serve(layer: &IdempotencyLayer) -> (SocketAddr, watch::Receiver<u32>) {
    let (counter, runs) = watch::channel(0);
    let pay = any(move || async move { counter.send_modify(|runs| *runs += 1) });
    let app = Router::new().fallback(pay).layer(layer.clone()).layer(map_request(authenticate));
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let server = listener.local_addr().unwrap();
    tokio::spawn(axum::serve(listener, app).into_future());
    (server, runs)
}

#[tokio::test]
async fn an_account_stays_one_caller_when_its_credential_changes() {
    let home = Home::new();
    let builder = || IdempotencyLayer::builder("payments").file(home.ledger());
    builder().scope(["claim:account"]).init().await.unwrap();
    let layer = builder().scope(["claim:account"]).build().await.unwrap();
    let (server, runs) = serve(&layer).await;

    for (credential, expected) in [
        ("shop-1", (200, 1)),
        ("shop-2", (200, 1)),
        ("other-1", (200, 2)),
        ("-1", (400, 2)),
        ("unknown", (400, 2)),
    ] {
        let answer = ask(server, &post("k").caller(credential).header("Account", "shop")).await;
        assert_eq!((answer.status, *runs.borrow()), expected, "{credential}");
    }
    layer.shutdown().await.unwrap();

    for (wrong, reason) in [
        (builder().scope(["claim:jti"]), "would then run again"),
        (builder().scope(["claim:account"]).set("idempotency.verifier", "layer"), "`Claims`"),
        (builder().scope(["claim:user"]), "another `scope`"),
    ] {
        let error = wrong.build().await.unwrap_err().to_string();
        assert!(error.contains(reason), "{error}");
    }
}

#[tokio::test]
async fn with_either_a_caller_has_a_claim_or_a_header() {
    let home = Home::new();
    let builder = IdempotencyLayer::builder("payments")
        .scope(["either:claim:account", "either:api-key"])
        .file(home.ledger());
    builder.init().await.unwrap();
    let layer = builder.build().await.unwrap();
    let (server, runs) = serve(&layer).await;

    for (credential, api_key, expected) in [
        ("shop-1", "", (200, 1)),
        ("shop-2", "", (200, 1)),
        ("unknown", "shop", (200, 2)),
        ("unknown", "shop", (200, 2)),
        ("shop-1", "shop", (400, 2)),
        ("unknown", "", (400, 2)),
    ] {
        let answer = ask(server, &post("k").caller(credential).header("Api-Key", api_key)).await;
        assert_eq!((answer.status, *runs.borrow()), expected, "{credential} {api_key}");
    }
    layer.shutdown().await.unwrap();
}
