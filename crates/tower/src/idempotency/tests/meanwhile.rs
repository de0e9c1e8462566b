//! Receipts, key rules and locks can change while a request takes its key, or right after that.

use std::{
    fmt,
    future::{pending, ready},
};

use oncegate_core::domain::{AttemptId, Cause, Intent, KeyId, Record};
use oncegate_ledger::{
    Begin, Begun, BoxFuture, Candidates, Counts, Day, Earlier, End, EndError, Ended, Gate, Held,
    Hold, KeyRules, Lease, Ledger, LedgerError, Side, Watch, WatchedRequest,
};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep, timeout};

use super::*;
use crate::{
    call::Guarantee,
    counts::{Row, Tally},
    routing::{Dispute, Disputes, KeyPlace, Matcher, pattern::PathPattern},
};

const START: Timestamp = Timestamp::from_millis(1_700_000_000_000);
const SECOND: Duration = Duration::from_secs(1);

/// A ledger that passes the result of each `begin` through a function of the test.
struct Intercepted<F>(Embedded, F);

/// A lease that ends after it was checked this many times, as in a process that freezes right then.
#[derive(Debug)]
struct Checks(AtomicU32);

/// The lock of a process that was frozen, so nothing reports the end of its lease.
struct Unreported(Hold, Intent);

/// Keeps what a tally has stored last.
#[derive(Debug, Default)]
struct Report(Mutex<Counts>);

fn intercepted(intercept: impl Fn(Begin, Begun) -> Begun + Send + Sync + 'static) -> World {
    let mut world = World::new();
    let clock = Clock::following_tokio(START);
    let settings = embedded::Settings { clock: clock.clone(), ..embedded::Settings::memory() };
    let ledger = Embedded::with_latency(&settings, Duration::from_millis(1));
    let limits =
        Limits { max_waiters_per_key: 1, replay_cache: 0, stored: StoredLimits::default() };
    world.shared.arbiter = Arbiter::new(Arc::new(Intercepted(ledger, intercept)), limits, clock);
    world
}

/// All attempts share one lease, which ends after `checks`.
fn with_lease(checks: u32) -> (World, Arc<Checks>) {
    let lease = Arc::new(Checks(checks.into()));
    let shared = Arc::clone(&lease);
    let world = intercepted(move |begin, begun| {
        let Begun::Owner(hold) = begun else { return begun };
        let intent = Intent {
            attempt_id: AttemptId::random(),
            attempt: hold.attempt(),
            token: hold.token(),
            may_have_run: false,
            fingerprint: begin.fingerprint,
            retention: begin.retention,
            settles_within: begin.settles_within,
            origin: begin.origin,
            request: begin.client_request,
            annex: begin.annex,
            begun_at: START,
            cause: None,
        };
        let gate = hold.gate().clone().with_lease(Arc::clone(&shared) as _);
        Begun::Owner(Hold::new(&intent.clone(), gate, Box::new(Unreported(hold, intent))))
    });
    (world, lease)
}

// === impl Intercepted ===

impl<F: Fn(Begin, Begun) -> Begun + Send + Sync + 'static> Ledger for Intercepted<F> {
    fn begin(&self, begin: Begin) -> BoxFuture<'_, Result<Begun, LedgerError>> {
        Box::pin(async move {
            let reply = self.0.begin(begin.clone()).await?;
            Ok((self.1)(begin, reply))
        })
    }

    fn begin_either(&self, ids: Candidates) -> BoxFuture<'_, Result<(Side, Begun), LedgerError>> {
        Box::pin(async move { Ok((Side::Current, self.begin(ids.current).await?)) })
    }

    fn completed(&self, key: KeyId) -> BoxFuture<'_, Result<Option<Arc<Record>>, LedgerError>> {
        self.0.completed(key)
    }

    fn change_rules(&self, rules: Arc<dyn KeyRules>) -> BoxFuture<'_, Result<(), BoxError>> {
        self.0.change_rules(rules)
    }

    fn health(&self) -> Result<(), LedgerError> {
        self.0.health()
    }

    fn close(&self) -> BoxFuture<'_, ()> {
        self.0.close()
    }
}

impl<F> fmt::Debug for Intercepted<F> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Intercepted")
    }
}

// === impl Checks ===

impl Checks {
    fn set(&self, checks: u32) {
        self.0.store(checks, Ordering::SeqCst);
    }
}

impl Lease for Checks {
    fn is_running(&self) -> bool {
        let left = self.0.load(Ordering::SeqCst);
        self.set(left.saturating_sub(1));
        left > 0
    }
}

// === impl Unreported ===

impl Held for Unreported {
    fn end(self: Box<Self>, end: End) -> BoxFuture<'static, Result<Ended, EndError>> {
        let Self(hold, _) = *self;
        match end {
            End::Commit(response) => Box::pin(hold.commit(response)),
            End::Release => Box::pin(hold.release()),
            End::Abandon(cause) => Box::pin(hold.abandon(cause)),
        }
    }

    fn lost(&self) -> BoxFuture<'static, ()> {
        Box::pin(pending())
    }

    fn reacquire(self: Box<Self>, gate: Gate) -> BoxFuture<'static, Result<Hold, EndError>> {
        let (intent, gate) = (self.1.clone(), gate.with_lease(Arc::new(Checks(u32::MAX.into()))));
        Box::pin(ready(Ok(Hold::new(&intent, gate, self))))
    }
}

// === impl Report ===

impl Report {
    fn successes(&self) -> u64 {
        let rows = Row::all_in(&self.0.lock());
        rows.iter().filter(|row| row.label == Row::SUCCEEDED).map(|row| row.number).sum()
    }
}

