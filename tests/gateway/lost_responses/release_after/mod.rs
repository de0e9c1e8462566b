//! With `release_after`, the probe frees a key that never ran, and no other.

mod places;
mod searches;

use std::sync::{Arc, Mutex};

use oncegate_testing::{
    Config, Gateway, Received, Request, Script, Step, Upstream, answer, eventually, payments_found,
    post, run, unix_time,
};
use serde_json::{Value, json};
use time::{OffsetDateTime, format_description::well_known::Rfc3339};

/// The API doesn't know the key, and can only be searched by the order.
const RULES: &str = "forward_key: strip, references: { order: 'form:order' }, probe: { \
    request: 'GET /v1/charges?order={ref.order}', host: api, list: /data, key: /order, \
    caller: /account, created: /created, answers: [{ when: { /status: paid }, status: 201 }], \
    every: 1h, release_after: 2s }";

#[derive(Default)]
struct Api {
    payments: Vec<Value>,
    /// The search shows no payment with these orders.
    hidden: Vec<&'static str>,
    /// A payment that appears when the search shows another one.
    late: Option<&'static str>,
}

struct Test {
    api: Arc<Mutex<Api>>,
    upstream: Upstream,
}

fn payment(order: &str) -> Request {
    post(&format!("key-{order}")).body(format!("order={order}"))
}

impl Api {
    /// `X-Fault` makes it break the connection: `before` it pays, or after it has stored this status.
    fn handle(&mut self, received: &Received) -> Script {
        if let Some((_, order)) = received.target.split_once("?order=") {
            let is_shown = |it: &&Value| it["order"] == order && !self.hidden.contains(&order);
            let found: Vec<_> = self.payments.iter().filter(is_shown).cloned().collect();
            if !found.is_empty() {
                self.hidden.retain(|it| Some(*it) != self.late);
            }
            return payments_found(found);
        }
        let fault = received.header("x-fault");
        if fault != Some("before") {
            let order = str::from_utf8(&received.body).unwrap().trim_start_matches("order=");
            let (account, status) = (received.header("x-api-key"), fault.unwrap_or("paid"));
            let payment = json!({ "order": order, "account": account, "status": status, "created": unix_time() });
            self.payments.push(payment);
        }
        fault.map_or_else(|| answer("201 Created", "", "paid"), |_| vec![Step::Reset])
    }
}

impl Test {
    fn new() -> Self {
        let api = Arc::new(Mutex::new(Api::default()));
        let shared = Arc::clone(&api);
        Self { upstream: Upstream::scripted(move |it| shared.lock().unwrap().handle(it)), api }
    }

    fn config(&self, rules: &str) -> Config {
        Config::to(self.upstream.address)
            .upstream("connect_timeout: 1s, request_timeout: 1s")
            .rules(rules)
    }

