//! Routes from an OpenAPI file, from `init` to a running gateway.

use std::fs;

use oncegate_testing::{Gateway, Home, Request, Upstream, run};

const SHOP: &str = include_str!("../../openapi/shop.yaml");
const BANK: &str = include_str!("../../openapi/bank.json");

/// Runs a command with this OpenAPI file. Returns its exit code and all that it printed.
async fn command(home: &Home, api: &str, words: &str) -> (i32, String) {
    let (file, config) = (home.path().join("api"), home.file());
    fs::write(&file, api).unwrap();
    let files = ["--openapi", file.to_str().unwrap(), "--config", config.to_str().unwrap()];
    let ended = run(&words.split(' ').chain(files).collect::<Vec<_>>()).await;
    (
        ended.status.code().unwrap(),
        String::from_utf8([ended.stdout, ended.stderr].concat()).unwrap(),
    )
}

async fn start(home: &Home, api: &str, upstream: &Upstream, options: &str) -> Gateway {
    let init = format!("init --upstream http://{} --caller X-Api-Key{options}", upstream.address);
    for words in [init, format!("check{options}")] {
        let (exit, output) = command(home, api, &words).await;
        assert_eq!(exit, 0, "{output}");
    }
    let ledger = std::env::current_dir().unwrap().join("oncegate.redb");
    let text =
        fs::read_to_string(home.file()).unwrap().replace(":8080 ", ":0 ").replace(":9090,", ":0,");
    home.start_with(&text.replace(ledger.to_str().unwrap(), home.ledger().to_str().unwrap())).await
}

/// Sends a POST twice, with a key in each place. Returns how often it ran.
async fn executions(gateway: &Gateway, upstream: &Upstream, path: &str) -> usize {
    let request = Request::new("POST", path).body(r#"{"idempotency_key":"k"}"#);
    let request = request.header("X-Idempotency-Key", "k").header("Idempotency-Key", "k");
    let before = upstream.count();
    for _ in 0..2 {
        let answer = gateway.ask(&request).await;
        assert_eq!(answer.status, 201, "{path}: {answer:?}");
    }
    upstream.count() - before
}

#[tokio::test]
async fn declared_keys_run_once_even_after_the_api_has_grown() {
    let (home, upstream) = (Home::new(), Upstream::start());
    let gateway = start(&home, SHOP, &upstream, "").await;
    let keyed = ["/v2/payments", "/v2/payments/cancel", "/v2/orders/7"];
    for path in keyed {
        assert_eq!(executions(&gateway, &upstream, path).await, 1, "{path}");
    }
    for path in ["/v2/orders/search", "/v2/payments/7/complete", "/v2/receipts"] {
        assert_eq!(executions(&gateway, &upstream, path).await, 2, "{path}");
    }
    gateway.kill();

    let added = "paths:
  /payments/{id}: { post: { parameters: [{ name: Idempotency-Key, in: header }] } }
  /accounts: { $ref: '#/paths/~1payments' }";
    let grown = SHOP.replace("paths:", added).replace("maxLength: 45", "maxLength: 128");
    let (exit, output) = command(&home, &grown, "check").await;
    assert!(exit == 1 && output.contains("unprotected: POST /v2/accounts: "), "{output}");
    fs::remove_file(home.file()).unwrap();
    let gateway = start(&home, &grown, &upstream, "").await;
    for path in keyed {
        assert_eq!(executions(&gateway, &upstream, path).await, 0, "{path}");
    }
    assert_eq!(executions(&gateway, &upstream, "/v2/payments/7").await, 1);
}

#[tokio::test]
async fn an_api_without_keys_is_protected_on_request() {
    let (home, upstream) = (Home::new(), Upstream::start());
    let api = "openapi: 3.0.0\npaths: { /pay: { post: {}, get: {} } }";
    let (exit, output) = command(&home, api, "init").await;
    assert!(exit == 2 && output.contains("--all-writes"), "{output}");
    let gateway = start(&home, api, &upstream, " --all-writes").await;
    assert_eq!(executions(&gateway, &upstream, "/pay").await, 1);
    let (exit, output) = command(&home, api, "check").await;
    assert!(exit == 1 && output.contains("refused: POST /pay: "), "{output}");
}

#[tokio::test]
async fn a_key_that_no_operation_declares_can_be_optional() {
    let (home, upstream) = (Home::new(), Upstream::start());
    let api = "openapi: 3.0.0\npaths: { /pay: { post: {} } }";
    let gateway = start(&home, api, &upstream, " --all-writes=optional").await;
    assert_eq!(executions(&gateway, &upstream, "/pay").await, 1);
    assert_eq!(gateway.ask(&Request::new("POST", "/pay")).await.status, 201);
}

#[tokio::test]
async fn init_explains_what_it_lacks_and_writes_no_file() {
    let home = Home::new();
    for (api, text) in [
        (SHOP, "suggests `--caller X-Api-Key`"),
        (BANK, "a renewed token is another caller"),
        (&BANK[..40], "api:3:"),
        (&" ".repeat((32 << 20) + 1), "is over 32 MiB"),
    ] {
        let (exit, output) = command(&home, api, "init --upstream http://127.0.0.1:9000").await;
        assert!(exit == 2 && output.contains(text), "{output}");
        assert!(!home.file().exists());
    }
}

#[tokio::test]
async fn only_an_empty_second_document_is_ignored() {
    let (home, upstream) = (Home::new(), Upstream::start());
    let api = format!("{SHOP}---\r\n# end\n\n---");
    let gateway = start(&home, &api, &upstream, "").await;
    assert_eq!(executions(&gateway, &upstream, "/v2/payments").await, 1);
    assert_eq!(command(&home, &format!("{api}\npaths: 1\n---\n"), "check").await.0, 2);
}

#[tokio::test]
async fn the_retry_of_an_upload_is_replayed_although_its_boundary_is_new() {
    let (home, upstream) = (Home::new(), Upstream::start());
    let api = "openapi: 3.0.0
paths:
  /files:
    post:
      parameters: [{ name: Idempotency-Key, in: header }]
      requestBody: { content: { multipart/form-data: {} } }";
    let upload = |key: &str, boundary: &str, content: &str| {
        let head = "Content-Disposition: form-data; name=\"file\"";
        Request::new("POST", "/files")
            .header("Idempotency-Key", key)
            .header("Content-Type", format!("multipart/form-data; boundary={boundary}"))
            .body(format!("--{boundary}\r\n{head}\r\n\r\n{content}\r\n--{boundary}--\r\n"))
    };
    // A file that compares the bytes has another route for this path.
    let gateway =
        start(&home, &api.replace("multipart/form-data", "text/csv"), &upstream, "").await;
    assert_eq!(gateway.ask(&upload("old", "one", "a")).await.status, 201);
    gateway.kill();
    let (exit, output) = command(&home, api, "check").await;
    assert!(exit == 0 && output.contains("`fingerprint.body: multipart`"), "{output}");
    fs::remove_file(home.file()).unwrap();

    let gateway = start(&home, api, &upstream, "").await;

    assert!(gateway.ask(&upload("old", "one", "a")).await.is_replay());
    assert_eq!(gateway.ask(&upload("new", "one", "a")).await.status, 201);
    assert!(gateway.ask(&upload("new", "two", "a")).await.is_replay());
    assert_eq!(gateway.ask(&upload("new", "two", "b")).await.code(), "key-reused");
    assert_eq!(upstream.count(), 2);
}
