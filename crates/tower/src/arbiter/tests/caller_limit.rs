//! What counts against a caller's limit, while the ledger is nearly full.

use oncegate_core::{
    BoxError,
    domain::{KeyId, Record},
};
use oncegate_ledger::{
    self as ledger, Begin, Begun, BoxFuture, Candidates, Ledger, LedgerError, Side,
    caller_limit::REFUSAL,
};

use super::*;
use crate::arbiter::{Granted, KeyedCall};

/// Has room for the responses of many keys, but for only four keys with their own cost.
const LIMIT: u64 = 4000;

/// Wraps a ledger in memory, which has no capacity of its own.
#[derive(Debug)]
struct NearlyFull(Arc<Embedded>);

impl Ledger for NearlyFull {
    fn begin(&self, begin: Begin) -> BoxFuture<'_, Result<Begun, LedgerError>> {
        Box::pin(async move {
            if begin.is_caller_over_limit && !self.0.may_have(begin.key).await? {
                return Err(REFUSAL);
            }
            self.0.begin(begin).await
        })
    }

    fn begin_either(&self, ids: Candidates) -> BoxFuture<'_, Result<(Side, Begun), LedgerError>> {
        Box::pin(async move { Ok((Side::Current, self.begin(ids.current).await?)) })
    }

    fn completed(&self, key: KeyId) -> BoxFuture<'_, Result<Option<Arc<Record>>, LedgerError>> {
        self.0.completed(key)
    }

    fn change_rules(
        &self,
        rules: Arc<dyn ledger::KeyRules>,
    ) -> BoxFuture<'_, Result<(), BoxError>> {
        self.0.change_rules(rules)
    }

    fn health(&self) -> Result<(), LedgerError> {
        self.0.health()
    }

    fn close(&self) -> BoxFuture<'_, ()> {
        self.0.close()
    }
}

fn nearly_full() -> World {
    let mut world = World::new();
    let stored = StoredLimits { total: None, per_scope: Some(LIMIT) };
    let limits = Limits { max_waiters_per_key: 1, replay_cache: 0, stored };
    let ledger = NearlyFull(Arc::clone(&world.ledger));
    world.arbiter = Arbiter::new(Arc::new(ledger), limits, world.clock.clone());
    world.arbiter.set_caller_limit(Some(LIMIT));
    world
}

fn call(world: &World, key: &str) -> KeyedCall {
    world.call(key, "a")
}

fn declined(number: u32) -> Execution<u32> {
    answered(number, 400)
}

async fn send(world: &World, call: KeyedCall, ends: fn(u32) -> Execution<u32>) -> Verdict<u32> {
    let executions = Arc::clone(&world.executions);
    let execute = move |granted: Granted| async move {
        granted.attempt.gate.pass();
        ends(executions.fetch_add(1, Ordering::SeqCst) + 1)
    };
    world.arbiter.judge_or_return(&Arc::new(call), execute).await.verdict
}

/// Sends the keys `loop-0` to `loop-9`.
async fn run_loop(world: &World, ends: fn(u32) -> Execution<u32>) {
    for number in 0..10 {
        drop(send(world, call(world, &format!("loop-{number}")), ends).await);
    }
}

#[tokio::test(start_paused = true)]
async fn a_loop_is_stopped_by_the_cost_of_its_keys_and_loses_no_response() {
    let world = nearly_full();
    run_loop(&world, declined).await;
    assert_eq!(world.executions(), 4);
    let refused = send(&world, call(&world, "loop-4"), declined).await;
    assert_eq!(refusal_of(&refused), Refusal::LedgerOverloaded);
    assert_eq!(answer_of(&send(&world, call(&world, "loop-3"), declined).await), 4);

    let name = HeaderName::from_static("x-api-key");
    let headers = HeaderMap::from_iter([(name.clone(), HeaderValue::from_static("bob"))]);
    let bob = CallerRule::of_headers([name]).scope_of(&headers).unwrap();
    let permit = Arc::new(world.in_flight.take(Some(bob), 1).unwrap());
    let of_bob = KeyedCall { permit, ..call(&world, "of-bob") };
    assert_eq!(answer_of(&send(&world, of_bob, declined).await), 5);

    // The caller's keys expire.
    sleep(Duration::from_mins(70)).await;
    assert_eq!(answer_of(&send(&world, call(&world, "loop-4"), declined).await), 6);
}

