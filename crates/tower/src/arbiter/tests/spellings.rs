//! Two spellings of one request run once together, and the alias ends as its key does.

use std::assert_matches;

use oncegate_core::domain::Annex;
use oncegate_ledger::{Ledger, Operator};

use super::{
    tampered::{Quirks, broken, gateway, keyed, operator, paid, send},
    *,
};
use crate::arbiter::{Granted, KeyedCall, NotSent};

fn plain(world: &World) -> KeyedCall {
    keyed(world, "plain")
}

/// The same request in another spelling.
fn odd(world: &World) -> KeyedCall {
    let mut call = keyed(world, "odd");
    call.set_alias(plain(world));
    call
}

/// Whether the ledger has the key, and whether it has the alias. This look doesn't let the alias follow its key.
async fn stored(world: &World) -> [bool; 2] {
    let has = async |call: KeyedCall| world.ledger.may_have(call.key).await.unwrap();
    [has(odd(world)).await, has(plain(world)).await]
}

/// A gateway, and a layer without an operator. No later look repairs an alias of that layer.
fn with_and_without_operator() -> [World; 2] {
    [gateway(&World::new(), Quirks::default()), World::new()]
}

#[tokio::test(start_paused = true)]
async fn the_plain_spelling_runs_after_the_api_has_turned_the_odd_one_away() {
    for world in with_and_without_operator() {
        send(&world, odd(&world), |number| answered(number, 429)).await;

        let retry = send(&world, plain(&world), paid).await;

        assert_eq!(answer_of(&retry), 2);
    }
}

#[tokio::test(start_paused = true)]
async fn the_plain_spelling_does_not_run_after_the_call_of_the_odd_one_has_panicked() {
    for world in with_and_without_operator() {
        send(&world, odd(&world), |_| panic!("a bug in the handler")).await;

        let retry = send(&world, plain(&world), paid).await;

        assert_eq!((refusal_of(&retry), world.executions()), (Refusal::OutcomeUnknown, 1));
    }
}

#[tokio::test(start_paused = true)]
async fn without_resends_an_unknown_alias_expires_with_its_key() {
    for world in with_and_without_operator() {
        // A route can store other data than a mark for resends.
        let annex = Some(Arc::new(Annex { is_client_key: true, ..Annex::default() }));
        let mut call = KeyedCall { annex, ..keyed(&world, "odd") };
        call.set_alias(plain(&world));
        send(&world, call, broken).await;
        sleep(Duration::from_mins(59)).await;
        assert_eq!(stored(&world).await, [true, true]);

        sleep(Duration::from_mins(2)).await;

        assert_eq!(stored(&world).await, [false, false]);
    }
}

/// Another gateway may have the alias by now, and run the plain spelling.
#[tokio::test(start_paused = true)]
async fn a_request_is_not_sent_if_the_lease_of_its_alias_ends_while_its_key_begins() {
    let world = World::new();
    let frozen = gateway(&world, Quirks { lapsed: Some(plain(&world).key), ..Quirks::default() });

    let refused = send(&frozen, odd(&world), paid).await;

    assert_eq!((refusal_of(&refused), world.executions()), (NotSent::SessionLost.into(), 0));
    assert_eq!(stored(&world).await, [false, false]);
}

#[tokio::test(start_paused = true)]
async fn a_released_key_runs_once_more_whenever_the_release_meets_a_retry() {
    const DELAY: Duration = Duration::from_secs(1);
    // The release comes after each of the retry's looks at the ledger, before the reply to that look.
    for looks_before_release in 1..=4 {
        let world = gateway(&World::new(), Quirks { reply_delay: DELAY, ..Quirks::default() });
        send(&world, odd(&world), broken).await;
        let (operator, key) = (operator(&world), odd(&world).key);
        let token = operator.show(key).await.unwrap().unwrap().token;
        let release = async {
            sleep((DELAY * looks_before_release).saturating_sub(DELAY / 2)).await;
            operator.release(key, token).await.unwrap();
        };

        let (retry, ()) = tokio::join!(send(&world, odd(&world), paid), release);
        let plain_retry = send(&world, plain(&world), paid).await;

        // A retry that was too early for the release is still refused.
        if !matches!(retry, Verdict::Refused(Refusal::OutcomeUnknown)) {
            assert_eq!(answer_of(&retry), 2, "after {looks_before_release} looks");
        }
        assert_eq!((answer_of(&plain_retry), world.executions()), (2, 2));
    }
}

