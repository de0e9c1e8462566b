//! What each outcome means for the key and for the requests that joined.

use std::assert_matches;

use oncegate_core::domain::{Cause, Intent, Record};
use oncegate_ledger::{BoxFuture, End, EndError, Ended, Gate, Held, Hold, Operator};

use super::*;
use crate::arbiter::{NotSent, Unanswered};

async fn joined_by_one(
    world: &World,
    ends: fn(u32) -> Execution<u32>,
) -> (Verdict<u32>, Verdict<u32>) {
    tokio::join!(world.request_ending("a", ends), world.request_ending("a", ends))
}

/// Elsewhere, a passing 503 was stored and replayed for a day (LabsCrypt/remitlend#1329).
#[tokio::test(start_paused = true)]
async fn a_released_answer_is_shared_with_joined_requests_and_the_next_one_runs() {
    let world = World::new();
    let (first, second) = joined_by_one(&world, |number| answered(number, 429)).await;
    assert_matches!(first, Verdict::NotStored { disposition: Disposition::Release, live: 1, .. });
    assert_matches!(&second, Verdict::Shared { .. });
    assert_eq!(answer_of(&second), 1);
    assert_eq!(answer_of(&world.request("a").await), 2);
}

#[tokio::test(start_paused = true)]
async fn an_ambiguous_answer_is_shared_with_joined_requests_and_the_key_is_unknown() {
    let world = World::new();
    let (first, second) = joined_by_one(&world, |number| answered(number, 504)).await;
    assert_matches!(first, Verdict::NotStored { disposition: Disposition::Unknown, .. });
    assert_eq!(answer_of(&second), 1);
    assert_eq!(refusal_of(&world.request("a").await), Refusal::OutcomeUnknown);
    assert_eq!(world.executions(), 1);
}

/// The other copy of the request may be charging.
#[tokio::test(start_paused = true)]
async fn a_key_in_use_is_unknown_until_an_attempt_gets_the_real_answer() {
    fn in_use(number: u32) -> Execution<u32> {
        let Execution::Answered { stored, live, .. } = answered(number, 409) else { panic!() };
        Execution::InUse { response: stored, live }
    }
    let mut world = World::new();
    let (first, second) = joined_by_one(&world, in_use).await;
    assert_matches!(first, Verdict::NotStored { disposition: Disposition::Unknown, .. });
    assert_eq!((answer_of(&first), answer_of(&second)), (1, 1));
    assert_eq!(refusal_of(&world.request("a").await), Refusal::OutcomeUnknown);
    let entry = world.ledger.show(world.call("k", "a").key).await.unwrap().unwrap();
    assert_eq!(entry.cause, Some(Cause::InUse));

    world.policy.takeover = Takeover::UpTo(3);
    assert_eq!(answer_of(&world.request_ending("a", in_use).await), 2);
    assert_eq!(answer_of(&world.request("a").await), 3);
    assert_eq!(answer_of(&world.request("a").await), 3);
    assert_eq!(world.executions(), 3);
}

#[tokio::test(start_paused = true)]
async fn an_execution_that_sent_nothing_frees_the_key() {
    let world = World::new();
    let not_sent = |_: Attempt| async { Execution::<u32>::NotSent };
    let verdict = world.arbiter.judge(world.call("k", "a"), not_sent).await;
    assert_eq!(refusal_of(&verdict), NotSent::UpstreamUnreachable.into());
    assert_eq!(answer_of(&world.request("a").await), 1);
}

/// Elsewhere, a record expired after a timeout and a second withdrawal ran
/// (aws-powertools/powertools-lambda-python#8049).
#[tokio::test(start_paused = true)]
async fn an_execution_that_timed_out_or_broke_is_never_repeated() {
    type Ending = (fn(u32) -> Execution<u32>, Refusal);
    let endings: [Ending; 2] = [
        (|_| Execution::TimedOut, Unanswered::TimedOut.into()),
        (|_| Execution::Interrupted, Unanswered::Interrupted.into()),
    ];
    for (ends, refusal) in endings {
        let world = World::new();
        let (first, second) = joined_by_one(&world, ends).await;
        assert_eq!((refusal_of(&first), refusal_of(&second)), (refusal, refusal));
        for _ in 0..3 {
            assert_eq!(refusal_of(&world.request("a").await), Refusal::OutcomeUnknown);
        }
        assert_eq!(world.executions(), 1);
    }
}

#[tokio::test(start_paused = true)]
async fn with_retry_another_attempt_runs_under_a_higher_token_up_to_the_bound() {
    let mut world = World::new();
    world.policy.takeover = Takeover::UpTo(2);
    let mut tokens = Vec::new();
    for number in 1..=2 {
        let (sender, seen) = tokio::sync::oneshot::channel();
        let execute = move |attempt: Attempt| async move {
            attempt.gate.open().unwrap();
            sender.send((attempt.number, attempt.token)).unwrap();
            Execution::<u32>::TimedOut
        };
        let verdict = world.arbiter.judge(world.call("k", "a"), execute).await;
        // The last attempt leaves nothing to wait for.
        let (reason, can_settle) = (Unanswered::TimedOut, number == 1);
        assert_eq!(refusal_of(&verdict), Refusal::Unanswered { reason, can_settle });
        let (attempt, token) = seen.await.unwrap();
        assert_eq!(attempt, number);
        tokens.push(token);
    }
    assert!(tokens[0] < tokens[1]);
    assert_eq!(refusal_of(&world.request("a").await), Refusal::OutcomeUnknown);
}

