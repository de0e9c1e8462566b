//! A payment API that stores its payments, can be searched by key, and loses connections.

use std::{
    sync::{Arc, Mutex},
    time::UNIX_EPOCH,
};

use serde_json::{Value, json};
use tokio::time::Instant;

use super::{Config, Received, Script, Step, Upstream, answer};

/// Stops when it is dropped.
pub struct PaymentApi {
    pub upstream: Upstream,
    state: Arc<State>,
}

type Change = Box<dyn Fn(&mut Value) + Send>;

struct State {
    payments: Mutex<Vec<Value>>,
    /// Changes a new payment before it is stored.
    creates: Mutex<Change>,
    /// Answers a search that found these payments.
    finds: Mutex<Box<dyn Fn(Vec<Value>) -> Script + Send>>,
    searches: Mutex<Vec<Instant>>,
    answers: Mutex<Script>,
}

pub fn payments_found(payments: Vec<Value>) -> Script {
    json_answer(&json!({ "data": Value::from(payments) }))
}

pub fn json_answer(body: &Value) -> Script {
    answer("200 OK", "Content-Type: application/json\r\n", body.to_string())
}

/// Seconds since 1970.
pub fn unix_time() -> u64 {
    UNIX_EPOCH.elapsed().unwrap().as_secs()
}

// === impl PaymentApi ===

impl PaymentApi {
    /// The rule of the route, in the words of the documentation.
    pub const PROBE: &str = concat!(
        r#"probe: { request: "GET /v1/charges?idempotency_key={key}", host: api.example.com, "#,
        r#"headers: { Authorization: "Bearer ${PROBE_TOKEN:-probe-token}" }, "#,
        "list: /data, caller: /account, created: /created, answers: [",
        "{ when: { /status: succeeded }, status: 201 }, { when: { /status: failed }, status: 402 }",
        "], every: 1s }",
    );

    /// Stores each payment, then breaks the connection without an answer.
    pub fn start() -> Self {
        let state = Arc::new(State {
            payments: Mutex::default(),
            creates: Mutex::new(Box::new(|_| {})),
            finds: Mutex::new(Box::new(payments_found)),
            searches: Mutex::default(),
            answers: Mutex::new(vec![Step::Close]),
        });
        let api = Arc::clone(&state);
        let upstream = Upstream::scripted(move |received| match &*received.method {
            "GET" => api.search(received),
            _ => api.create(received),
        });
        Self { upstream, state }
    }

    /// A gateway that asks this API.
    pub fn config(&self) -> Config {
        Config::to(self.upstream.address).rules(Self::PROBE)
    }

    /// From now on, payments are answered like this after they were stored.
    pub fn answers(&self, script: Script) {
        *self.state.answers.lock().unwrap() = script;
    }

    /// From now on, new payments are changed like this before they are stored.
    pub fn creates(&self, change: impl Fn(&mut Value) + Send + 'static) {
        *self.state.creates.lock().unwrap() = Box::new(change);
    }

    /// From now on, searches are answered like this.
    pub fn finds(&self, answer: impl Fn(Vec<Value>) -> Script + Send + 'static) {
        *self.state.finds.lock().unwrap() = Box::new(answer);
    }

    /// Changes all stored payments.
    pub fn change(&self, change: impl Fn(&mut Value)) {
        self.state.payments.lock().unwrap().iter_mut().for_each(change);
    }

    pub fn payments(&self) -> usize {
        self.state.payments.lock().unwrap().len()
    }

    /// When each search arrived.
    pub fn searches(&self) -> Vec<Instant> {
        self.state.searches.lock().unwrap().clone()
    }
}

// === impl State ===

impl State {
    fn create(&self, received: &Received) -> Script {
        let mut payments = self.payments.lock().unwrap();
        let mut payment = json!({
            "id": format!("ch_{}", payments.len() + 1),
            "idempotency_key": received.key(),
            "account": received.header("x-api-key").unwrap(),
            "created": unix_time(),
            "status": "succeeded",
        });
        self.creates.lock().unwrap()(&mut payment);
        payments.push(payment);
        self.answers.lock().unwrap().clone()
    }

    fn search(&self, received: &Received) -> Script {
        self.searches.lock().unwrap().push(Instant::now());
        if received.header("authorization") != Some("Bearer probe-token")
            || received.header("host") != Some("api.example.com")
        {
            return answer("401 Unauthorized", "", "");
        }
        let (_, query) = received.target.split_once('?').unwrap();
        let pairs: Vec<_> = form_urlencoded::parse(query.as_bytes()).collect();
        let (_, key) = pairs.iter().find(|(name, _)| name == "idempotency_key").unwrap();
        let mut payments = self.payments.lock().unwrap().clone();
        payments.retain(|payment| payment["idempotency_key"] == **key);
        self.finds.lock().unwrap()(payments)
    }
}
