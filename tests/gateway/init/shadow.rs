//! A file of `init --shadow` forwards duplicates, and stops them after the switch.

use std::fs;

use oncegate_testing::{Request, Upstream};

use super::{form, start};

/// The same `number` gives the same payment, for each recipe.
fn payment(path: &str, number: u8) -> Request {
    Request::new("POST", path)
        .header("Authorization", "Bearer 1")
        .header("X-Apikey", "1")
        .header("Idempotency-Key", format!("key-{number}"))
        .header("PayPal-Request-Id", format!("key-{number}"))
        .header("Content-Type", "application/json")
        .body(format!(r#"{{"event_id":"{number}","idempotency_key":"key-{number}"}}"#))
}

fn invoice(path: &str, number: u8) -> Request {
    Request::new("POST", path)
        .header("Content-Type", "application/x-www-form-urlencoded")
        .body(format!("amount=5&metadata[invoice]={number}"))
}

fn click(_: &str, number: u8) -> Request {
    form(&format!("token={number}"))
}

async fn assert_only_the_switch_stops_duplicates(
    flags: &str,
    path: &str,
    request: fn(&str, u8) -> Request,
) {
    let upstream = Upstream::start();
    let (gateway, home) = start(&format!("{flags} --shadow"), &upstream).await;
    let runs = async |number| {
        let before = upstream.count();
        for _ in 0..2 {
            assert_eq!(gateway.ask(&request(path, number)).await.status, 201, "{flags}");
        }
        upstream.count() - before
    };
    assert_eq!(runs(1).await, 2, "{flags}");

    let text = fs::read_to_string(home.file()).unwrap();
    fs::write(home.file(), text.replace("mode: watch", "mode: protect")).unwrap();
    assert_eq!(gateway.reload().await["message"], "configuration reloaded", "{flags}");

    assert_eq!(runs(2).await, 1, "{flags}");
}

#[tokio::test]
async fn a_duplicate_runs_in_shadow_mode_and_is_stopped_after_the_switch() {
    let flags = "keys --path /pay --caller X-Apikey";
    assert_only_the_switch_stops_duplicates(flags, "/pay", payment).await;
}

#[tokio::test]
#[ignore = "is slow: run tests/run.sh"]
async fn each_recipe_forwards_a_duplicate_until_the_switch() {
    for (flags, path) in [
        ("keys --path /pay --caller X-Apikey --api-keeps-keys 24h", "/pay"),
        ("keys --openapi tests/openapi/shop.yaml --base-path / --caller X-Apikey", "/payments"),
        ("order --path /pay --caller X-Apikey --order /event_id", "/pay"),
        ("webhook --webhook unverified --path /events", "/events"),
        ("stripe", "/v1/payouts"),
        ("stripe", "/v2/core/accounts"),
        ("paypal", "/v1/payments/payouts"),
        ("adyen", "/v71/payments"),
        ("square", "/v2/refunds"),
    ] {
        assert_only_the_switch_stops_duplicates(flags, path, payment).await;
    }
    assert_only_the_switch_stops_duplicates("stripe-order", "/v1/payment_intents", invoice).await;
    let flags = "form --path /checkout/ --caller cookie:sessionid";
    assert_only_the_switch_stops_duplicates(flags, "/checkout/", click).await;
}