#[tokio::test(start_paused = true)]
async fn the_first_retry_in_the_plain_spelling_gets_a_response_that_only_the_key_has() {
    let world = gateway(&World::new(), Quirks::default());
    send(&world, odd(&world), broken).await;
    // Like a late write, this leaves the alias unknown.
    let entry = world.ledger.show(odd(&world).key).await.unwrap().unwrap();
    let Execution::Answered { stored, .. } = paid(7) else { unreachable!() };
    world.ledger.resolve(entry.key, entry.token, stored).await.unwrap();

    let retry = send(&world, plain(&world), paid).await;

    assert_eq!((answer_of(&retry), world.executions()), (7, 1));
}

/// On a route that resends, an unknown alias never expires by itself.
#[tokio::test(start_paused = true)]
async fn a_successful_resend_leaves_no_alias_behind() {
    let mut world = gateway(&World::new(), Quirks::default());
    world.policy.takeover = Takeover::UpTo(2);
    send(&world, odd(&world), broken).await;

    assert_eq!(answer_of(&send(&world, odd(&world), paid).await), 2);
    sleep(Duration::from_mins(61)).await;

    assert_eq!(stored(&world).await, [false, false]);
}

#[tokio::test(start_paused = true)]
async fn an_alias_refuses_a_different_request_only_until_its_key_expires() {
    let mut world = gateway(&World::new(), Quirks::default());
    world.policy.takeover = Takeover::UpTo(2);
    send(&world, odd(&world), broken).await;
    let different = || send(&world, world.call("plain", "b"), paid);
    assert_matches!(refusal_of(&different().await), Refusal::KeyReused(..));

    sleep(Duration::from_mins(61)).await;

    assert_eq!(answer_of(&different().await), 2);
}

#[tokio::test(start_paused = true)]
async fn the_plain_spelling_is_asked_to_retry_while_the_odd_one_is_resent() {
    let mut world = gateway(&World::new(), Quirks::default());
    world.policy.takeover = Takeover::UpTo(2);
    send(&world, odd(&world), broken).await;
    let resend = async |granted: Granted| {
        granted.attempt.gate.open().unwrap();
        sleep(WAIT).await;
        paid(2)
    };
    let plain_retry = async {
        sleep(WAIT / 2).await;
        let call = Arc::new(KeyedCall { heals_within: Some(2 * WAIT), ..plain(&world) });
        world.arbiter.judge_or_return(&call, async |_: Granted| paid(3)).await
    };

    let call = Arc::new(odd(&world));
    let (_, judged) = tokio::join!(world.arbiter.judge_or_return(&call, resend), plain_retry);

    assert_eq!((refusal_of(&judged.verdict), judged.may_heal), (Refusal::OutcomeUnknown, true));
}

#[tokio::test(start_paused = true)]
async fn the_copy_under_an_alias_counts_for_the_stored_bytes_of_its_caller() {
    let Execution::Answered { stored: response, .. } = paid(1) else { unreachable!() };
    for (room_for_responses, is_dropped) in [(2, true), (3, false)] {
        let world = World::new();
        let per_scope = Some(room_for_responses * response.stored_bytes());
        let stored = StoredLimits { total: None, per_scope };
        world.arbiter.resize(Limits { max_waiters_per_key: 1, replay_cache: 0, stored });
        send(&world, odd(&world), paid).await;

        let next = send(&world, keyed(&world, "next"), paid).await;

        let Verdict::Executed { record, .. } = next else { panic!("{next:?}") };
        assert_eq!(record.response.is_tombstone(), is_dropped);
    }
}

#[tokio::test(start_paused = true)]
async fn the_odd_spelling_runs_if_the_unknown_plain_one_is_released_during_its_look_at_the_ledger()
{
    const DELAY: Duration = Duration::from_secs(1);
    let world = gateway(&World::new(), Quirks { reply_delay: DELAY, ..Quirks::default() });
    send(&world, plain(&world), broken).await;
    let entry = world.ledger.show(plain(&world).key).await.unwrap().unwrap();
    let release = async {
        sleep(DELAY / 2).await;
        world.ledger.release(entry.key, entry.token).await.unwrap();
    };

    let (retry, ()) = tokio::join!(send(&world, odd(&world), paid), release);

    assert_eq!(answer_of(&retry), 2);
    assert_eq!(answer_of(&send(&world, plain(&world), paid).await), 2);
}
