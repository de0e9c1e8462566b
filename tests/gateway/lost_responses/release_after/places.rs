//! A search that covers only one of the places in which a request can have its key.

use std::{assert_matches, sync::Mutex};

use oncegate_testing::{
    Config, Gateway, Home, Received, Request, Step, Upstream, answer, eventually, payments_found,
    post, unix_time,
};
use serde_json::{Value, json};

const PROBE: &str = "probe: { request: 'GET /v1/charges?order={key}', host: api, list: /data, \
    key: /key, caller: /account, created: /created, every: 1h, release_after: 2s, \
    answers: [{ when: { /status: paid }, status: 201 }, { when: { /status: declined }, status: 402 }] }";

const IGNORE: &str = "key: { from: 'form:order', client_key: ignore }";
const COMPARE: &str = "key: { from: 'form:order' }";

/// Returns the value under which the API stores a payment.
type Index = fn(&Received) -> Option<&str>;

const BY_HEADER: Index = |it| Some(it.header("idempotency-key")?.trim_matches('"'));
const BY_BODY: Index = |it| str::from_utf8(&it.body).ok()?.strip_prefix("order=");

struct Shop {
    gateway: Gateway,
    upstream: Upstream,
    _home: Home,
}

impl Shop {
    /// `X-Fault` makes the API break the connection `before` or `after` it pays, or `decline`.
    async fn start(rules: &str, index: Index) -> Self {
        let payments = Mutex::new(Vec::<Value>::new());
        let upstream = Upstream::scripted(move |request| {
            let mut payments = payments.lock().unwrap();
            if let Some((_, key)) = request.target.split_once("?order=") {
                let found: Vec<_> =
                    payments.iter().filter(|it| it["key"] == key).cloned().collect();
                return payments_found(found);
            }
            let (fault, account) = (request.header("x-fault"), request.header("x-api-key"));
            let status = if fault == Some("decline") { "declined" } else { "paid" };
            if fault != Some("before") {
                payments.push(json!({
                    "key": index(request), "account": account, "status": status, "created": unix_time(),
                }));
            }
            match fault {
                None => answer("201 Created", "", "paid"),
                Some("decline") => answer("402 Declined", "", ""),
                Some(_) => vec![Step::Reset],
            }
        });
        let config = Config::to(upstream.address)
            .upstream("connect_timeout: 1s, request_timeout: 1s")
            .rules("responses: { '402': release }")
            .rules(rules);
        let (gateway, home) = Gateway::start(&config).await;
        Self { gateway, upstream, _home: home }
    }

    /// Loses the payment of `lost`, sends the controls, and returns how often a retry has run.
    async fn retries(&self, lost: Request, fault: &str, controls: &[Request]) -> usize {
        let gateway = &self.gateway;
        let answer = gateway.ask(&lost.clone().header("X-Fault", fault)).await;
        assert_eq!(answer.json()["outcome"], "unknown");
        let missing = async || gateway.look_up("o1").await["release_after"]["missing"].take();
        eventually("release_after", async || missing().await != "time").await;
        for control in controls {
            assert_matches!(gateway.ask(control).await.status, 201 | 402);
        }
        let sent = || self.upstream.all().iter().filter(|it| !it.target.contains('?')).count();
        let before = sent();
        gateway.ask(&lost).await;
        sent() - before
    }
}

/// An empty text leaves the header or the order out.
fn pay(header: &str, order: &str) -> Request {
    let request =
        post(header).body(if order.is_empty() { "a=b".into() } else { format!("order={order}") });
    if header.is_empty() { request.without("Idempotency-Key") } else { request }
}

fn by_key(rules: &str) -> String {
    format!("{rules}, {PROBE}")
}

async fn stays_unknown(rules: String, index: Index, lost: Request, controls: &[Request]) {
    let shop = Shop::start(&rules, index).await;
    assert_eq!(shop.retries(lost, "after", controls).await, 0, "{rules}");
}

#[tokio::test]
#[ignore = "is slow: run tests/run.sh"]
async fn a_search_by_the_header_frees_no_order_that_had_another_header() {
    let by_reference =
        format!("references: {{ order: 'form:order' }}, {}", PROBE.replace("{key}", "{ref.order}"));
    let (equal, quoted) = ([pay("o2", "o2")], [pay("\"o2\"", "o2")]);
    let after_decline = [pay("o2", "o2").header("X-Fault", "decline"), pay("x2", "o2")];
    tokio::join!(
        stays_unknown(by_key(IGNORE), BY_HEADER, pay("x1", "o1"), &equal),
        stays_unknown(by_key(IGNORE), BY_HEADER, pay("x1", "o1"), &quoted),
        stays_unknown(by_key(IGNORE), BY_HEADER, pay("x1", "o1"), &after_decline),
        stays_unknown(by_key(COMPARE), BY_HEADER, pay("", "o1"), &equal),
        stays_unknown(format!("{IGNORE}, {by_reference}"), BY_HEADER, pay("x1", "o1"), &equal),
    );
}

#[tokio::test]
#[ignore = "is slow: run tests/run.sh"]
async fn a_search_by_the_body_frees_no_key_that_was_only_in_the_header() {
    let replaced = format!("{IGNORE}, required: false, forward_key: replace");
    let control = [pay("o2", "o2")];
    tokio::join!(
        stays_unknown(by_key(COMPARE), BY_BODY, pay("o1", ""), &control),
        stays_unknown(by_key(&replaced), BY_BODY, pay("o1", ""), &control),
    );
}

#[tokio::test]
#[ignore = "is slow: run tests/run.sh"]
async fn an_order_that_never_ran_is_freed_by_a_control_with_the_same_places() {
    let is_freed = async |rules, index, lost, control| {
        let shop = Shop::start(&by_key(rules), index).await;
        assert_eq!(shop.retries(lost, "before", &[control]).await, 1, "{rules}");
    };
    tokio::join!(
        is_freed(IGNORE, BY_BODY, pay("x1", "o1"), pay("x2", "o2")),
        is_freed(IGNORE, BY_HEADER, pay("o1", "o1"), pay("o2", "o2")),
        is_freed(COMPARE, BY_HEADER, pay("o1", ""), pay("o2", "")),
    );
}
