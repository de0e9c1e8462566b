//! Tests the report's verdict with the tallies of several gateways, in paused time.

use std::sync::{Arc, Mutex};

use http::StatusCode;
use oncegate_core::{
    domain::{CallerRule, Clock, Code},
    telemetry::Outcome,
};
use oncegate_ledger::{BoxFuture, Counts, Day, Earlier, LedgerError, Watch, WatchedRequest};
use oncegate_tower::{
    counts::Tally,
    idempotency::{self, Protection},
};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::*;

const MINUTE: Duration = Duration::from_mins(1);

/// Ten minutes before a midnight.
const START: Timestamp = Timestamp::from_millis(20_000 * 86_400_000 - 600_000);

/// Keeps the counts as a ledger does.
#[derive(Debug, Default)]
struct Stored(Mutex<BTreeMap<(Day, String), Vec<u8>>>);

impl Watch for Stored {
    fn remember(
        &self,
        _: WatchedRequest,
        _response: Option<String>,
    ) -> BoxFuture<'_, Result<Option<Earlier>, LedgerError>> {
        Box::pin(async { Ok(None) })
    }

    fn store_counts(
        &self,
        day: Day,
        gateway: &str,
        counts: &Counts,
    ) -> BoxFuture<'_, Result<(), LedgerError>> {
        self.0.lock().unwrap().insert((day, gateway.to_owned()), counts.to_json());
        Box::pin(async { Ok(()) })
    }
}

struct World {
    clock: Clock,
    stored: Arc<Stored>,
    gateways: [(Tally, idempotency::Attempts); 2],
}

impl World {
    fn new() -> Self {
        let (clock, stored) = (Clock::following_tokio(START), Arc::new(Stored::default()));
        let gateways = ["a", "b"].map(|id| {
            let tally = Tally::start(stored.clone(), &id.into(), clock.clone());
            let settings =
                Protection::for_tests("pay", CallerRule::of_headers([http::header::AUTHORIZATION]));
            let attempts = idempotency::Attempts::new(&tally, &settings);
            (tally, attempts)
        });
        Self { clock, stored, gateways }
    }

    /// Each request takes a second.
    async fn end(&self, gateway: usize, times: usize, outcome: Outcome) {
        for _ in 0..times {
            sleep(Duration::from_secs(1)).await;
            self.gateways[gateway].1.count(outcome, StatusCode::OK, Instant::now());
        }
    }

    async fn fail(&self, gateway: usize, times: usize) {
        self.end(gateway, times, Outcome::Refused(Code::KeyMissing)).await;
    }

    async fn report(&self) -> Value {
        for (tally, _) in &self.gateways {
            tally.flush().await;
        }
        let (mut attempts, mut report) = (Attempts::default(), Report::default());
        for json in self.stored.0.lock().unwrap().values() {
            attempts.add(&Row::all_in(&Counts::read(json)));
        }
        attempts.add_to(&mut report, START, self.clock.wall());
        json!({ "attempts": report.attempts, "attempts_complete": report.attempts_complete })
    }

    /// The failures since the last success, and whether nothing succeeds.
    async fn verdict(&self) -> (u64, bool) {
        let route = &self.report().await["attempts"]["pay"];
        (route["failed_since_success"].as_u64().unwrap(), route["nothing_succeeds"] == true)
    }
}

#[tokio::test(start_paused = true)]
async fn the_verdict_needs_three_minutes_15_failures_and_a_recent_one() {
    let world = World::new();
    world.end(0, 1, Outcome::Executed).await;
    world.fail(0, 7).await;
    world.fail(1, 8).await;
    assert_eq!(world.verdict().await, (15, false));
    sleep(3 * MINUTE).await;
    assert_eq!(world.verdict().await, (15, true));
    let route = world.report().await["attempts"]["pay"].take();
    assert_eq!(route["failing_since"], START.after(Duration::from_secs(1)).to_rfc3339());
    assert_eq!(route["last_cause"], "key-missing");

    world.end(1, 1, Outcome::Replayed).await;
    world.end(1, 1, Outcome::Refused(Code::InProgress)).await;
    assert_eq!(world.verdict().await, (15, true));
    sleep(12 * MINUTE).await;
    assert_eq!(world.verdict().await, (15, false));

    world.end(1, 1, Outcome::Executed).await;
    world.fail(1, 14).await;
    sleep(3 * MINUTE).await;
    assert_eq!(world.verdict().await, (14, false));
}

#[tokio::test(start_paused = true)]
async fn failures_before_the_success_of_another_gateway_do_not_count() {
    let world = World::new();
    world.fail(0, 100).await;
    world.end(1, 1, Outcome::Executed).await;
    world.fail(0, 1).await;
    sleep(3 * MINUTE).await;
    assert_eq!(world.verdict().await, (1, false));
    world.fail(0, 14).await;
    assert_eq!(world.verdict().await, (15, true));
}

#[tokio::test(start_paused = true)]
async fn a_streak_counts_once_across_midnight_in_a_few_rows() {
    let world = World::new();
    world.fail(0, 1200).await;
    assert_eq!(world.verdict().await, (1200, true));
    let route = world.report().await["attempts"]["pay"].take();
    assert_eq!(route["refused"], json!({ "key-missing": 1200 }));
    let stored = world.stored.0.lock().unwrap();
    assert_eq!(stored.len(), 2);
    assert!(stored.values().all(|json| Counts::read(json).rows.len() < 20));
}

#[tokio::test(start_paused = true)]
async fn the_counts_of_an_old_gateway_are_noticed() {
    let world = World::new();
    world.gateways[0].0.count("pay", |counts| counts.requests += 1);
    assert_eq!(world.report().await, json!({ "attempts": {}, "attempts_complete": true }));
    let old = br#"{"pay (duplicates stopped)":{"rows":{"responses stored":3}}}"#;
    world.stored.0.lock().unwrap().insert((Day::of(START), "old".into()), old.into());
    assert_eq!(world.report().await, json!({ "attempts": {}, "attempts_complete": false }));
}
