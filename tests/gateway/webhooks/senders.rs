//! Senders with other names, other ids or no signature that the gateway knows.

use oncegate_testing::{Config, Gateway, Request, Step, Upstream, answer, run};
use serde_json::json;

use super::{Event, SECRET, STRIPE, Signer, config, start, unsigned};

const PAGE: &str = include_str!("../../../docs/use-cases/webhooks.md");

/// A gateway with the recipe for this sender in the manual.
async fn recipe(handler: &Upstream, sender: &str) -> (Gateway, oncegate_testing::Home) {
    let row = PAGE.lines().find(|line| line.starts_with(&format!("| {sender} | `"))).unwrap();
    let rules = format!("verifier: events, {}", row.split('`').nth(1).unwrap());
    let config = Config { rules, ..Config::to(handler.address) }
        .top("verifiers: { events: { webhook: { sender: unverified } } }");
    Gateway::start(&config).await
}

fn form(body: &str) -> Request {
    unsigned().header("Content-Type", "application/x-www-form-urlencoded").body(body)
}

fn document(value: &serde_json::Value) -> Request {
    unsigned().header("Content-Type", "application/json").body(value.to_string())
}

#[tokio::test]
async fn each_recipe_handles_an_event_until_it_succeeds_and_a_forged_one_cannot_take_its_place() {
    type Deliver = fn(&str) -> Request;
    let senders: [(&str, Deliver); 5] = [
        ("PayPal", |note| document(&json!({ "id": "WH-1", "summary": note }))),
        ("Slack", |note| document(&json!({ "event_id": "Ev1", "event": { "text": note } }))),
        ("Twilio", |note| form(&format!("Body={note}")).header("I-Twilio-Idempotency-Token", "t")),
        ("Adyen", |note| {
            let item = json!({ "pspReference": "7", "eventCode": "CAPTURE", "reason": note });
            document(&json!({ "notificationItems": [{ "NotificationRequestItem": item }] }))
        }),
        ("WooCommerce", |note| {
            document(&json!({ "status": note })).header("X-WC-Webhook-Delivery-ID", "d")
        }),
    ];
    for (sender, deliver) in senders {
        let handler = Upstream::start();
        let (gateway, _home) = recipe(&handler, sender).await;
        let mut seen = Vec::new();
        for (note, status) in
            [("forged", "200 OK"), ("real", "500 Error"), ("real", "200 OK"), ("real", "500 Error")]
        {
            handler.now(move |_| answer(status, "", ""));
            seen.push((gateway.ask(&deliver(note)).await.status, handler.count()));
        }
        assert_eq!(seen, [(200, 1), (500, 2), (200, 3), (200, 3)], "{sender}");
    }
}

#[tokio::test]
async fn an_operator_finds_an_unverified_event_by_its_id_and_the_digest_of_its_body() {
    let handler = Upstream::start();
    let (gateway, _home) = recipe(&handler, "Twilio").await;
    gateway.ask(&form("abc").header("I-Twilio-Idempotency-Token", "t")).await;
    let key = "t/ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad";
    let (code, text) = gateway.keys(&format!("lookup {key} --route charges")).await;
    assert!(code == 0 && text.contains("completed"), "{text}");
}

#[tokio::test]
#[ignore = "needs Node.js: run tests/run.sh"]
async fn svix_and_the_standard_names_are_the_same_event() {
    let (mut signer, (handler, gateway, _home)) = (Signer::start(), start("standard", "").await);
    let svix = signer.sign(Event { sender: "svix", ..STRIPE }).await;
    let standard = signer.sign(Event { sender: "standard", ..STRIPE }).await;
    assert_eq!(gateway.ask(&svix).await.status, 201);
    for request in [&svix, &standard, &standard.clone().header("svix-id", "evt_1")] {
        assert!(gateway.ask(request).await.is_replay());
    }
    for request in [standard.header("svix-id", "evt_2"), svix.header("webhook-id", "evt_2")] {
        let refused = gateway.ask(&request).await;
        assert_eq!((refused.status, &*refused.code()), (400, "signature-invalid"));
    }
    assert_eq!(handler.count(), 1);
}

#[tokio::test]
#[ignore = "needs Node.js: run tests/run.sh"]
async fn the_spare_bits_of_a_secret_are_ignored() {
    let (handler, secret) = (Upstream::start(), "whsec_dGhlIHNlY3JldCBvZiB0ZXN0cz");
    let usual = config(&handler, "standard", "");
    let (gateway, _home) =
        Gateway::start(&Config { top: usual.top.replace(SECRET, secret), ..usual }).await;
    // The same bytes. The library refuses spare bits.
    let secret = "whsec_dGhlIHNlY3JldCBvZiB0ZXN0cw==";
    let event = Signer::start().sign(Event { sender: "svix", secret, ..STRIPE }).await;
    assert_eq!(gateway.ask(&event).await.status, 201);
}

