//! The example in `examples/orders` frees an invoice only for the failure of its stored payment.

use std::{
    net::SocketAddr,
    sync::{Arc, Mutex},
};

use oncegate_testing::{
    Gateway, Home, NodeScript, Received, Request, Script, Upstream, answer, ask,
};
use serde_json::{Value, json};

const JSON: &str = "Content-Type: application/json\r\n";
/// The status of a payment that has failed.
const FAILED: &str = "requires_payment_method";

/// Stripe's payments, which are all for invoice 7. The id of each is its index.
#[derive(Default)]
struct Intents(Vec<Value>);

impl Intents {
    fn respond(&mut self, request: &Received) -> Script {
        let mut path = request.target.split('/').skip(3);
        let id = path.next().map_or(self.0.len(), |id| id.parse().unwrap());
        if id == self.0.len() {
            let metadata = json!({ "invoice": "7" });
            self.0.push(
                json!({ "id": id.to_string(), "status": "processing", "metadata": metadata }),
            );
        }
        let form = String::from_utf8_lossy(&request.body);
        if let Some(noted) = form.strip_prefix("metadata[gateway_request]=") {
            self.0[id]["metadata"]["gateway_request"] = noted.into();
        }
        if path.next() == Some("cancel") {
            self.0[id]["status"] = "canceled".into();
        }
        answer("200 OK", JSON, self.0[id].to_string())
    }
}

struct Billing {
    intents: Arc<Mutex<Intents>>,
    gateway: Gateway,
    script: NodeScript,
    _stripe: Upstream,
    _home: Home,
}

impl Billing {
    async fn start() -> Self {
        let intents = Arc::new(Mutex::new(Intents::default()));
        let serving = Arc::clone(&intents);
        let stripe = Upstream::scripted(move |request| serving.lock().unwrap().respond(request));
        let (gateway, home) = Gateway::from_recipe("stripe-order", &stripe).await;
        let script = NodeScript::start("failures.mjs");
        Self { intents, gateway, script, _stripe: stripe, _home: home }
    }

    fn call(&self, admin: SocketAddr, failed: Option<&str>) -> Value {
        let port = self.gateway.address.port();
        json!({ "port": port, "admin": format!("http://{admin}"), "failed": failed })
    }

    /// Runs the job, and returns the id of the payment that it got.
    async fn pay(&mut self) -> Value {
        self.script.call(self.call(self.gateway.admin, None)).await
    }

    /// Delivers the failure of a payment, and returns whether that released the invoice.
    async fn deliver(&mut self, failed: &str) -> bool {
        self.script.call(self.call(self.gateway.admin, Some(failed))).await.as_bool().unwrap()
    }

    fn set(&self, id: usize, status: &str) {
        self.intents.lock().unwrap().0[id]["status"] = status.into();
    }

    fn statuses(&self) -> Vec<Value> {
        self.intents.lock().unwrap().0.iter().map(|intent| intent["status"].clone()).collect()
    }
}

async fn post_to(admin: SocketAddr, target: &str, body: impl Into<Vec<u8>>) -> Value {
    let request = Request::new("POST", target).without("Host").header("Host", "localhost");
    ask(admin, &request.header("Content-Type", "application/json").body(body)).await.json()
}

#[tokio::test]
#[ignore = "needs Node.js: run tests/run.sh"]
async fn a_failure_frees_its_invoice_and_its_redelivery_after_a_later_success_does_not() {
    let mut billing = Billing::start().await;
    assert_eq!(billing.pay().await, "0");
    assert!(!billing.deliver("0").await, "the payment can still succeed");
    billing.set(0, FAILED);
    assert_eq!(billing.pay().await, "0");

    assert!(billing.deliver("0").await);
    assert!(!billing.deliver("0").await);
    assert_eq!(billing.pay().await, "1");
    billing.set(1, "succeeded");

    assert!(!billing.deliver("0").await);
    assert_eq!(billing.pay().await, "1");
    assert_eq!(billing.statuses(), ["canceled", "succeeded"]);
}

#[tokio::test]
#[ignore = "needs Node.js: run tests/run.sh"]
async fn a_handler_that_stalls_after_its_lookup_cannot_free_a_later_payment() {
    let mut billing = Billing::start().await;
    billing.pay().await;
    billing.set(0, FAILED);

    let (admin, lookup) = (billing.gateway.admin, r#"{"route":"invoices","key":"7"}"#);
    let key = post_to(admin, "/api/v1/keys/lookup", lookup).await.to_string();

    // This admin API keeps the release of a slow handler, so that the test can deliver it late.
    let slow = Upstream::scripted(move |call| {
        answer("200 OK", JSON, if call.target.ends_with("/lookup") { key.as_str() } else { "{}" })
    });
    billing.script.call(billing.call(slow.address, Some("0"))).await;
    assert!(billing.deliver("0").await);
    assert_eq!(billing.pay().await, "1");

    let late = slow.last();
    assert_eq!(post_to(admin, &late.target, late.body).await["code"], "key-changed");
    assert_eq!(billing.pay().await, "1");
    assert_eq!(billing.statuses(), ["canceled", "processing"]);
}
