//! Checks `on_session_loss: pause` with one fault at a time, on ZooKeeper's servers in memory.

use std::{
    convert::Infallible,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::SeqCst},
    },
    time::Duration,
};

use http::{Request, Response};
use http_body_util::BodyExt;
use oncegate_core::{
    domain::{Clock, Timestamp},
    simulation::Random,
};
use oncegate_ledger::section::Section;
use oncegate_tower::{
    Builder, IdempotencyLayer, RequestBody,
    common::{Ledger, LedgerKind, Surroundings},
};
use oncegate_zookeeper::memory::{Fault, Servers};
use serde_json::{Value, json};
use tokio::{
    task::JoinHandle,
    time::{Instant, sleep, sleep_until},
};
use tower::{Layer, ServiceExt, service_fn};

/// The defaults of a layer.
const SESSION: Duration = Duration::from_secs(12);
const DRAIN: Duration = Duration::from_secs(40);
const LEDGER_TIMEOUT: Duration = Duration::from_secs(5);

/// Every lease has lapsed after this long without an acknowledged write.
const LEASE: Duration = Duration::from_secs(9);

const SECOND: Duration = Duration::from_secs(1);
const PAID: &str = "200 paid";
const SESSION_LOST: &str = "503 session-lost";
const UNKNOWN: &str = "409 outcome-unknown";

/// Three servers, and an API that counts its calls.
struct Site {
    servers: Servers,
    clock: Clock,
    begun: Arc<AtomicUsize>,
    finished: Arc<AtomicUsize>,
}

// === impl Site ===

impl Site {
    fn new() -> Self {
        let clock = Clock::following_tokio(Timestamp::from_millis(1_800_000_000_000));
        let servers = Servers::start(1, clock.clone(), 2 * SECOND, Duration::ZERO);
        Self { servers, clock, begun: Arc::default(), finished: Arc::default() }
    }

    /// Starts a layer on `host`, with these fields of `idempotency`.
    async fn layer(&self, host: usize, rules: Value) -> IdempotencyLayer {
        let rules = rules.as_object().unwrap().clone().into_iter();
        let builder = rules.fold(builder(host), |builder, (name, value)| {
            builder.set(&format!("idempotency.{name}"), value)
        });
        self.build(builder).await
    }

    async fn build(&self, builder: Builder) -> IdempotencyLayer {
        let backend = |settings: &Ledger, common| {
            let LedgerKind::ZooKeeper(configured) = &settings.kind else {
                unreachable!("`builder` has chosen the kind")
            };
            configured.backend(common)
        };
        let around = Surroundings { clock: self.clock.clone(), backend: &backend };
        builder.build_in(&around, |_| {}).await.unwrap()
    }

    /// Sends a payment that `takes` this long. Returns the status, with the error code or the body.
    fn pay(&self, layer: &IdempotencyLayer, key: &str, takes: Duration) -> JoinHandle<String> {
        let counters = (Arc::clone(&self.begun), Arc::clone(&self.finished));
        let api = service_fn(move |_: Request<RequestBody>| {
            let (begun, finished) = counters.clone();
            async move {
                begun.fetch_add(1, SeqCst);
                sleep(takes).await;
                finished.fetch_add(1, SeqCst);
                Ok::<_, Infallible>(Response::new("paid".to_owned()))
            }
        });
        let request = Request::post("/").header("caller", "alice").header("idempotency-key", key);
        let response = layer.layer(api).oneshot(request.body(String::new()).unwrap());
        tokio::spawn(async move {
            let (head, body) = response.await.unwrap().into_parts();
            let body = String::from_utf8(body.collect().await.unwrap().to_bytes().into()).unwrap();
            let problem = serde_json::from_str::<Value>(&body).unwrap_or_default();
            format!("{} {}", head.status.as_u16(), problem["code"].as_str().unwrap_or(&body))
        })
    }

    /// Returns once the API works on the key `k`.
    async fn begin(&self, layer: &IdempotencyLayer, takes: Duration) -> JoinHandle<String> {
        let client = self.pay(layer, "k", takes);
        sleep(SECOND).await;
        assert_eq!(self.calls(), (1, 0));
        client
    }

    async fn retry(&self, layer: &IdempotencyLayer) -> String {
        self.pay(layer, "k", Duration::ZERO).await.unwrap()
    }