impl Watch for Report {
    fn remember(
        &self,
        _request: WatchedRequest,
        _response: Option<String>,
    ) -> BoxFuture<'_, Result<Option<Earlier>, LedgerError>> {
        Box::pin(ready(Ok(None)))
    }

    fn store_counts(
        &self,
        _day: Day,
        _gateway: &str,
        counts: &Counts,
    ) -> BoxFuture<'_, Result<(), LedgerError>> {
        self.0.lock().clone_from(counts);
        Box::pin(ready(Ok(())))
    }
}

#[tokio::test(start_paused = true)]
async fn a_payment_and_its_retry_run_once_whenever_the_lease_ends() {
    for checks in 0..6 {
        let (world, lease) = with_lease(checks);
        world.send(keyed("k", "")).await;
        lease.set(u32::MAX);

        world.send(keyed("k", "")).await;

        assert_eq!(world.calls(), 1, "after {checks} checks");
    }
}

#[tokio::test(start_paused = true)]
async fn a_retry_is_not_sent_if_receipts_are_suspended_while_it_takes_its_key() {
    let receipts = Guarantee::new("charges", "receipts");
    let shared = receipts.clone();
    let mut world = intercepted(move |_, begun| {
        if matches!(&begun, Begun::Owner(hold) if hold.attempt() > 1) {
            shared.suspend("another payment has no echo");
        }
        begun
    });
    world.use_receipts(receipts);
    world.send_to(keyed("k", ""), |_| Err("broken".into())).await;

    let retry = world.send(keyed("k", "")).await;

    assert_eq!(world.calls(), 1);
    let (_, error) = problem(retry).await;
    assert_eq!(error["outcome"], "unknown");
    assert_eq!(error["retry_same_key"], false);
    assert_ne!(error["code"], "session-lost", "the ledger is not to blame");
}

/// Until then, another gateway would forward its retry without looking for the key.
#[tokio::test(start_paused = true)]
async fn a_payment_whose_rule_is_stored_while_it_takes_its_key_runs_only_after_the_delay() {
    let (route, end) = (Disputes::new(1).of_route(0), Instant::now() + 10 * SECOND);
    let shared = Arc::clone(&route);
    let world = intercepted(move |_, begun| {
        let rule = Dispute {
            requests: Matcher {
                host: None,
                paths: [PathPattern::prefix("/")].into(),
                methods: None,
            },
            except: Vec::new(),
            header: "idempotency-key".into(),
            place: KeyPlace::Header,
        };
        shared.add_delays([(rule, Some(end))]);
        begun
    });
    let mut request = keyed("k", "");
    route.delay(&mut request);

    let first = world.send(request.clone()).await;
    assert_eq!(world.calls(), 0);
    assert_eq!(problem(first).await.1["outcome"], "not_sent");

    let retry = world.send(request).await;
    assert_eq!((retry.status(), world.calls()), (StatusCode::CREATED, 1));
    assert!(Instant::now() >= end);
}

#[tokio::test(start_paused = true)]
async fn a_client_is_asked_to_retry_while_a_gateway_that_is_cut_off_may_store_its_response() {
    let mut world = intercepted(|_, begun| {
        let Begun::Unknown(intent) = begun else { return begun };
        Begun::Unknown(Intent { cause: Some(Cause::HolderGone), ..intent })
    });
    world.settings.heals_within = Some(10 * SECOND);
    world.send_to(keyed("k", ""), |_| Err("broken".into())).await;

    let (_, early) = problem(world.send(keyed("k", "")).await).await;
    sleep(10 * SECOND).await;
    let (_, late) = problem(world.send(keyed("k", "")).await).await;

    assert_eq!([&early["code"], &late["code"]], ["outcome-unknown"; 2]);
    assert_eq!([&early["retry_same_key"], &late["retry_same_key"]], [true, false]);
    assert_eq!(world.calls(), 1);
}

/// The gateway counts each response that it gives. A success on top of the 503 would hide an outage from the alerts.
#[tokio::test(start_paused = true)]
async fn a_call_that_outlasts_its_client_counts_as_a_success_only_if_that_client_got_no_error() {
    for (is_lock_lost, successes) in [(false, 1), (true, 0)] {
        let (mut world, lease) = with_lease(u32::MAX);
        let report = Arc::new(Report::default());
        let clock = Clock::following_tokio(START);
        let tally = Tally::start(Arc::clone(&report) as _, &world.shared.gateway, clock);
        world.shared.tally = Some(tally.clone());
        Arc::make_mut(&mut world.settings.policy).settles_within = Some(30 * SECOND);
        let api = service_fn(move |_: Request<Full<Bytes>>| {
            let lease = Arc::clone(&lease);
            async move {
                if is_lock_lost {
                    lease.set(0);
                }
                // The layer notices the end of the lease when this wakes it.
                sleep(SECOND).await;
                sleep(10 * SECOND).await;
                Ok::<_, Infallible>(created())
            }
        });
        let layer = ProtectLayer::new(world.shared.clone(), world.settings.clone());

        let response = timeout(5 * SECOND, layer.layer(api).oneshot(keyed("k", ""))).await;
        timeout(30 * SECOND, world.shared.arbiter.idle()).await.unwrap();
        tally.flush().await;

        assert_eq!(response.is_ok(), is_lock_lost);
        assert_eq!(report.successes(), successes, "lock lost: {is_lock_lost}");
        assert_eq!(world.send(keyed("k", "")).await.extensions().get(), Some(&Outcome::Replayed));
    }
}
