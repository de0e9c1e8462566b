//! The library's layer with an embedded ledger, in axum and hyper.

use std::fs;

use oncegate::{Builder, IdempotencyLayer};
use oncegate_testing::{Client, Home, ask, get, post, service::Service};

fn payments() -> Builder {
    IdempotencyLayer::builder("payments").scope(["x-api-key"])
}

#[tokio::test]
async fn a_key_runs_once_in_axum_and_in_hyper() {
    let home = Home::new();
    for builder in [payments().memory(), payments().file(home.path().join("${literal}"))] {
        builder.init().await.unwrap();
        let (layer, service) = (builder.build().await.unwrap(), Service::default());
        let servers = [service.with_axum(&layer).await, service.with_hyper(&layer).await];
        for (server, key) in servers.into_iter().zip(["a", "b"]) {
            assert_eq!(ask(server, &post(key).body("7")).await.json(), 7);
            let retry = ask(server, &post(key).body("7")).await;
            assert!(retry.is_replay() && retry.json() == 7);
            assert_eq!(ask(server, &post(key).body("8")).await.status, 422);
            assert_eq!(ask(server, &get("/v1/charges")).await.status, 200);
        }
        layer.shutdown().await.unwrap();
        assert_eq!(ask(servers[0], &post("late")).await.status, 503);
        assert_eq!(service.count(), 4);
    }
    assert!(home.path().join("${literal}").exists());
}

#[tokio::test]
async fn a_layer_without_its_file_does_not_start_and_so_runs_no_key_again() {
    let (home, service) = (Home::new(), Service::default());
    let (file, elsewhere) = (home.ledger(), home.path().join("unmounted"));
    let builder = payments().file(&file);
    let pay = async || {
        let layer = builder.clone().build().await.map_err(|error| error.to_string())?;
        // It changes nothing in a ledger that exists, even while that is in use.
        builder.init().await.unwrap();
        let status = ask(service.with_axum(&layer).await, &post("k")).await.status;
        layer.shutdown().await.unwrap();
        Ok::<_, String>(status)
    };
    assert!(pay().await.unwrap_err().contains("`Builder::init`"));
    builder.init().await.unwrap();
    assert_eq!(pay().await, Ok(200));

    fs::rename(&file, &elsewhere).unwrap();
    assert!(pay().await.unwrap_err().contains("there is no ledger"));
    builder.rebind().await.unwrap_err();
    assert!(!file.exists());
    fs::write(&file, "").unwrap();
    assert!(pay().await.unwrap_err().contains("there is no ledger"));

    fs::rename(&elsewhere, &file).unwrap();
    builder.init().await.unwrap();
    assert_eq!((pay().await, service.count()), (Ok(200), 1));
}

