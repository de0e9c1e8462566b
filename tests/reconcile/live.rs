//! A real gateway in front of a shop that pays at a provider. The test moves the clock of all three.

use std::{
    collections::BTreeMap,
    fs,
    process::Command,
    sync::{Arc, Mutex},
};

use oncegate_core::domain::{Clock, Timestamp};
use oncegate_testing::{
    Answer, Config, Gateway, Home, Received, Request, Script, Step, Upstream, answer,
    faketime_library, needs, post,
};
use serde_json::{Value, json};

use crate::printed::{self, Printed, program};

pub(crate) const HEADER: &str = "Payment,Reference,Created,Status\n";

/// What the shop does with the next requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Fate {
    pub(crate) status: u16,
    /// The statuses of the rows at the shop and at the provider. An empty one has no row.
    pub(crate) rows: [&'static str; 2],
}

/// These statuses send no response.
pub(crate) const CLOSES: u16 = 0;
pub(crate) const HANGS: u16 = 1;

pub(crate) const PAID: Fate = Fate { status: 201, rows: ["paid"; 2] };

#[derive(Default)]
pub(crate) struct Books {
    fate: Option<Fate>,
    seconds_ahead: u64,
    /// The lines of each export, like `shop-charges`.
    pub(crate) exports: BTreeMap<String, Vec<String>>,
    /// How often the provider has moved money for each route and reference.
    pub(crate) moved: BTreeMap<String, u32>,
}

pub(crate) struct Live {
    pub(crate) home: Home,
    pub(crate) api: Upstream,
    pub(crate) books: Arc<Mutex<Books>>,
    gateway: Option<Gateway>,
    file: String,
}

/// A refund names itself and its order, and all other requests only their order.
pub(crate) fn request(route: &str, key: &str, order: &str) -> Request {
    let refund = (route == "refunds").then(|| format!("back-{order}"));
    post(key)
        .to(&format!("/v1/{route}"))
        .body(json!({ "order": order, "refund": refund }).to_string())
}

// === impl Books ===

impl Books {
    pub(crate) fn now(&self) -> String {
        Timestamp::from_millis(Clock::system().wall().as_millis() + 1000 * self.seconds_ahead)
            .to_rfc3339()
    }

    fn handle(&mut self, received: &Received) -> Script {
        let (fate, route) = (self.fate.unwrap(), received.target.trim_prefix("/v1/"));
        let body: Value = serde_json::from_slice(&received.body).unwrap();
        let reference = body["refund"].as_str().or(body["order"].as_str()).unwrap();
        let (id, now) = (format!("pay-{}", received.key()), self.now());
        for (source, status) in
            ["shop", "provider"].iter().zip(fate.rows).filter(|it| !it.1.is_empty())
        {
            self.exports
                .entry(format!("{source}-{route}"))
                .or_default()
                .push(format!("{id},{reference},{now},{status}\n"));
        }
        *self.moved.entry(format!("{route} {reference}")).or_default() +=
            u32::from(fate.rows[1] == "paid");
        match fate.status {
            CLOSES => vec![Step::Close],
            HANGS => vec![Step::UntilAborted],
            status => answer(&format!("{status} X"), "", json!({ "id": id }).to_string()),
        }
    }
}

// === impl Live ===

impl Live {
    pub(crate) async fn start() -> Self {
        needs("faketime");
        let books = Arc::<Mutex<Books>>::default();
        let of_api = Arc::clone(&books);
        let api = Upstream::scripted(move |received| of_api.lock().unwrap().handle(received));
        let rules = |references| {
            format!("circuit_breaker: false, store_key: always, references: {{ {references} }}")
        };
        let route = |name, references| {
            let rules = rules(references);
            format!(
                "name: {name}, match: {{ path: /v1/{name} }}, idempotency: {{ scope: [X-Api-Key], {rules} }}"
            )
        };
        let config = Config::to(api.address)
            .durable()
            .upstream("request_timeout: 2m")
            .rules(&rules("order: /order"));
        let config = config
            .route(&route("captures", "order: /order"))
            .route(&route("refunds", "order: /order, refund: /refund"));
        let home = Home::new();
        let file = config.text(home.ledger().to_str().unwrap());
        std::os::unix::fs::symlink(program(), home.path().join("oncegate")).unwrap();
        let mut live = Self { home, api, books, gateway: None, file };
        live.advance(0);
        live.restart().await;
        live
    }

    fn environment(&self) -> Vec<(&'static str, String)> {
        let folder = self.home.path().display();
        vec![
            ("LD_PRELOAD", faketime_library().display().to_string()),
            ("FAKETIME_TIMESTAMP_FILE", format!("{folder}/clock")),
            ("FAKETIME_NO_CACHE", "1".into()),
            ("FAKETIME_DONT_FAKE_MONOTONIC", "1".into()),
            ("FAKETIME_FORCE_MONOTONIC_FIX", "0".into()),
            ("PATH", format!("{folder}:{}", std::env::var("PATH").unwrap())),
        ]
    }

    /// Kills the gateway, and starts another.
    pub(crate) async fn restart(&mut self) {
        self.gateway = None;
        let gateway = self.home.start_under(&self.file, &self.environment()).await;
        gateway.ready().await;
        self.gateway = Some(gateway);
    }

    pub(crate) fn gateway(&self) -> &Gateway {
        self.gateway.as_ref().unwrap()
    }

    pub(crate) fn admin(&self) -> String {
        format!("http://{}", self.gateway().admin)
    }

    pub(crate) fn advance(&self, seconds: u64) {
        let mut books = self.books.lock().unwrap();
        books.seconds_ahead += seconds;
        self.home.save("clock.new", format!("+{}\n", books.seconds_ahead));
        fs::rename(self.home.path().join("clock.new"), self.home.path().join("clock")).unwrap();
    }

    pub(crate) fn set(&self, fate: Fate) {
        self.books.lock().unwrap().fate = Some(fate);
    }

    pub(crate) async fn ask(&self, request: &Request, fate: Fate) -> Answer {
        self.set(fate);
        self.gateway().ask(request).await
    }

    /// Runs a line in a shell, which has `oncegate` and the clock of the gateway.
    pub(crate) async fn shell(&self, line: &str) -> Printed {
        let (mut command, folder) = (Command::new("sh"), self.home.path().to_owned());
        command.args(["-c", line]).envs(self.environment());
        tokio::task::spawn_blocking(move || printed::of(&mut command, &folder)).await.unwrap()
    }
}
