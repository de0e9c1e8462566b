//! Two gateways pay each order once.

use std::{
    collections::HashMap,
    sync::{Arc, Mutex},
};

use oncegate_testing::{
    Gateway, Home, NodeScript, Received, Script, Step, Upstream, answer, eventually, post,
    recipe_file, with_statements,
};
use serde_json::json;

use crate::support::Deployment;

/// Honours keys like Stripe.
#[derive(Default)]
struct Provider {
    results: HashMap<String, Script>,
    charged: Vec<String>,
}

impl Provider {
    fn respond(&mut self, request: &Received) -> Script {
        const JSON: &str = "Content-Type: application/json\r\n";
        if let Some(result) = self.results.get(request.key()) {
            return result.clone();
        }
        let form = String::from_utf8_lossy(&request.body);
        let result = if form.contains("pm_empty") {
            answer(
                "402 Declined",
                JSON,
                r#"{"error":{"type":"card_error","code":"card_declined"}}"#,
            )
        } else {
            self.charged.push(form.rsplit('=').next().unwrap().to_owned());
            answer("200 OK", JSON, r#"{"id":"pi_1","status":"succeeded"}"#)
        };
        self.results.insert(request.key().to_owned(), result.clone());
        if form.contains("_lost") { vec![Step::Close] } else { result }
    }
}

#[tokio::test]
async fn a_billing_job_with_the_sdk_of_stripe_runs_twice_and_charges_each_invoice_once() {
    let provider = Arc::new(Mutex::new(Provider::default()));
    let serving = Arc::clone(&provider);
    let upstream = Upstream::scripted(move |request| serving.lock().unwrap().respond(request));
    let deployment = Deployment::to(upstream.address).await;
    let text = deployment.plan().text().split_once("upstreams:").unwrap().0.to_owned()
        + &recipe_file("stripe-order", &upstream);
    let text = with_statements(&text);
    let homes = [Home::new(), Home::new()];
    let gateways = [homes[0].start_with(&text).await, homes[1].start_with(&text).await];
    let mut job = NodeScript::start("billing.mjs");
    let mut charge = async |gateway: &Gateway, invoice: &str, card: &str| {
        gateway.ready().await;
        job.call(json!({ "port": gateway.address.port(), "invoice": invoice, "card": card })).await
    };

    for gateway in &gateways {
        assert_eq!(charge(gateway, "1", "pm_good").await, "succeeded");
        assert_eq!(charge(gateway, "2", "pm_good_lost").await, "succeeded");
        assert_eq!(charge(gateway, "3", "pm_empty").await, "card_declined");
        assert_eq!(charge(gateway, "4", "pm_empty_lost").await, "card_declined");
        assert_eq!(provider.lock().unwrap().charged, ["1", "2"]);
    }
    for gateway in &gateways {
        assert_eq!(charge(gateway, "3", "pm_other").await, "succeeded");
        assert_eq!(charge(gateway, "4", "pm_other").await, "succeeded");
        assert_ne!(charge(gateway, "1", "pm_other").await, "succeeded");
        assert_eq!(provider.lock().unwrap().charged, ["1", "2", "3", "4"]);
    }
}

#[tokio::test]
async fn a_route_moves_from_its_header_to_the_order_one_gateway_at_a_time() {
    let upstream = Upstream::start();
    let deployment = Deployment::to(upstream.address).await;
    let (text, homes) = (deployment.plan().text(), [Home::new(), Home::new()]);
    let gateways = [homes[0].start_with(&text).await, homes[1].start_with(&text).await];
    let pay = async |order: usize, keys: [&str; 2]| {
        for (gateway, key) in gateways.iter().zip(keys) {
            let request = post(key).body(format!("order={order}"));
            eventually("a payment", async || gateway.ask(&request).await.status < 300).await;
        }
    };
    let moving = "key: { from: 'form:order', client_key: ignore }, previous_key: header, scope:";
    for (at, key) in ["a", "b"].into_iter().enumerate() {
        pay(at, [key, key]).await;
        homes[at].change("scope:", moving);
        assert!(gateways[at].reload().await.to_string().contains("reloaded"));
    }
    let has_switched =
        async || gateways.iter().any(|it| it.log_text().contains("key ids switched"));
    eventually("the switch", has_switched).await;
    for (order, keys) in [["a", "a"], ["b", "b"], ["c", "d"]].into_iter().enumerate() {
        pay(order, keys).await;
    }
    assert_eq!(upstream.count(), 3);
}