    /// How many calls have begun, and how many of them have finished.
    fn calls(&self) -> (usize, usize) {
        (self.begun.load(SeqCst), self.finished.load(SeqCst))
    }

    /// Calls `Servers::cause` or `Servers::heal` for the death of all servers.
    fn outage(&self, change: fn(&Servers, Fault)) {
        (0..3).for_each(|server| change(&self.servers, Fault::Killed { server }));
    }

    /// The same for disks on which each write takes this long.
    fn slow_disks(&self, change: fn(&Servers, Fault), by: Duration) {
        (0..3).for_each(|server| change(&self.servers, Fault::Lagging { server, by }));
    }
}

fn builder(host: usize) -> Builder {
    let builder = IdempotencyLayer::builder("payments")
        .scope(["caller"])
        .set("allow", ["scope-forgeable", "zookeeper-auth", "zookeeper-version"]);
    builder.zookeeper(Servers::addresses(host), "/dedup").set("ledger.zookeeper.create", true)
}

#[tokio::test(start_paused = true)]
async fn a_call_outlives_its_lease_and_its_client_gets_the_response() {
    // The response comes before the lapse, during it, and under the next lease.
    for takes in [3 * SECOND, LEASE + SECOND, 30 * SECOND] {
        let site = Site::new();
        let layer = site.layer(0, json!({})).await;
        let client = site.begin(&layer, takes).await;
        site.outage(Servers::cause);
        sleep(LEASE + SECOND / 2).await;
        assert!(layer.health().is_err() && !client.is_finished(), "{takes:?}");
        site.outage(Servers::heal);

        assert_eq!(client.await.unwrap(), PAID, "{takes:?}");
        assert_eq!(site.retry(&site.layer(1, json!({})).await).await, PAID);
        assert_eq!(site.calls(), (1, 1));
    }
}

#[tokio::test(start_paused = true)]
async fn a_reload_without_a_lease_does_not_abort_a_paused_call() {
    let site = Site::new();
    let layer = site.layer(0, json!({})).await;
    let client = site.begin(&layer, 30 * SECOND).await;
    site.outage(Servers::cause);
    sleep(LEASE).await;
    let longer = builder(0).set("idempotency.retention.completed", "48h");
    let layer = longer.reload_in(layer, "reloaded", |_| {}).await.unwrap();
    site.outage(Servers::heal);

    assert_eq!(client.await.unwrap(), PAID);
    assert_eq!((site.retry(&layer).await, site.calls()), (PAID.into(), (1, 1)));
}

#[tokio::test(start_paused = true)]
async fn nothing_is_sent_until_the_session_has_a_lease_again() {
    let site = Site::new();
    let layer = site.layer(0, json!({})).await;
    // The session is connected again, but its writes are too slow for a lease.
    let delay = Duration::from_millis(2500);
    sleep(SESSION).await;
    site.outage(Servers::cause);
    sleep(LEASE).await;
    site.slow_disks(Servers::cause, delay);
    site.outage(Servers::heal);
    for _ in 0..2 {
        assert_eq!(site.retry(&layer).await, "503 ledger-unavailable");
    }
    // Also while the gateway replaces its sessions.
    sleep(SECOND).await;
    for _ in 0..60 {
        let trouble = layer.health().unwrap_err().to_string();
        assert!(trouble.contains("writes are too slow"), "{trouble}");
        sleep(SECOND).await;
    }
    assert_eq!(site.calls(), (0, 0));

    site.slow_disks(Servers::heal, delay);
    sleep(SESSION).await;
    assert_eq!((site.retry(&layer).await, site.calls()), (PAID.into(), (1, 1)));
}

#[tokio::test(start_paused = true)]
async fn a_paused_call_is_aborted_when_a_server_reports_that_the_session_has_expired() {
    let site = Site::new();
    let layer = site.layer(0, json!({})).await;
    let client = site.begin(&layer, 30 * SECOND).await;
    let (cut, cut_at) = (Fault::CutOff { host: 0 }, Instant::now());
    site.servers.cause(cut);
    sleep(LEASE).await;
    site.servers.expire(0);
    assert!(!client.is_finished());
    site.servers.heal(cut);

    assert_eq!(client.await.unwrap(), SESSION_LOST);
    assert!(cut_at.elapsed() < SESSION, "{:?}", cut_at.elapsed());
    sleep(DRAIN).await;
    assert_eq!((site.retry(&layer).await, site.calls()), (UNKNOWN.into(), (1, 0)));
}