#[tokio::test]
#[ignore = "needs Node.js: run tests/run.sh"]
async fn shopifys_headers_count_with_and_without_their_prefix() {
    let (handler, gateway, _home) = start("shopify", "").await;
    let event = Signer::start().sign(Event { sender: "shopify", ..STRIPE }).await;
    assert_eq!(gateway.ask(&event).await.status, 201);
    let signature = handler.last().header("x-shopify-hmac-sha256").unwrap().to_owned();
    let newer = event.clone().without("X-Shopify-Hmac-Sha256").without("X-Shopify-Webhook-Id");
    let newer =
        newer.header("Shopify-Hmac-Sha256", signature).header("Shopify-Webhook-Id", "evt_1");
    assert!(gateway.ask(&newer).await.is_replay());
    assert_eq!(gateway.ask(&newer.body("{}")).await.status, 401);
    assert_eq!(
        gateway.ask(&event.header("Shopify-Webhook-Id", "evt_2")).await.code(),
        "key-invalid"
    );
    assert_eq!(handler.count(), 1);
}

#[tokio::test]
#[ignore = "needs Node.js: run tests/run.sh"]
async fn a_delivery_without_an_id_is_passed_on_only_if_it_is_signed() {
    let mut signer = Signer::start();
    for rules in ["key: { from: /messages/0/id }", "header: X-Event-Id"] {
        let (handler, gateway, _home) = start("hmac", &format!("required: false, {rules}")).await;
        let event = Event { sender: "hmac", ..STRIPE };
        for body in [r#"{"statuses":[{"id":"a"}]}"#, r#"{"statuses":[{"id":"a"}]}"#, "ping", ""] {
            let delivery = signer.sign_body(event, body).await;
            assert_eq!(gateway.ask(&delivery).await.status, 201, "{rules} {body}");
        }
        assert_eq!(gateway.ask(&unsigned().body("{}")).await.code(), "signature-invalid");
        let keyed =
            signer.sign_body(event, r#"{"messages":[{"id":"a"}]}"#).await.header("X-Event-Id", "a");
        gateway.ask(&keyed).await;
        assert_eq!((gateway.ask(&keyed).await.is_replay(), handler.count()), (true, 5), "{rules}");
    }
}

#[tokio::test]
#[ignore = "needs Node.js: run tests/run.sh"]
async fn two_apps_with_one_delivery_id_are_two_callers() {
    const APP: &str = "X-GitHub-Hook-Installation-Target-ID";
    let (handler, gateway, _home) = start("github", &format!("scope: [{APP}]")).await;
    let mut signer = Signer::start();
    for (app, executions) in [("1", 1), ("2", 2), ("1", 2)] {
        let event = signer.sign(Event { sender: "github", note: app, ..STRIPE }).await;
        assert_eq!(
            (gateway.ask(&event.header(APP, app)).await.status, handler.count()),
            (201, executions)
        );
    }
}

#[tokio::test]
async fn each_of_mollies_deliveries_runs_and_none_overlap() {
    let handler = Upstream::holding();
    let (gateway, home) = recipe(&handler, "Mollie").await;
    home.change("verifier: events", "verifier: events, in_progress: { wait: 80s }");
    gateway.reload().await;
    let delivery = form("id=tr_1");
    let mut clients = Vec::new();
    for _ in 0..3 {
        clients.push(gateway.send(&delivery).await);
    }
    for running in 1..=3_u8 {
        handler.received(running.into()).await;
        gateway.waiters((3 - running).into()).await;
        assert_eq!(handler.count(), usize::from(running));
        handler.go();
    }
    for client in &mut clients {
        assert_eq!(client.answer().await.status, 201);
    }

    // More lost responses in a row than other routes allow.
    handler.now(|_| vec![Step::Close]);
    for _ in 0..101 {
        assert_eq!(gateway.ask(&delivery).await.status, 502);
    }
    handler.now(|_| answer("200 OK", "", ""));
    for attempt in ["102", "1"] {
        assert_eq!(gateway.ask(&delivery).await.status, 200);
        assert_eq!(handler.last().header("idempotency-attempt"), Some(attempt));
    }
    let checked = run(&["check", "--config", home.file().to_str().unwrap()]).await;
    assert!(format!("{checked:?}").contains("[responses-release]"), "{checked:?}");
}
