//! The client of an unknown key is asked to retry only while its gateway may still store the response.

use oncegate_core::{
    BoxError,
    domain::{Cause, KeyId, Record},
};
use oncegate_ledger::{
    Aliases, Begin, Begun, BoxFuture, Candidates, Hold, KeyRules, Ledger, LedgerError, Sealing,
    Side,
};

use super::*;
use crate::arbiter::{Granted, KeyedCall};

const WINDOW: Duration = Duration::from_secs(70);

/// A ledger whose store has a clock of its own.
#[derive(Debug)]
struct WithClock(Arc<Embedded>, Clock);

impl Ledger for WithClock {
    fn begin(&self, begin: Begin) -> BoxFuture<'_, Result<Begun, LedgerError>> {
        self.0.begin(begin)
    }

    fn latest_time(&self) -> Option<Timestamp> {
        Some(self.1.wall())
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

/// Begins the key `k` like another gateway, and sends its request.
async fn sent(world: &World) -> Hold {
    let call = Arc::new(world.call("k", "a"));
    let Ok(Begun::Owner(hold)) = world.arbiter.begin(&call).await.1 else { unreachable!() };
    hold.gate().open().unwrap();
    hold
}

async fn lose(world: &World, cause: Cause) {
    sent(world).await.abandon(cause).await.unwrap();
}

fn retry(world: &World) -> KeyedCall {
    KeyedCall { heals_within: Some(WINDOW), ..world.call("k", "a") }
}

/// Sends a retry, which must be refused without a run.
async fn is_asked_to_retry(world: &World, call: KeyedCall) -> bool {
    let execute = |_: Granted| async { Execution::<u32>::Interrupted };
    let judged = world.arbiter.judge_or_return(&Arc::new(call), execute).await;
    assert_eq!(refusal_of(&judged.verdict), Refusal::OutcomeUnknown);
    judged.may_heal
}

#[tokio::test(start_paused = true)]
async fn a_key_whose_holder_is_gone_asks_for_retries_until_its_call_and_session_have_ended() {
    let world = World::new();
    lose(&world, Cause::HolderGone).await;
    sleep(WINDOW.saturating_sub(Duration::from_secs(1))).await;
    let ask = || is_asked_to_retry(&world, retry(&world));
    assert_eq!(tokio::join!(ask(), ask(), ask()), (true, true, true));
    sleep(Duration::from_secs(1)).await;
    assert_eq!(tokio::join!(ask(), ask(), ask()), (false, false, false));
}

#[tokio::test(start_paused = true)]
async fn a_key_with_another_cause_is_final_at_once() {
    for cause in [Cause::SessionLost, Cause::Stopped] {
        let world = World::new();
        lose(&world, cause).await;
        assert!(!is_asked_to_retry(&world, retry(&world)).await, "{cause:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn the_alias_of_a_key_with_another_cause_is_final_at_once() {
    let mut world = World::new();
    let limits =
        Limits { max_waiters_per_key: 10, replay_cache: 0, stored: StoredLimits::default() };
    let ledger = &world.ledger;
    let aliases =
        Aliases::new(Arc::clone(ledger) as _, Arc::clone(ledger) as _, Sealing::default());
    let sides = (Arc::clone(ledger) as _, Some(Arc::new(aliases) as _));
    world.arbiter = Arbiter::sealing(sides, Sealing::default(), limits, world.clock.clone());
    aliases::lose_other_spelling(&world).await;
    assert!(!is_asked_to_retry(&world, retry(&world)).await);
    assert_eq!(world.executions(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_ledger_without_sessions_and_a_request_without_a_key_are_final_at_once() {
    let world = World::new();
    lose(&world, Cause::HolderGone).await;
    assert!(!is_asked_to_retry(&world, KeyedCall { heals_within: None, ..retry(&world) }).await);
    let keyless = KeyedCall { arrived_at: Some(Instant::now()), ..retry(&world) };
    assert!(!is_asked_to_retry(&world, keyless).await);
}

#[tokio::test(start_paused = true)]
async fn no_retry_is_asked_for_that_could_find_its_key_expired() {
    let (day, enough) = (Duration::from_hours(24), WINDOW + Duration::from_mins(10));
    let too_short = enough.saturating_sub(Duration::from_secs(1));
    let long = Retention { completed: day, unknown: Some(day) };
    for (retention, is_safe) in [
        (Retention { unknown: None, ..long }, true),
        (Retention { unknown: Some(enough), ..long }, true),
        (Retention { unknown: Some(too_short), ..long }, false),
        (Retention { completed: Duration::from_mins(1), ..long }, false),
    ] {
        // A reload can change the retention between the first request and its retry.
        for (first, second) in [(retention, long), (long, retention)] {
            let mut world = World::new();
            world.policy.retention = first;
            lose(&world, Cause::HolderGone).await;
            world.policy.retention = second;
            assert_eq!(is_asked_to_retry(&world, retry(&world)).await, is_safe, "{retention:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_clock_that_is_a_little_behind_that_of_the_holder_still_asks_for_retries() {
    let (clock, control) = Clock::manual(START);
    let world = World::at(clock, 100);
    lose(&world, Cause::HolderGone).await;

    control.step_wall(START.before(Duration::from_mins(4)));

    assert!(is_asked_to_retry(&world, retry(&world)).await);
}

#[tokio::test(start_paused = true)]
async fn a_clock_that_is_far_behind_does_not_prolong_the_advice() {
    let (clock, control) = Clock::manual(START);
    let world = World::at(clock, 100);
    lose(&world, Cause::HolderGone).await;
    control.step_wall(START.before(Duration::from_mins(6)));
    assert!(!is_asked_to_retry(&world, retry(&world)).await);
}

#[tokio::test(start_paused = true)]
async fn a_gateway_whose_clock_is_behind_advises_by_the_time_of_the_ledger() {
    const BEHIND: Duration = Duration::from_mins(30);
    let mut world = World::new();
    world.policy.retention.unknown = None;
    let ledger = WithClock(Arc::clone(&world.ledger), world.clock.clone());
    let limits =
        Limits { max_waiters_per_key: 10, replay_cache: 0, stored: StoredLimits::default() };
    let (behind, _control) = Clock::with_steps(START.before(BEHIND));
    world.arbiter = Arbiter::new(Arc::new(ledger), limits, behind);
    lose(&world, Cause::HolderGone).await;

    assert!(is_asked_to_retry(&world, retry(&world)).await);
    sleep(BEHIND).await;
    assert!(!is_asked_to_retry(&world, retry(&world)).await);
}
