//! The table of what a retry gets: each kind of route, in each mode, with each state and after each decision.
//!
//! The gateway predicts the result of each row. Two real retries and the API's counter then confirm it.

use std::collections::HashSet;

use oncegate_testing::{
    Answer, Config, Gateway, Home, PaymentApi, Received, Request, Script, Step, Upstream, answer,
    eventually, post,
};
use serde_json::{Value, json};

use super::post_api;
use crate::webhooks::{self, standard_event_named};

/// How the first request with a key ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Ending {
    Lost,
    /// So are the responses to two retries, which uses up a route's attempts.
    LostThreeTimes,
    Running,
    Status(u16),
    Erased,
}

const ENDINGS: [Ending; 8] = [
    Ending::Lost,
    Ending::LostThreeTimes,
    Ending::Running,
    Ending::Status(201),
    Ending::Status(202),
    Ending::Status(400),
    Ending::Status(500),
    Ending::Erased,
];

/// The members of a verdict, each with the decision that it is about.
const DECISIONS: [(&str, Option<&str>); 3] =
    [("retry", None), ("after_resolve", Some("resolve")), ("after_release", Some("release"))];

struct World {
    api: Upstream,
    config: Config,
    gateway: Gateway,
    home: Home,
    request: fn(&str) -> Request,
    ids: HashSet<String>,
}