#[tokio::test]
async fn an_order_runs_once_under_any_client_key() {
    let key = serde_json::json!({ "from": "/order", "client_key": "ignore" });
    let layer = payments().memory().set("idempotency.key", key).build().await.unwrap();
    let service = Service::default();
    let server = service.with_axum(&layer).await;
    for (key, body, status, runs) in [
        ("a", r#"{"order":"7"}"#, 200, 1),
        ("b", r#"{"order":"7"}"#, 200, 1),
        ("c", r#"{"order":"7","card":2}"#, 422, 1),
        ("d", "{}", 400, 1),
        ("a", r#"{"order":"8"}"#, 200, 2),
    ] {
        let response = ask(server, &post(key).body(body)).await;
        assert_eq!((response.status, service.count()), (status, runs), "{key} {body}");
    }
}

#[tokio::test]
async fn a_rebind_forgets_a_paid_order_only_by_force() {
    let (home, service) = (Home::new(), Service::default());
    let key = serde_json::json!({ "from": "/order", "client_key": "ignore" });
    let old = payments().file(home.ledger()).set("idempotency.key", key);
    old.init().await.unwrap();
    let new = old.clone().set("idempotency.namespace", "other");
    let pay = async |builder: &Builder| {
        let layer = builder.clone().build().await.unwrap();
        let order = post("k").body(r#"{"order":"7"}"#);
        assert_eq!(ask(service.with_axum(&layer).await, &order).await.status, 200);
        layer.shutdown().await.unwrap();
    };
    pay(&old).await;

    let error = new.rebind().await.unwrap_err().to_string();
    assert!(error.contains("can have paid orders") && error.contains("force_rebind"), "{error}");
    pay(&old).await;
    assert_eq!(service.count(), 1);

    new.force_rebind().await.unwrap();
    pay(&new).await;
    assert_eq!(service.count(), 2);
}

#[tokio::test]
async fn a_rebind_forgets_a_previous_secret_before_its_date_only_by_force() {
    let (home, service) = (Home::new(), Service::default());
    let old = payments().file(home.ledger());
    old.init().await.unwrap();
    let new = old.clone().set("key_secret", "correct-horse-battery");
    let both = new.clone().set("previous_key_secret", "none");
    let pay = async |builder: &Builder| {
        let layer = builder.clone().build().await.unwrap();
        assert_eq!(ask(service.with_axum(&layer).await, &post("k")).await.status, 200);
        layer.shutdown().await.unwrap();
    };
    pay(&old).await;
    pay(&both).await;

    let error = new.rebind().await.unwrap_err().to_string();
    assert!(error.contains("can have keys under its old ids until"), "{error}");
    pay(&both).await;
    assert_eq!(service.count(), 1);

    new.force_rebind().await.unwrap();
    pay(&new).await;
    assert_eq!(service.count(), 2);
}

#[tokio::test]
async fn shutdown_stores_a_running_request_or_leaves_it_unknown() {
    for (drain, finishes) in [("1h", true), ("1ms", false)] {
        let (home, service) = (Home::new(), Service::default());
        let builder = payments().file(home.ledger()).set("drain_timeout", drain);
        builder.init().await.unwrap();
        let layer = builder.clone().build().await.unwrap();
        let mut client = Client::connect(service.with_hyper(&layer).await).await;
        client.send(&post("k").header("X-Hold", "1")).await;
        service.runs.subscribe().wait_for(|runs| *runs == 1).await.unwrap();
        drop(client);

        let go = async { finishes.then(|| service.go.cancel()) };
        assert_eq!(tokio::join!(layer.shutdown(), go).0.is_ok(), finishes);

        let layer = builder.ledger_id(&layer.ledger_id().unwrap()).build().await.unwrap();
        let retry = ask(service.with_axum(&layer).await, &post("k")).await;
        assert_eq!((retry.is_replay(), service.count()), (finishes, 1));
    }
}

#[tokio::test]
async fn options_that_would_run_a_key_again_are_errors() {
    let home = Home::new();
    let stored = || payments().file(home.ledger());
    stored().init().await.unwrap();
    let layer = stored().build().await.unwrap();
    assert_eq!(ask(Service::default().with_axum(&layer).await, &post("k")).await.status, 200);
    layer.shutdown().await.unwrap();

    let renamed = IdempotencyLayer::builder("charges").file(home.ledger());
    let id = layer.ledger_id().unwrap();
    for (builder, reason) in [
        (payments(), "choose a ledger"),
        (renamed.clone(), "idempotency.scope: is missing"),
        (renamed.scope(["x-api-key"]), "another `namespace`"),
        (stored().scope(["x-tenant-api-key"]), "another `scope`"),
        (stored().methods(["PUT"]), "Builder::rebind"),
        (stored().set("key_secret", "correct-horse"), "`key_secret` has changed"),
        (stored().set("key_secret", "correct horse"), "contains a space"),
        (stored().set("idempotency.mode", "watch"), "need the gateway"),
        (stored().set("idempotency.retension", "1h"), "did you mean `retention`"),
        (stored().set("idempotency.on_session_loss", "settle"), "need the gateway"),
        (stored().scope(["certificate:uri"]), "which only the gateway sees"),
        (
            IdempotencyLayer::builder("a").memory().set("idempotency", 7),
            "idempotency: is a single value",
        ),
        (stored().set("limits.buffered_bodies", "64KiB"), "over `limits.buffered_bodies`"),
        (stored().set("name", "charges"), "not a setting of the layer"),
        (
            IdempotencyLayer::builder("other-methods").scope(["a"]).memory(),
            "name: `other-methods` is",
        ),
        (stored().set("listen.http2", true), "not a setting of the layer"),
        (payments().ledger_id(&id).set("ledger", serde_json::json!({})), "discard ledger.id"),
        (payments().ledger_id(&id).file(home.path().join("typo")), "there is no ledger"),
    ] {
        let shown = format!("{builder:?}");
        let error = builder.build().await.unwrap_err().to_string();
        assert!(error.contains(reason), "{reason}: {error}");
        assert!(!error.contains("horse") && !shown.contains("horse"));
    }
    let changed = stored().scope(["x-tenant-api-key"]);
    changed.rebind().await.unwrap();
    tokio::spawn(changed.build()).await.unwrap().unwrap();
}

/// Cargo gives a program the features that the library asks of `serde_json`.
#[test]
fn a_program_beside_the_layer_reads_a_float_in_a_flattened_struct() {
    #[derive(serde::Deserialize)]
    struct Price {
        amount: f64,
    }
    #[derive(serde::Deserialize)]
    struct Order {
        #[serde(flatten)]
        price: Price,
    }
    let order: Order = serde_json::from_str(r#"{"amount":19.99}"#).unwrap();
    assert_eq!(order.price.amount.to_string(), "19.99");
}
