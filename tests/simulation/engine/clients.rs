//! Clients that retry and hang up, and the API that notes each call.

use std::{io, sync::Arc, time::Duration};

use http::{HeaderMap, HeaderName, Request, Response, StatusCode};
use http_body_util::BodyExt;
use oncegate_core::{
    domain::{IdempotencyKey, KeyFormat, KeyId, KeyRules, Scope, ScopeRule},
    simulation::Random,
};
use oncegate_tower::RequestBody;
use serde_json::Value;
use tokio::time::{Instant, sleep, timeout};
use tower::{Layer, ServiceExt, service_fn};

use super::{
    Simulation,
    book::{Call, Reply, receipt},
    gateways::Gateway,
    plan::{CALLER, ROUTE},
};

/// What a client has learned.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    Paid,
    Unknown,
    /// It should try again. Has the reason.
    Nothing(String),
}

/// Records in the book whether the gateway let a call finish or aborted it.
struct Waiting {
    simulation: Arc<Simulation>,
    key: usize,
    call: usize,
    is_done: bool,
}

const CUSTOMER: &str = "customer";

impl Drop for Waiting {
    fn drop(&mut self) {
        if !self.simulation.is_over.is_cancelled() {
            self.simulation.book.lock().call_ended(self.key, self.call, !self.is_done);
        }
    }
}

// === impl Simulation ===

impl Simulation {
    pub(super) fn new_key(&self) -> usize {
        let (mut book, caller) = (self.book.lock(), HeaderName::from_static(CALLER));
        let headers = HeaderMap::from_iter([(caller.clone(), CUSTOMER.parse().unwrap())]);
        let scope = Scope::read(&headers, &ScopeRule::headers([caller])).unwrap();
        let (number, rules) = (book.len(), KeyRules { max_length: 64, format: KeyFormat::Any });
        let key = IdempotencyKey::from_text(&format!("k{number}"), rules).unwrap();
        book.add(KeyId::new(None, ROUTE, &scope, &key));
        number
    }

    /// Sends a key a few times, also after it has got a response.
    pub(super) async fn client(self: Arc<Self>, key: usize, mut random: Random) {
        for _ in 0..4 {
            if let Some(gateway) = self.any_gateway(&mut random) {
                let longest = random.pick(&[20, 2000, 30_000, 30_000, 30_000]);
                let patience = random.millis(longest / 10..=longest);
                match timeout(patience, self.request(&gateway, key, random.fork())).await {
                    Ok(Outcome::Paid) if random.percent(60) => return,
                    Ok(_) => {}
                    Err(_elapsed) => {
                        self.world.event("hang-ups");
                        self.world.trace(format_args!("k{key} hangs up on g{}", gateway.id()));
                    }
                }
            }
            let longest = random.pick(&[self.plan.session_timeout, Duration::from_secs(1)]);
            sleep(random.up_to(longest)).await;
        }
    }

    pub(super) async fn request(
        self: &Arc<Self>,
        gateway: &Gateway,
        key: usize,
        mut random: Random,
    ) -> Outcome {
        let (process, since, simulation) = (gateway.id(), Instant::now(), Arc::clone(self));
        let seed = random.number();
        let api = service_fn(move |request: Request<RequestBody>| {
            let token = request.headers()["idempotency-fencing-token"].to_str().unwrap();
            Arc::clone(&simulation).api(key, (process, token.parse().unwrap()), Random::new(seed))
        });
        let request = Request::post("/payments")
            .header(CALLER, CUSTOMER)
            .header("idempotency-key", format!("k{key}"))
            .body(format!("order {key}"))
            .unwrap();
        self.world.event("requests");
        self.book.lock().requested(key, process);
        let response = gateway.run(async {
            let (head, body) =
                gateway.layer.layer(api).oneshot(request).await.unwrap().into_parts();
            let body = body.collect().await.unwrap().to_bytes();
            (head.status, String::from_utf8(body.into()).unwrap())
        });
        let Some((status, body)) = response.await else {
            return Outcome::Nothing("the gateway has ended".to_owned());
        };
        let problem = serde_json::from_str::<Value>(&body).unwrap_or_default();
        let text = problem["code"].as_str().unwrap_or(&body);
        self.world.trace(format_args!("k{key} gets {} from g{process}: {text}", status.as_u16()));
        let mut book = self.book.lock();
        if status.is_success() || status.is_client_error() {
            book.finished(key, process, since);
        }
        match (status.as_u16(), text) {
            (201, _) => {
                book.answered(key, &body);
                return Outcome::Paid;
            }
            (409, "outcome-unknown") => {
                book.unknown(key, since);
                return Outcome::Unknown;
            }
            (409, "in-progress")
            | (429, _)
            | (502, "upstream-interrupted")
            | (503, "ledger-unavailable" | "session-lost" | "answer-not-stored" | "overloaded") => {
            }
            _ => self.world.violation(format_args!("k{key} gets {status}: {text}")),
        }
        Outcome::Nothing(text.to_owned())
    }

    /// It pays as soon as it is called. After the faults, it is fast and reliable.
    async fn api(
        self: Arc<Self>,
        key: usize,
        (process, token): (usize, u64),
        mut random: Random,
    ) -> io::Result<Response<String>> {
        let is_storm = !self.is_calm.is_cancelled();
        let takes = if is_storm && random.percent(self.plan.slow_calls) {
            random.up_to(self.plan.session_timeout + Duration::from_secs(2))
        } else {
            random.millis(1..=60)
        };
        let reply = match random.within(0..100) {
            0..4 if is_storm => Reply::Broken,
            4..10 if is_storm => Reply::Declined,
            _ => Reply::Paid,
        };
        self.world.event("calls");
        self.world.trace(format_args!(
            "k{key} runs at g{process} with token {token}: {reply:?} after {takes:?}"
        ));
        let call = Call { process, token, started: Instant::now(), takes, reply, is_aborted: None };
        let call = self.book.lock().called(key, call);
        let mut waiting = Waiting { simulation: self, key, call, is_done: false };
        sleep(takes).await;
        waiting.is_done = true;
        drop(waiting);
        let (status, body) = match reply {
            Reply::Paid => (StatusCode::CREATED, receipt(key, call)),
            Reply::Declined => (StatusCode::TOO_MANY_REQUESTS, "later".to_owned()),
            Reply::Broken => return Err(io::ErrorKind::ConnectionReset.into()),
        };
        Ok(Response::builder().status(status).body(body).unwrap())
    }
}