    fn hide(&self, orders: &[&'static str]) {
        self.api.lock().unwrap().hidden = orders.to_vec();
    }

    fn paid(&self, order: &str) -> usize {
        self.api.lock().unwrap().payments.iter().filter(|it| it["order"] == order).count()
    }
}

async fn lose(gateway: &Gateway, order: &str, fault: &str) {
    let lost = gateway.ask(&payment(order).header("X-Fault", fault)).await;
    assert_eq!(lost.json()["outcome"], "unknown");
}

async fn missing(gateway: &Gateway, order: &str) -> Value {
    gateway.look_up(&format!("key-{order}")).await["release_after"]["missing"].take()
}

async fn until_due(gateway: &Gateway, order: &str) {
    eventually("release_after", async || missing(gateway, order).await != "time").await;
}

async fn stays_unknown(gateway: &Gateway, order: &str, why: &str) {
    assert_eq!(gateway.ask(&payment(order)).await.code(), "outcome-unknown", "{order}");
    assert_eq!(missing(gateway, order).await, why, "{order}");
}

#[tokio::test]
async fn a_key_that_never_ran_is_freed_only_after_a_later_request_of_its_kind_was_found() {
    let test = Test::new();
    let (gateway, _home) = Gateway::start(&test.config(RULES)).await;
    gateway.ask(&payment("early")).await;
    lose(&gateway, "lost", "before").await;
    until_due(&gateway, "lost").await;
    test.hide(&["lagging"]);
    for control in [
        payment("path").to("/v1/charges/other"),
        payment("method").method("PATCH"),
        payment("failed").header("X-Fault", "pending"),
        payment("early"),
        payment("lagging"),
    ] {
        gateway.ask(&control).await;
        stays_unknown(&gateway, "lost", "control").await;
    }
    let id = gateway.look_up("key-lost").await["id"].take();
    let (_, shown) = gateway.keys(&format!("show {}", id.as_str().unwrap())).await;
    assert!(shown.contains("once the search finds a control"), "{shown}");

    test.hide(&[]);

    assert_eq!((gateway.ask(&payment("lost")).await.status, test.paid("lost")), (201, 1));
    let event = gateway.logged_where("a release", |it| it["action"] == "release").await;
    assert_eq!(
        (&event["actor"], &event["key_id"], &event["result"]),
        (&json!("probe"), &id, &json!("done"))
    );
    gateway.metric_is("oncegate_probes_total", &[("result", "released")], 1.0).await;
}

#[tokio::test]
#[ignore = "is slow: run tests/run.sh"]
async fn a_payment_that_ran_is_found_by_its_reference_and_never_freed() {
    let test = Test::new();
    let config = test.config(RULES).durable();
    let (gateway, home) = Gateway::start(&config).await;
    test.hide(&["late"]);
    for (order, fault) in [("found", "paid"), ("pending", "pending"), ("late", "paid")] {
        lose(&gateway, order, fault).await;
    }
    assert_eq!(gateway.ask(&payment("found")).await.json()["order"], "found");
    stays_unknown(&gateway, "pending", "sighting").await;
    gateway.kill();
    test.hide(&["pending", "late"]);
    let gateway = home.start(&config).await;
    until_due(&gateway, "late").await;
    test.api.lock().unwrap().late = Some("late");
    gateway.ask(&payment("control")).await;

    // It appears between the first question and the one about the control.
    assert_eq!(gateway.ask(&payment("late")).await.json()["order"], "late");
    stays_unknown(&gateway, "pending", "sighting").await;
    assert_eq!(["found", "pending", "late"].map(|it| test.paid(it)), [1; 3]);
}

#[tokio::test]
#[ignore = "is slow: run tests/run.sh"]
async fn a_key_is_not_freed_without_its_reference_or_if_it_is_older_than_its_search() {
    let test = Test::new();
    let (gateway, home) =
        Gateway::start(&test.config(&RULES.replace(", release_after: 2s", ""))).await;
    lose(&gateway, "older", "before").await;
    home.write(&test.config(&RULES.replace("'form:order'", "'header:X-Fault'")));
    gateway.reload().await;
    lose(&gateway, "moved", "before").await;
    home.write(&test.config(RULES));
    gateway.reload().await;
    lose(&gateway, "", "before").await;
    lose(&gateway, "last", "before").await;
    until_due(&gateway, "last").await;
    gateway.ask(&payment("control")).await;

    for (order, why) in [("older", "untracked"), ("moved", "untracked"), ("", "value")] {
        stays_unknown(&gateway, order, why).await;
    }
    assert_eq!(gateway.ask(&payment("last")).await.status, 201);
    assert!(test.upstream.all().iter().all(|it| !it.target.ends_with('=')));
}

#[tokio::test]
async fn the_time_of_a_killed_gateways_key_begins_when_its_call_must_have_ended() {
    let upstream = Upstream::always(vec![Step::Wait]);
    let config = Config::to(upstream.address).durable().ledger("timeout: 20s");
    let config = config.upstream("request_timeout: 100s").rules(&RULES.replace("2s }", "1000s }"));
    let (gateway, home) = Gateway::start(&config).await;
    let _client = gateway.send(&payment("lost")).await;
    upstream.received(1).await;
    gateway.kill();

    let key = home.start(&config).await.look_up("key-lost").await;

    let time = |text: &str| OffsetDateTime::parse(text, &Rfc3339).unwrap().unix_timestamp();
    let due = key["release_after"]["detail"].as_str().unwrap().trim_start_matches("not before ");
    assert!(time(due) - time(key["begun_at"].as_str().unwrap()) >= 1120, "{key}");
}

#[tokio::test]
#[ignore = "is slow: run tests/run.sh"]
async fn with_the_callers_own_credentials_a_control_is_of_the_same_caller() {
    let test = Test::new();
    let rules = RULES.replace("caller: /account", "headers: { X-Api-Key: '{scope.X-Api-Key}' }");
    let (gateway, _home) = Gateway::start(&test.config(&rules)).await;
    lose(&gateway, "lost", "before").await;
    until_due(&gateway, "lost").await;

    gateway.ask(&payment("of-bob").caller("bob")).await;
    stays_unknown(&gateway, "lost", "control").await;
    gateway.ask(&payment("of-alice")).await;
    assert_eq!(gateway.ask(&payment("lost")).await.status, 201);
}

#[tokio::test]
#[ignore = "is slow: run tests/run.sh"]
async fn a_value_that_a_path_may_not_carry_frees_no_key() {
    let test = Test::new();
    let rules = RULES.replace("/v1/charges?order={ref.order}", "/{ref.order}?order={ref.order}");
    let (gateway, _home) = Gateway::start(&test.config(&rules)).await;
    for order in ["a/b", "..", "plain"] {
        lose(&gateway, order, "before").await;
    }
    until_due(&gateway, "plain").await;
    gateway.ask(&payment("control")).await;

    for order in ["a/b", ".."] {
        stays_unknown(&gateway, order, "value").await;
    }
    assert_eq!(gateway.ask(&payment("plain")).await.status, 201);
    assert!(test.upstream.all().iter().all(|it| !it.target.starts_with("/..")));
}

#[tokio::test]
async fn the_probe_command_takes_the_value_of_the_reference() {
    let test = Test::new();
    let (gateway, home) = Gateway::start(&test.config(RULES)).await;
    gateway.ask(&payment("o-1")).await;
    let file = home.file();
    let words = ["probe", "key-o-1", "--route", "charges", "--config", file.to_str().unwrap()];
    for (more, code) in [(&[][..], 2), (&["--reference", "o-2"], 1), (&["--reference", "o-1"], 0)] {
        assert_eq!(run(&[&words, more].concat()).await.status.code(), Some(code), "{more:?}");
    }
}
