//! The gateway asks a real payment API about lost answers. Its payments are in a database.

use std::{
    io::{BufRead, BufReader},
    net::SocketAddr,
    path::Path,
    process::{Child, Command, Stdio},
};

use oncegate_testing::{Config, Gateway, PaymentApi, ask, get, post};

/// `api.py` in a process of its own.
struct Api {
    process: Child,
    address: SocketAddr,
}

// === impl Api ===

impl Api {
    /// Port 0 picks a free one.
    fn start(port: u16, database: &Path) -> Self {
        let sdks = std::env::var("ONCEGATE_SDKS").expect("run these tests with tests/sdk/run.sh");
        let mut process = Command::new(format!("{sdks}/python/bin/python"))
            .arg(Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/sdk/api.py"))
            .arg(port.to_string())
            .arg(database)
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let mut port = String::new();
        BufReader::new(process.stdout.take().unwrap()).read_line(&mut port).unwrap();
        Self { process, address: ([127, 0, 0, 1], port.trim().parse().unwrap()).into() }
    }

    /// Starts it again after a request has killed it.
    fn restart(mut self, database: &Path) -> Self {
        self.process.wait().unwrap();
        Self::start(self.address.port(), database)
    }

    async fn payments(&self, key: &str) -> usize {
        let found = ask(self.address, &get(&format!("/v1/charges?idempotency_key={key}"))).await;
        found.json()["data"].as_array().unwrap().len()
    }
}

impl Drop for Api {
    fn drop(&mut self) {
        self.process.kill().unwrap();
        self.process.wait().unwrap();
    }
}

#[tokio::test]
async fn a_payment_settles_itself_after_its_api_was_killed() {
    let folder = tempfile::tempdir().unwrap();
    let database = folder.path().join("payments.db");
    let api = Api::start(0, &database);
    let config = Config::to(api.address).rules(PaymentApi::PROBE);
    let (gateway, _home) = Gateway::start(&config).await;
    let payment = post("k").body(r#"{"amount": 5}"#);
    let lost = gateway.ask(&payment.clone().header("X-Killed", "after")).await;
    assert_eq!(lost.code(), "upstream-interrupted");

    let api = api.restart(&database);
    gateway.logged_where("a decision of the probe", |event| event["actor"] == "probe").await;

    let retry = gateway.ask(&payment).await;
    assert_eq!((retry.status, retry.is_replay()), (201, true), "{retry:?}");
    assert_eq!(retry.json()["amount"], 5);
    assert_eq!(api.payments("k").await, 1);
}

#[tokio::test]
async fn a_payment_of_another_customer_is_no_answer() {
    let folder = tempfile::tempdir().unwrap();
    let database = folder.path().join("payments.db");
    let api = Api::start(0, &database);
    let config = Config::to(api.address).rules(PaymentApi::PROBE);
    let (gateway, _home) = Gateway::start(&config).await;
    let payment = post("k").body(r#"{"amount": 5}"#);
    let lost = gateway.ask(&payment.clone().header("X-Killed", "before")).await;
    assert_eq!(lost.code(), "upstream-interrupted");
    let api = api.restart(&database);
    let other = ask(api.address, &payment.clone().caller("another-customer")).await;
    assert_eq!(other.status, 201);

    let retry = gateway.ask(&payment).await;

    assert_eq!(retry.code(), "outcome-unknown");
    assert_eq!(api.payments("k").await, 1);
}
