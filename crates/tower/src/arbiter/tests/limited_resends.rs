//! Resends under `receipts` or `retry.within`, whose limits are stored with the key.

use oncegate_core::domain::{Annex, AttemptLimit, Forwarded, ResendMark};

use super::{
    tampered::{broken, keyed, paid, send},
    *,
};
use crate::arbiter::{Granted, KeyedCall, NotSent, Unanswered};

/// A request that may reach the API twice within an hour.
fn marked(world: &World, key: &str) -> KeyedCall {
    let mark = ResendMark {
        since: world.clock.wall(),
        length: Duration::from_hours(1),
        forwarded: Forwarded::Receipt,
        limit: Some(AttemptLimit { max: 2, unsent: 0 }),
    };
    let annex = Annex { resend: Some(mark), ..Annex::default() };
    KeyedCall { annex: Some(Arc::new(annex)), ..keyed(world, key) }
}

#[tokio::test(start_paused = true)]
async fn a_client_is_asked_to_retry_for_as_long_as_its_key_has_attempts() {
    let world = World::new();
    let unreachable = async |_: Granted| Execution::<u32>::NotSent;

    let first = send(&world, marked(&world, "k"), broken).await;
    let unsent = world.arbiter.judge_or_return(&Arc::new(marked(&world, "k")), unreachable).await;
    let last = send(&world, marked(&world, "k"), broken).await;
    let too_many = send(&world, marked(&world, "k"), paid).await;

    let lost = |can_settle| Refusal::Unanswered { reason: Unanswered::Interrupted, can_settle };
    let reason = NotSent::UpstreamUnreachable;
    assert_eq!(refusal_of(&first), lost(true));
    assert_eq!(
        refusal_of(&unsent.verdict),
        Refusal::NotSent { reason, may_have_run: true, can_settle: true }
    );
    assert_eq!(refusal_of(&last), lost(false));
    assert_eq!((refusal_of(&too_many), world.executions()), (Refusal::OutcomeUnknown, 2));
}

#[tokio::test(start_paused = true)]
async fn a_limited_resend_never_outlives_the_alias() {
    let world = World::new();
    for _ in 0..2 {
        let mut odd = marked(&world, "odd");
        odd.set_alias(keyed(&world, "plain"));
        send(&world, odd, broken).await;
        // Two thirds of the retention.
        sleep(Duration::from_mins(40)).await;
    }

    let plain = send(&world, marked(&world, "plain"), paid).await;

    assert_eq!((refusal_of(&plain), world.executions()), (Refusal::OutcomeUnknown, 2));
}