#[tokio::test(start_paused = true)]
#[ignore = "is slow: run tests/run.sh"]
async fn a_retry_after_the_resolution_of_an_aborted_call_shares_no_older_read() {
    let delay = SECOND / 2;
    // One of these resolutions comes while the reply to an earlier retry's last read is on its way.
    for replies in 0..8 {
        let site = Site::new();
        let (slow, other) = (site.layer(0, json!({})).await, site.layer(1, json!({})).await);
        let client = site.begin(&slow, 30 * SECOND).await;
        site.servers.expire(0);
        assert_eq!(client.await.unwrap(), SESSION_LOST);
        sleep(DRAIN + 2 * SESSION).await;
        let key = other.unknown_keys().list(None).await.unwrap().keys.remove(0);
        site.servers.cause(Fault::Slow { host: 0, by: delay });
        // The resolution first waits for the end of the old lease, so one retry would be long over.
        let retries = async { while site.retry(&slow).await == UNKNOWN {} };
        let decision = async {
            sleep(replies * delay + delay / 2).await;
            let found = Response::new("paid".to_owned());
            other.unknown_keys().resolve(&key.id, key.fencing_token, found, "found").await.unwrap();
            site.retry(&slow).await
        };
        let ((), response) = tokio::join!(retries, decision);

        assert_eq!((response, site.calls()), (PAID.into(), (1, 0)), "{replies}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_session_is_given_up_a_whole_timeout_after_its_connection_was_lost() {
    // A response that has arrived by then is stored with the next session.
    for (takes, (first, after), (retry, finished)) in [
        (30 * SECOND, (SESSION_LOST, SESSION), (UNKNOWN, 0)),
        (SESSION, ("503 answer-not-stored", SESSION + LEDGER_TIMEOUT), (PAID, 1)),
    ] {
        let site = Site::new();
        let layer = site.layer(0, json!({})).await;
        let client = site.begin(&layer, takes).await;
        site.outage(Servers::cause);
        let lost_at = Instant::now();

        assert_eq!(client.await.unwrap(), first);
        let waited = lost_at.elapsed();
        assert!((after..after + SECOND / 4).contains(&waited), "{waited:?}");
        site.outage(Servers::heal);
        sleep(DRAIN).await;
        assert_eq!((site.retry(&layer).await, site.calls()), (retry.into(), (1, finished)));
    }
}

#[tokio::test(start_paused = true)]
async fn with_abort_retry_or_receipts_a_call_ends_with_its_lease() {
    for rules in [
        json!({ "on_session_loss": "abort" }),
        json!({ "unknown_outcome": "retry" }),
        json!({ "receipts": true }),
    ] {
        let site = Site::new();
        let layer = site.layer(0, rules.clone()).await;
        let client = site.begin(&layer, 13 * SECOND).await;
        site.outage(Servers::cause);
        sleep(LEASE).await;
        assert!(client.is_finished(), "{rules}");
        site.outage(Servers::heal);

        assert_eq!(client.await.unwrap(), SESSION_LOST, "{rules}");
        sleep(SESSION).await;
        assert_eq!(site.calls(), (1, 0), "{rules}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_route_that_retries_waits_for_the_latest_end_of_a_paused_call() {
    let site = Site::new();
    let pausing = site.layer(0, json!({})).await;
    let retrying = site.layer(1, json!({ "unknown_outcome": "retry" })).await;
    let latest_end = Instant::now() + DRAIN + SESSION;
    let _client = site.begin(&pausing, 30 * SECOND).await;
    site.servers.cause(Fault::CutOff { host: 0 });
    site.servers.expire(0);

    for at in [Instant::now() + SECOND, latest_end - SECOND] {
        sleep_until(at).await;
        assert_eq!((site.retry(&retrying).await, site.calls()), ("409 in-progress".into(), (1, 0)));
    }
    sleep(SESSION).await;
    assert_eq!((site.retry(&retrying).await, site.calls()), (PAID.into(), (2, 1)));
}

#[tokio::test(start_paused = true)]
#[ignore = "is slow: run tests/run.sh"]
async fn a_session_whose_first_replies_were_slow_is_not_used_early() {
    // The gateway would be ready with a lease that lapses during its first call.
    for slow_for in (0..20).map(|it| 3 * SECOND + it * SECOND / 2) {
        let site = Site::new();
        drop(site.layer(1, json!({})).await);
        let slow = Fault::Slow { host: 0, by: Duration::from_millis(900) };
        site.servers.cause(slow);
        let healed = async {
            sleep(slow_for).await;
            site.servers.heal(slow);
        };
        let paid = async {
            let layer = site.layer(0, json!({ "on_session_loss": "abort" })).await;
            while layer.health().is_err() {
                sleep(SECOND / 100).await;
            }
            site.pay(&layer, "k", 5 * SECOND).await.unwrap()
        };
        let ((), paid) = tokio::join!(healed, paid);
        assert_eq!((paid, site.calls()), (PAID.into(), (1, 1)), "{slow_for:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn with_slow_disks_payments_run_after_a_start_and_after_a_lapse() {
    for (delay, is_start) in [(800, true), (800, false), (1_600, true), (1_600, false)] {
        let site = Site::new();
        let rules = json!({ "on_session_loss": "abort" });
        let mut layer = site.layer(0, rules.clone()).await;
        site.slow_disks(Servers::cause, Duration::from_millis(delay));
        if is_start {
            layer = site.layer(1, rules).await;
        } else {
            sleep(SESSION).await;
            site.outage(Servers::cause);
            sleep(LEASE).await;
            site.outage(Servers::heal);
        }
        let began = Instant::now();
        while layer.health().is_err() {
            assert!(began.elapsed() < 3 * SESSION, "{delay}, {is_start}: {:?}", layer.health());
            sleep(SECOND / 100).await;
        }

        // A lapse would abort the call.
        assert_eq!(site.pay(&layer, "k", 30 * SECOND).await.unwrap(), PAID, "{delay}, {is_start}");
        assert_eq!((site.retry(&layer).await, site.calls()), (PAID.into(), (1, 1)));
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "is slow: run tests/run.sh"]
async fn a_lease_does_not_lapse_while_writes_take_one_to_two_slow_syncs() {
    let site = Site::new();
    // A second session would hide a lapse of the first.
    let layer = site.build(builder(0).set("ledger.zookeeper.sessions", 1)).await;
    let mut random = Random::new(1);
    for _ in 0..2_000 {
        let delay = Duration::from_millis(1_000 + random.number() % 1_000);
        site.slow_disks(Servers::cause, delay);
        for _ in 0..5 {
            sleep(SECOND / 10).await;
            layer.health().unwrap();
        }
        site.slow_disks(Servers::heal, delay);
    }
}

#[tokio::test(start_paused = true)]
async fn a_reused_key_does_not_shorten_the_lease() {
    // At each point between two heartbeats.
    for delay in (0..6).map(|step| step * SECOND / 4) {
        let site = Site::new();
        let layer = site.layer(0, json!({ "on_session_loss": "abort" })).await;
        let other = site.layer(1, json!({ "on_session_loss": "abort" })).await;
        let client = site.begin(&layer, 30 * SECOND).await;
        assert_eq!(site.pay(&other, "old", Duration::ZERO).await.unwrap(), PAID);
        sleep(5 * SECOND + delay).await;
        // Before it refuses another body, the layer confirms its read with a heartbeat.
        let api = service_fn(|_: Request<RequestBody>| async {
            Ok::<_, Infallible>(Response::new(String::new()))
        });
        let reuse = Request::post("/").header("caller", "alice").header("idempotency-key", "old");
        let refusal = layer.layer(api).oneshot(reuse.body("other".to_owned()).unwrap());
        assert_eq!(refusal.await.unwrap().status(), 422);
        sleep(Duration::from_millis(1400)).await;
        site.outage(Servers::cause);
        let since = Instant::now();
        assert_eq!(client.await.unwrap(), SESSION_LOST);
        assert!(since.elapsed() >= 7 * SECOND, "{:?} after {delay:?}", since.elapsed());
    }
}
