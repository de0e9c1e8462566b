//! The limits of a route that resends, and what its clients are told about their next retry.

use oncegate_core::domain::{Annex, AttemptLimit, Forwarded, ResendMark};

use super::{inquiry::Always, session::Standing, tampered::keyed, *};
use crate::arbiter::{Granted, Inquired, Inquiry, KeyedCall, NotSent, Unanswered};

const WITHIN: Duration = Duration::from_mins(1);
const ATTEMPTS: u32 = 2;

/// A request that arrives now.
fn limited(world: &World) -> KeyedCall {
    limited_with_key(world, "k")
}

fn limited_with_key(world: &World, key: &str) -> KeyedCall {
    let mark = ResendMark {
        since: world.clock.wall(),
        length: WITHIN,
        forwarded: Forwarded::Receipt,
        limit: Some(AttemptLimit { max: ATTEMPTS, unsent: 0 }),
    };
    let annex = Annex { resend: Some(mark), ..Annex::default() };
    KeyedCall { annex: Some(Arc::new(annex)), ..keyed(world, key) }
}

/// Sends a request whose response is lost. Like the proxy, it connects and writes in a task of its own.
async fn lose_after(world: &World, call: KeyedCall, connecting: Duration) -> Refusal {
    let executions = Arc::clone(&world.executions);
    let connection = move |Granted { attempt, deadline, .. }: Granted| async move {
        let deadline = deadline.filter(|_| attempt.number > 1);
        let gate = deadline.map_or_else(|| attempt.gate.clone(), |it| it.guard(&attempt.gate));
        sleep(connecting).await;
        if gate.open().is_err() {
            return Execution::<u32>::Lapsed;
        }
        executions.fetch_add(1, Ordering::SeqCst);
        Execution::Interrupted
    };
    let execute = |granted| async move { tokio::spawn(connection(granted)).await.unwrap() };
    refusal_of(&world.arbiter.judge_or_return(&Arc::new(call), execute).await.verdict)
}

async fn lose(world: &World, call: KeyedCall) -> Refusal {
    lose_after(world, call, Duration::ZERO).await
}

async fn fail_to_connect(world: &World, call: KeyedCall) -> Refusal {
    let execute = |_: Granted| async { Execution::<u32>::NotSent };
    refusal_of(&world.arbiter.judge_or_return(&Arc::new(call), execute).await.verdict)
}

fn interrupted(can_settle: bool) -> Refusal {
    Refusal::Unanswered { reason: Unanswered::Interrupted, can_settle }
}

fn unreachable_after_a_run(can_settle: bool) -> Refusal {
    Refusal::NotSent { reason: NotSent::UpstreamUnreachable, may_have_run: true, can_settle }
}

#[tokio::test(start_paused = true)]
async fn a_first_attempt_is_sent_even_if_it_has_waited_beyond_the_time_for_resends() {
    let world = World::new();
    let first = limited(&world);
    sleep(2 * WITHIN).await;

    lose(&world, first).await;

    assert_eq!(world.executions(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_retry_that_has_waited_beyond_its_time_is_asked_to_return_only_if_the_api_can_be_asked() {
    let probe = Arc::new(Always(Inquired::Open)) as Arc<dyn Inquiry>;
    for (inquiry, expected) in
        [(None, Refusal::OutcomeUnknown), (Some(probe), Refusal::AskingUpstream)]
    {
        let world = World::new();
        lose(&world, limited(&world)).await;
        let retry = KeyedCall { inquiry, ..limited(&world) };
        sleep(WITHIN).await;

        let refusal = lose(&world, retry).await;

        assert_eq!((refusal, world.executions()), (expected, 1));
        assert_eq!(refusal_of(&world.request("a").await), Refusal::OutcomeUnknown);
    }
}

#[tokio::test(start_paused = true)]
async fn a_clock_that_is_behind_gives_a_resend_no_more_time_than_the_route_allows() {
    let reason = NotSent::SessionLost;
    let too_late = Refusal::NotSent { reason, may_have_run: true, can_settle: true };
    for (connecting, expected, runs) in [(WITHIN / 2, interrupted(false), 2), (WITHIN, too_late, 1)]
    {
        let (clock, control) = Clock::with_steps(START);
        let world = World::at(clock, 1);
        lose(&world, limited(&world)).await;
        control.step_wall(START.before(2 * WITHIN));

        let refusal = lose_after(&world, limited(&world), connecting).await;

        assert_eq!(
            (refusal, world.executions()),
            (expected, runs),
            "connects after {connecting:?}"
        );
    }
}

/// Another gateway may have begun the next attempt by then.
#[tokio::test(start_paused = true)]
async fn a_resend_that_is_in_time_is_not_sent_after_its_lease_has_lapsed() {
    let world = World::new().with_session(&[(10, Standing::Lapsed)]);
    lose(&world, limited(&world)).await;

    lose_after(&world, limited(&world), WITHIN / 2).await;
    sleep(WITHIN).await;

    assert_eq!(world.executions(), 1);
}

#[tokio::test(start_paused = true)]
async fn only_attempts_that_reach_the_api_use_up_the_limit() {
    let world = World::new();
    assert_eq!(lose(&world, limited(&world)).await, interrupted(true));

    for _ in 0..=ATTEMPTS {
        assert_eq!(fail_to_connect(&world, limited(&world)).await, unreachable_after_a_run(true));
    }

    assert_eq!(lose(&world, limited(&world)).await, interrupted(false));
    assert_eq!(lose(&world, limited(&world)).await, Refusal::OutcomeUnknown);
    assert_eq!(world.executions(), ATTEMPTS);
}

#[tokio::test(start_paused = true)]
async fn an_attempt_that_sent_nothing_says_whether_an_earlier_one_can_still_be_settled() {
    let mut world = World::new();
    world.policy.takeover = Takeover::UpTo(3);
    let call = || world.call("k", "a");

    let of_new_key = fail_to_connect(&world, call()).await;
    lose(&world, call()).await;
    let second = fail_to_connect(&world, call()).await;
    let last = fail_to_connect(&world, call()).await;

    assert_eq!(of_new_key, NotSent::UpstreamUnreachable.into());
    assert_eq!(second, unreachable_after_a_run(true));
    assert_eq!(last, unreachable_after_a_run(false));
}

#[tokio::test(start_paused = true)]
async fn a_last_attempt_that_loses_its_lease_while_it_ends_asks_for_no_retry() {
    let world = World::new().with_session(&[(15, Standing::Lapsed)]);
    lose(&world, limited(&world)).await;
    let execute = |granted: Granted| async move {
        granted.attempt.gate.open().unwrap();
        sleep(Duration::from_secs(12)).await;
        answered(2, 504)
    };

    let judged = world.arbiter.judge_or_return(&Arc::new(limited(&world)), execute).await;

    assert_eq!(refusal_of(&judged.verdict), Unanswered::SessionLost.into());
}

#[tokio::test(start_paused = true)]
async fn a_limited_resend_never_outlives_the_alias() {
    let mut world = World::new();
    world.policy.retention.unknown = Some(WITHIN);
    for _ in 0..ATTEMPTS {
        let mut odd = limited_with_key(&world, "odd");
        odd.set_alias(keyed(&world, "plain"));
        lose(&world, odd).await;
        sleep(WITHIN * 2 / 3).await;
    }

    let plain = lose(&world, limited_with_key(&world, "plain")).await;

    assert_eq!((plain, world.executions()), (Refusal::OutcomeUnknown, ATTEMPTS));
}
