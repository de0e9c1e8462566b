//! Tests the arbiter with an embedded ledger, in paused time and with virtual latencies.

mod aliases;
mod alone;
mod cache;
mod caller_limit;
mod changing_ids;
mod clocks;
mod encrypted;
mod endings;
mod following;
mod healing;
mod inquiry;
mod joining;
mod last_read;
mod leases;
mod lock_events;
mod newest;
mod opening;
mod outages;
mod queueing;
mod quotas;
mod resend_limits;
mod scripted;
mod session;
mod session_loss;
mod spellings;
mod storing;
mod sweeps;
mod tampered;
mod visible;
mod windows;

use std::{
    sync::{
        Arc,
        atomic::{AtomicU32, Ordering},
    },
    time::Duration,
};

use bytes::Bytes;
use http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode};
use oncegate_core::{
    domain::{
        AcceptedKeys, BodyMode, CallerRule, Clock, IdempotencyKey, KeyFormat, KeyId, Origin,
        Recipe, Retention, Scope, StoredBody, StoredResponse, Subject, Timestamp,
    },
    telemetry::{KeyEvent, KeyNaming, Noted, RouteMetrics, noted, trace::Trace},
};
use oncegate_embedded::{Embedded, Settings};
use oncegate_ledger::Takeover;
use tokio::time::{Instant, sleep};

use super::{
    Arbiter, Attempt, Client, Disposition, Execution, Granted, KeyedCall, Limits, Policy, Quota,
    Refusal, Responses, StoredLimits, Verdict,
};

/// How long the ledger takes for each step, the upstream for its work, and a request waits.
const STEP: Duration = Duration::from_millis(2);
const WORK: Duration = Duration::from_millis(10);
const WAIT: Duration = Duration::from_secs(10);

const START: Timestamp = Timestamp::from_millis(1_700_000_000_000);

/// An arbiter with its ledger, and the upstream's counter.
#[derive(Clone)]
struct World {
    arbiter: Arbiter,
    ledger: Arc<Embedded>,
    clock: Clock,
    in_flight: Quota,
    executions: Arc<AtomicU32>,
    policy: Policy,
    recipe: Arc<Recipe>,
    wait: Option<Duration>,
}

impl World {
    fn new() -> Self {
        Self::with_waiters(100)
    }

    fn with_waiters(max_waiters_per_key: usize) -> Self {
        Self::at(Clock::following_tokio(START), max_waiters_per_key)
    }

    fn at(clock: Clock, max_waiters_per_key: usize) -> Self {
        let settings = Settings { clock: clock.clone(), ..Settings::memory() };
        let ledger = Arc::new(Embedded::with_latency(&settings, STEP));
        let limits =
            Limits { max_waiters_per_key, replay_cache: 1 << 20, stored: StoredLimits::default() };
        Self {
            arbiter: Arbiter::new(Arc::clone(&ledger) as _, limits, clock.clone()),
            ledger,
            clock,
            in_flight: Quota::new(1000, 1000),
            executions: Arc::default(),
            wait: Some(WAIT),
            recipe: Arc::new(Recipe::new(BodyMode::Raw, vec![], true)),
            policy: Policy {
                takeover: Takeover::Never,
                retention: Retention {
                    completed: Duration::from_hours(1),
                    unknown: Some(Duration::from_hours(1)),
                },
                responses: Arc::new(Responses::default()),
                settles_within: None,
            },
        }
    }

    fn executions(&self) -> u32 {
        self.executions.load(Ordering::SeqCst)
    }