/// The first attempt may have run.
#[tokio::test(start_paused = true)]
async fn a_takeover_that_sent_nothing_leaves_the_key_unknown() {
    let mut world = World::new();
    world.request_ending("a", |_| Execution::TimedOut).await;
    world.policy.takeover = Takeover::UpTo(3);
    let not_sent = |_: Attempt| async { Execution::<u32>::NotSent };
    let verdict = world.arbiter.judge(world.call("k", "a"), not_sent).await;
    let reason = NotSent::UpstreamUnreachable;
    let refused = Refusal::NotSent { reason, may_have_run: true, can_settle: true };
    assert_eq!(refusal_of(&verdict), refused);
    world.policy.takeover = Takeover::Never;
    assert_eq!(refusal_of(&world.request("a").await), Refusal::OutcomeUnknown);
    assert_eq!(world.executions(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_request_runs_once_even_if_the_ledger_has_no_room_for_its_answer() {
    let world = World::new();
    let stored = StoredLimits { total: Some(0), per_scope: None };
    world.arbiter.resize(Limits { max_waiters_per_key: 10, replay_cache: 0, stored });
    let first = world.request("a").await;
    let Verdict::Executed { live: 1, record } = first else { panic!("{first:?}") };
    assert!(record.response.is_tombstone());
    let retry = world.request("a").await;
    let Verdict::Replay { record, .. } = retry else { panic!("{retry:?}") };
    assert!(record.response.is_tombstone());
    assert_eq!(world.executions(), 1);
}

/// Elsewhere, an answer that was too large to store made the retry run again (gofiber/fiber#4287).
#[tokio::test(start_paused = true)]
async fn a_tombstone_answers_every_retry_and_nothing_runs_again() {
    let world = World::new();
    let first = world
        .request_ending("a", |live| {
            let headers = HeaderMap::new();
            let body = StoredBody::Dropped;
            let stored = StoredResponse::new(StatusCode::OK, headers, body);
            Execution::Answered { stored, disposition: Disposition::Store, live }
        })
        .await;
    assert_eq!(answer_of(&first), 1);
    let Verdict::Replay { record, .. } = world.request("a").await else { panic!("not replayed") };
    assert!(record.response.is_tombstone());
    assert_eq!(world.executions(), 1);
}

#[tokio::test(start_paused = true)]
async fn an_execution_that_panics_leaves_the_key_unknown() {
    let world = World::new();
    let verdict = world.request_ending("a", |_| panic!("on purpose")).await;
    assert_eq!(refusal_of(&verdict), Unanswered::Interrupted.into());
    assert_eq!(refusal_of(&world.request("a").await), Refusal::OutcomeUnknown);
    assert_eq!(world.executions(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_drain_waits_for_executions_and_an_abort_leaves_them_unknown() {
    let world = World::new();
    let (verdict, ()) = tokio::join!(world.request("a"), async {
        sleep(STEP + WORK / 2).await;
        world.arbiter.idle().await;
        assert_eq!(world.arbiter.in_flight(), 0);
    });
    assert_eq!(answer_of(&verdict), 1);

    let world = World::new();
    let (verdict, ()) = tokio::join!(world.request("a"), async {
        sleep(STEP + WORK / 2).await;
        assert_eq!(world.arbiter.abort(), 1);
        world.arbiter.idle().await;
    });
    assert_eq!(refusal_of(&verdict), Unanswered::Stopped.into());
    let other = World { arbiter: fresh_process(&world), ..world.clone() };
    assert_eq!(refusal_of(&other.request("a").await), Refusal::OutcomeUnknown);
}

/// A key that an operator resolves while its call runs.
struct ResolvedKey(Arc<Record>);

impl Held for ResolvedKey {
    fn end(self: Box<Self>, _: End) -> BoxFuture<'static, Result<Ended, EndError>> {
        Box::pin(std::future::ready(Ok(Ended::Decided(self.0))))
    }

    fn lost(&self) -> BoxFuture<'static, ()> {
        Box::pin(std::future::pending())
    }
}

fn resolved(intent: &Intent) -> Hold {
    let Execution::Answered { stored, .. } = answered(7, 200) else { panic!() };
    let resolved = ResolvedKey(Arc::new(intent.clone().complete(stored, START)));
    Hold::new(intent, Gate::new(None), Box::new(resolved))
}

/// Retries get the operator's answer, so the first client must not get another one.
#[tokio::test(start_paused = true)]
async fn an_operators_answer_replaces_whatever_the_upstream_answers() {
    let world = World::new().with_holds(resolved);
    for status in [201, 429, 504] {
        let verdict = world.request_ending("a", move |number| answered(number, status)).await;
        assert!(matches!(verdict, Verdict::Replay { joined: false, .. }), "{status}: {verdict:?}");
        assert_eq!(answer_of(&verdict), 7);
    }
}