#[tokio::test(start_paused = true)]
async fn a_key_counts_after_a_502_but_not_if_the_api_was_unreachable() {
    let world = nearly_full();
    run_loop(&world, |_| Execution::NotSent).await;
    assert_eq!(world.executions(), 10);
    run_loop(&world, |number| answered(number, 502)).await;
    assert_eq!(world.executions(), 14);
}

#[tokio::test(start_paused = true)]
async fn large_responses_use_up_the_limit_sooner() {
    let world = nearly_full();
    let large = |live| {
        let body = StoredBody::Kept(vec![b'x'; 1500].into());
        let headers = HeaderMap::new();
        let stored = StoredResponse::new(StatusCode::CREATED, headers, body);
        Execution::Answered { stored, disposition: Disposition::Store, live }
    };

    run_loop(&world, large).await;

    assert_eq!(world.executions(), 2);
}

#[tokio::test(start_paused = true)]
async fn unknown_keys_count_but_freed_ones_do_not() {
    let world = nearly_full();
    run_loop(&world, |number| answered(number, 429)).await;
    assert_eq!(world.executions(), 10);
    run_loop(&world, |_| Execution::Interrupted).await;
    assert_eq!(world.executions(), 14);
}

#[tokio::test(start_paused = true)]
async fn an_unknown_key_that_never_expires_counts_for_a_week_or_as_long_as_a_response() {
    let day = Duration::from_hours(24);
    for (completed, counted) in [(1, 7), (30, 30)] {
        let mut world = nearly_full();
        world.policy.retention = Retention { completed: completed * day, unknown: None };
        run_loop(&world, |_| Execution::Interrupted).await;

        for (days, executions) in [(counted - 1, 4), (4, 5)] {
            sleep(days * day).await;
            drop(send(&world, call(&world, "new"), declined).await);
            assert_eq!(world.executions(), executions, "{completed}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn an_unknown_key_counts_once_however_often_it_is_resent() {
    let mut world = nearly_full();
    world.policy.takeover = Takeover::UpTo(10);
    for _ in 0..10 {
        drop(send(&world, call(&world, "resent"), |_| Execution::Interrupted).await);
    }

    let new_key = send(&world, call(&world, "new"), declined).await;

    assert_eq!(answer_of(&new_key), 11);
}

#[tokio::test(start_paused = true)]
async fn a_new_alias_keeps_no_retry_out_and_stays_free_if_its_key_is_refused() {
    let world = nearly_full();
    run_loop(&world, declined).await;
    let with_alias = |key: &str| {
        let mut spelled = call(&world, key);
        spelled.set_alias(call(&world, "plain"));
        spelled
    };

    assert_eq!(answer_of(&send(&world, with_alias("loop-0"), declined).await), 1);
    let refused = send(&world, with_alias("new"), declined).await;

    assert_eq!((refusal_of(&refused), world.executions()), (Refusal::LedgerOverloaded, 4));
    assert!(!world.ledger.may_have(call(&world, "plain").key).await.unwrap());
}

#[tokio::test(start_paused = true)]
async fn an_alias_costs_as_much_as_its_key() {
    let world = nearly_full();

    for number in 0..10 {
        let mut odd = call(&world, &format!("odd-{number}"));
        odd.set_alias(call(&world, &format!("plain-{number}")));
        drop(send(&world, odd, declined).await);
    }

    assert_eq!(world.executions(), 2);
}