    fn call(&self, key: &str, body: &'static str) -> KeyedCall {
        let name = HeaderName::from_static("idempotency-key");
        let headers = HeaderMap::from_iter([(name.clone(), HeaderValue::from_str(key).unwrap())]);
        let rules = AcceptedKeys { max_length: 255, format: KeyFormat::Any };
        let key = IdempotencyKey::read(&headers, &name, rules).unwrap().unwrap();
        let rule = CallerRule::of_headers([]);
        let scope = rule.scope_of(&headers).unwrap();
        let subject = Subject {
            method: Method::POST,
            authority: "".into(),
            path: "/v1/charges".into(),
            query: None,
            headers: HeaderMap::new(),
            body: Bytes::from_static(body.as_bytes()),
            secret: None,
        };
        KeyedCall {
            key: KeyId::new(None, "charges", &scope, &key),
            fingerprint: subject.fingerprint(&self.recipe),
            subject: Arc::new(subject),
            origin: Origin {
                route: "charges".into(),
                gateway: "g".into(),
                request_id: "r".into(),
                trace: None,
                link: None,
            },
            stored_key: None,
            annex: None,
            rule_names: None,
            arrived_at: None,
            pauses_within: None,
            heals_within: None,
            client: Client::default(),
            previous: None,
            alias: None,
            policy: Arc::new(self.policy.clone()),
            wait_until: self.wait.map(|wait| Instant::now() + wait),
            permit: Arc::new(self.in_flight.take(Some(scope), 1).unwrap()),
            idempotency_key: key,
            token_header: None,
            inquiry: None,
            key_naming: KeyNaming::Plain,
            metrics: RouteMetrics::new("charges"),
            trace: Trace::default(),
        }
    }

    /// A request that reaches the upstream, works there and ends as `ends` says.
    async fn request_ending(
        &self,
        body: &'static str,
        ends: impl FnOnce(u32) -> Execution<u32> + Send + 'static,
    ) -> Verdict<u32> {
        let executions = Arc::clone(&self.executions);
        let execute = move |attempt: Attempt| async move {
            if attempt.gate.open().is_err() {
                return Execution::Lapsed;
            }
            let number = executions.fetch_add(1, Ordering::SeqCst) + 1;
            sleep(WORK).await;
            ends(number)
        };
        self.arbiter.judge(self.call("k", body), execute).await
    }

    async fn request(&self, body: &'static str) -> Verdict<u32> {
        self.request_ending(body, |number| answered(number, 201)).await
    }
}

impl Arbiter {
    /// Decides about `call`, for a test that has no use for an `execute` that didn't run.
    async fn judge<L, E, F>(&self, call: KeyedCall, execute: E) -> Verdict<L>
    where
        L: Send + 'static,
        E: FnOnce(Attempt) -> F + Send + 'static,
        F: Future<Output = Execution<L>> + Send + 'static,
    {
        let execute = move |granted: Granted| execute(granted.attempt);
        self.judge_or_return(&Arc::new(call), execute).await.verdict
    }
}

/// What has happened to a key in this process, the oldest first.
fn events_of(key: &KeyId) -> Vec<KeyEvent> {
    let event = |noted| if let Noted::Event(event) = noted { Some(event) } else { None };
    noted(key).1.into_iter().filter_map(event).collect()
}

/// A new arbiter with an empty cache, on the ledger of `world`.
fn fresh_process(world: &World) -> Arbiter {
    let limits =
        Limits { max_waiters_per_key: 100, replay_cache: 1 << 20, stored: StoredLimits::default() };
    Arbiter::new(Arc::clone(&world.ledger) as _, limits, world.clock.clone())
}

/// The answer of execution `number`, in its body.
fn answered(number: u32, status: u16) -> Execution<u32> {
    let status = StatusCode::from_u16(status).unwrap();
    let disposition = Responses::default().disposition(status, false, 1);
    let body = StoredBody::Kept(Bytes::from(number.to_string()));
    let stored = StoredResponse::new(status, HeaderMap::new(), body);
    Execution::Answered { stored, disposition, live: number }
}

/// The number of the execution whose answer a request got.
#[track_caller]
fn answer_of(verdict: &Verdict<u32>) -> u32 {
    let stored = match verdict {
        Verdict::Executed { live, .. } | Verdict::NotStored { live, .. } => return *live,
        Verdict::Replay { record, .. } => &record.response,
        Verdict::Shared { response } => response,
        Verdict::Refused(refusal) => panic!("refused: {refusal:?}"),
    };
    let StoredBody::Kept(body) = &stored.body else { panic!("tombstone") };
    std::str::from_utf8(body).unwrap().parse().unwrap()
}

#[track_caller]
fn refusal_of(verdict: &Verdict<u32>) -> Refusal {
    match verdict {
        Verdict::Refused(refusal) => *refusal,
        Verdict::Executed { .. }
        | Verdict::NotStored { .. }
        | Verdict::Shared { .. }
        | Verdict::Replay { .. } => panic!("not refused: {verdict:?}"),
    }
}