/// The probe finds nothing, and a receipt gets its echo.
fn respond(request: &Received, payment: impl FnOnce(&str) -> Script) -> Script {
    if request.method == "GET" {
        return answer("200 OK", "Content-Type: application/json\r\n", r#"{"data":[]}"#);
    }
    let echo = request.header("idempotency-receipt");
    payment(&echo.map_or_default(|receipt| format!("Idempotency-Receipt: {receipt}\r\n")))
}

impl World {
    async fn start(
        config: impl Fn(&Upstream) -> Config,
        request: fn(&str) -> Request,
        mode: &str,
    ) -> Self {
        let api = Upstream::start();
        let config = config(&api).rules("circuit_breaker: false, in_progress: { wait: 1ms }");
        let (gateway, home) = Gateway::start(&config.clone().rules(&format!("mode: {mode}"))).await;
        Self { api, config, gateway, home, request, ids: HashSet::new() }
    }

    fn payments(&self) -> usize {
        self.api.all().iter().filter(|request| request.method == "POST").count()
    }

    fn responds(&self, status: u16) {
        let status = format!("{status} Status");
        self.api.now(move |request| respond(request, |echo| answer(&status, echo, "{}")));
    }

    async fn switch_to(&self, mode: &str) {
        self.home.write(&self.config.clone().rules(&format!("mode: {mode}")));
        assert_eq!(post_api(&self.gateway, "reload", &json!({})).await.status, 200);
    }

    /// The id of the newest key, unless that is an earlier one.
    async fn new_id(&mut self) -> Option<String> {
        let newest = self.gateway.ask_api("/api/v1/keys/newest?limit=1").await;
        let id = newest["keys"][0]["id"].as_str()?.to_owned();
        self.ids.insert(id.clone()).then_some(id)
    }

    /// Returns the id of the key. `None` if the route has freed it.
    async fn leave(&mut self, name: &str, ending: Ending) -> Option<String> {
        let (request, before) = ((self.request)(name), self.payments());
        match ending {
            Ending::Lost | Ending::LostThreeTimes => {
                self.api.now(|request| respond(request, |_| vec![Step::Close]));
                for _ in 0..if ending == Ending::Lost { 1 } else { 3 } {
                    self.gateway.ask(&request).await;
                }
            }
            Ending::Running => {
                self.api.now(|request| respond(request, |_| vec![Step::Wait]));
                let _client = self.gateway.send(&request).await;
                eventually("the call", async || self.payments() > before).await;
            }
            Ending::Status(_) | Ending::Erased => {
                self.responds(if let Ending::Status(status) = ending { status } else { 201 });
                self.gateway.ask(&request).await;
            }
        }
        let id = self.new_id().await?;
        if ending == Ending::Erased {
            let erased =
                post_api(&self.gateway, &format!("keys/{id}/erase"), &json!({ "reason": "r" }))
                    .await;
            assert_eq!(erased.status, 200);
        }
        Some(id)
    }

    /// Returns the predicted code, after two retries have confirmed it. `None` if the decision isn't offered.
    async fn confirm(
        &self,
        name: &str,
        id: &str,
        (member, action): (&str, Option<&str>),
    ) -> Option<String> {
        let key = self.gateway.ask_api(&format!("/api/v1/keys/{id}")).await;
        let (verdict, mut status) = (&key["verdict"], key["response"]["status"].clone());
        let (code, text) = (verdict[member]["code"].as_str()?, verdict[member]["text"].as_str()?);
        let mut decision = json!({ "reason": "r", "fencing_token": key["fencing_token"] });
        match action {
            None => {
                let (_, shown) = self.gateway.keys(&format!("show {id}")).await;
                assert!(shown.contains(text), "{name}: the command lacks {text}\n{shown}");
            }
            Some("resolve") => (decision["status"], status) = (201.into(), 201.into()),
            Some(_) => decision["completed"] = (key["state"] == "completed").into(),
        }
        if let Some(action) = action {
            let decided = post_api(&self.gateway, &format!("keys/{id}/{action}"), &decision).await;
            let is_offered = action == "resolve" || verdict["release"].is_object();
            assert_eq!(decided.status == 200, is_offered, "{name}: {decided:?}");
            is_offered.then_some(())?;
        }
        self.responds(201);
        let mut retries = Vec::new();
        for _ in 0..2 {
            let before = self.payments();
            let response = self.gateway.ask(&(self.request)(name)).await;
            retries.push((self.payments() - before, response));
        }
        let runs = [retries[0].0, retries[1].0];
        assert!(
            is_true(code, text, runs, &retries[0].1, &status),
            "{name}: {code}, {text}\n{retries:?}"
        );
        Some(code.to_owned())
    }
}

/// `runs` counts the executions of two retries, of which the `first` got this response.
fn is_true(code: &str, text: &str, runs: [usize; 2], first: &Answer, stored: &Value) -> bool {
    let is_refused = |error: &str| {
        runs == [0, 0] && first.status == 409 && first.code() == error && text.contains("409")
    };
    let is_replayed = runs == [0, 0] && first.is_replay() && *stored == first.status;
    match code {
        "replayed" => {
            is_replayed
                && (text.contains("that you store")
                    || text.contains(&format!("get {stored} until")))
        }
        "status-only" => is_replayed && first.body.is_empty() && text.contains("without a body"),
        "not-replayable" => is_refused("not-replayable"),
        "waits" => is_refused("in-progress"),
        "refused" | "probed" => is_refused("outcome-unknown"),
        "resent" => runs == [1, 0] && text.contains("is sent"),
        "runs" | "runs-again" => runs == [1, 0] && text.contains(" runs"),
        "unprotected" => runs == [1, 1] && text.contains("reaches the API"),
        _ => false,
    }
}

/// `after_loss` has the codes after one lost response and after three, while the route protects.
async fn check(
    config: impl Fn(&Upstream) -> Config,
    request: fn(&str) -> Request,
    after_loss: [&str; 2],
) {
    let mut world = World::start(config, request, "protect").await;
    let mut rows = Vec::new();
    for mode in ["protect", "retire", "bypass"] {
        for (ending, decision) in
            ENDINGS.into_iter().flat_map(|it| DECISIONS.map(|decision| (it, decision)))
        {
            let name = format!("{mode}-{ending:?}-{}", decision.0).replace(['(', ')'], "");
            rows.extend(
                world.leave(&name, ending).await.map(|id| (mode, ending, decision, name, id)),
            );
        }
    }
    let (mut current, mut confirmed, mut lost) = ("protect", 0, Vec::new());
    for (mode, ending, decision, name, id) in rows {
        if std::mem::replace(&mut current, mode) != mode {
            world.switch_to(mode).await;
        }
        let Some(code) = world.confirm(&name, &id, decision).await else { continue };
        confirmed += 1;
        if mode == "protect"
            && decision.1.is_none()
            && matches!(ending, Ending::Lost | Ending::LostThreeTimes)
        {
            lost.push(code);
        }
    }
    assert_eq!(lost, after_loss);
    assert!(confirmed >= 36, "only {confirmed} rows");
}

async fn check_shadow_mode(config: impl Fn(&Upstream) -> Config, request: fn(&str) -> Request) {
    let mut world = World::start(config, request, "watch").await;
    let mut ids = Vec::new();
    for name in ["watched", "switched"] {
        world.responds(201);
        world.gateway.ask(&request(name)).await;
        let count = ids.len();
        eventually("the key among the newest", async || {
            ids.extend(world.new_id().await);
            ids.len() > count
        })
        .await;
    }
    assert_eq!(world.confirm("watched", &ids[0], DECISIONS[0]).await.unwrap(), "unprotected");
    world.switch_to("protect").await;
    assert_eq!(world.confirm("switched", &ids[1], DECISIONS[0]).await.unwrap(), "runs");
}

fn with(rules: &'static str) -> impl Fn(&Upstream) -> Config {
    move |api| Config::to(api.address).rules(rules)
}

fn webhook(rules: &'static str) -> impl Fn(&Upstream) -> Config {
    move |api| webhooks::config(api, "standard", rules)
}

fn order(name: &str) -> Request {
    let request = post("").without("Idempotency-Key").header("Content-Type", "application/json");
    request.body(json!({ "order": name }).to_string())
}

const ORDERS: &str = "key: { from: /order, client_key: ignore }";
const KEYLESS: &str = "keyless: { window: 10m, unknown: 1h }";

#[tokio::test]
async fn each_answer_about_a_clients_key_is_true() {
    check(with("namespace: n"), post, ["refused", "refused"]).await;
}

#[tokio::test]
async fn each_answer_about_an_order_is_true() {
    check(with(ORDERS), order, ["refused", "refused"]).await;
}

#[tokio::test]
async fn each_answer_about_a_request_without_a_key_is_true() {
    check(with(KEYLESS), order, ["refused", "refused"]).await;
}

#[tokio::test]
async fn each_answer_about_an_event_is_true() {
    check(webhook("namespace: n"), standard_event_named, ["runs-again", "runs-again"]).await;
}

#[tokio::test]
async fn each_answer_about_an_event_that_needs_a_decision_is_true() {
    check(webhook("unknown_outcome: reject"), standard_event_named, ["refused", "refused"]).await;
}

#[tokio::test]
async fn each_answer_on_a_route_with_a_probe_is_true() {
    check(with(PaymentApi::PROBE), post, ["probed", "probed"]).await;
}

#[tokio::test]
async fn each_answer_on_a_route_that_retries_blindly_is_true() {
    check(with("unknown_outcome: { retry: { attempts: 3 } }"), post, ["runs-again", "refused"])
        .await;
}

#[tokio::test]
async fn each_answer_on_a_route_that_resends_its_key_is_true() {
    let rules = "unknown_outcome: { retry: { within: 23h, attempts: 3 } }";
    check(with(rules), post, ["resent", "refused"]).await;
}

#[tokio::test]
#[ignore = "is slow: run tests/run.sh"]
async fn each_answer_on_a_route_with_receipts_is_true() {
    check(with("receipts: true"), post, ["resent", "resent"]).await;
}

#[tokio::test]
async fn each_answer_in_shadow_mode_and_after_the_switch_is_true() {
    check_shadow_mode(with("namespace: n"), post).await;
    check_shadow_mode(with(ORDERS), order).await;
    check_shadow_mode(with(KEYLESS), order).await;
    check_shadow_mode(webhook("namespace: n"), standard_event_named).await;
}
