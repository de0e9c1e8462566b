//! Which responses stay in the ledger and in memory, and what clients get if theirs does not.

use std::future::{pending, ready};

use metrics_exporter_prometheus::PrometheusBuilder;
use oncegate_core::domain::{Annex, Intent};
use oncegate_ledger::{
    Begun, BoxFuture, End, EndError, Ended, Gate, Held, Hold, Ledger, Operator, Side,
};

use super::{encrypted::with_secret, scripted::first_intent, *};
use crate::arbiter::{Granted, KeyedCall, NotSent, Unanswered};

type Change = fn(StoredResponse) -> StoredResponse;

/// A key whose attempt a function ends.
struct EndedBy<F>(F);

impl<E, F> Held for EndedBy<E>
where
    E: FnOnce(End) -> F + Send + Sync,
    F: Future<Output = Result<Ended, EndError>> + Send + 'static,
{
    fn end(self: Box<Self>, end: End) -> BoxFuture<'static, Result<Ended, EndError>> {
        Box::pin((self.0)(end))
    }

    fn lost(&self) -> BoxFuture<'static, ()> {
        Box::pin(pending())
    }
}

fn owner(intent: &Intent, held: impl Held + 'static) -> (Side, Begun) {
    (Side::Current, Begun::Owner(Hold::new(intent, Gate::new(None), Box::new(held))))
}

fn response_of(end: End) -> StoredResponse {
    let End::Commit(response) = end else { panic!("no response: {end:?}") };
    response
}

fn limits() -> Limits {
    Limits { max_waiters_per_key: 100, replay_cache: 1 << 20, stored: StoredLimits::default() }
}

/// A gateway that counts the bytes of its responses itself, as it does with ZooKeeper.
fn with_room_for(bytes: u64) -> World {
    let world = World::new()
        .with_begin(|ledger, ids| Box::pin(async move { ledger.begin_either(ids).await }));
    let stored = StoredLimits { total: Some(bytes), per_scope: None };
    world.arbiter.resize(Limits { stored, ..limits() });
    world
}

/// Sends a request, and returns whether the body of its response was stored.
async fn is_stored(world: &World, call: impl Into<KeyedCall>) -> bool {
    let execute = |_: Granted| async { answered(1, 201) };
    let verdict = world.arbiter.judge_or_return(&Arc::new(call.into()), execute).await.verdict;
    let Verdict::Executed { record, .. } = verdict else { panic!("{verdict:?}") };
    !record.response.is_tombstone()
}

/// A client must not see a response that its retry can't get again.
#[tokio::test(start_paused = true)]
async fn no_response_is_passed_on_if_the_end_of_its_attempt_is_not_stored() {
    let too_slow = EndError::NotStored { reason: "the disk is slow".to_owned() };
    for (error, after_a_response, unsent) in [
        (too_slow, Refusal::AnswerNotStored, NotSent::LedgerUnavailable),
        (EndError::LockLost, Unanswered::SessionLost.into(), NotSent::SessionLost),
    ] {
        let world = World::new().with_begin(move |_, ids| {
            let error = error.clone();
            let held = EndedBy(move |_: End| ready(Err(error)));
            Box::pin(ready(Ok(owner(&first_intent(ids.current), held))))
        });

        // A response that releases the key has paid nothing, so its client is always invited to retry.
        for (status, refusal) in
            [(201, after_a_response), (429, Refusal::AnswerNotStored), (504, after_a_response)]
        {
            let verdict = world.request_ending("a", move |number| answered(number, status)).await;
            assert_eq!(refusal_of(&verdict), refusal, "{status}");
        }
        let not_sent = |_: Attempt| async { Execution::<u32>::NotSent };
        let verdict = world.arbiter.judge(world.call("k", "a"), not_sent).await;
        assert_eq!(refusal_of(&verdict), unsent.into());
    }
}

/// Otherwise this gateway would replay a response that the other gateways don't have.
#[tokio::test(start_paused = true)]
async fn duplicates_get_no_more_of_an_encrypted_response_than_the_ledger_has_kept() {
    let changes: [(Change, _, _); 3] = [
        (|response| response, Some(1), false),
        (StoredResponse::into_tombstone, None, false),
        (|response| response.erased(), None, true),
    ];
    for (change, body_length, is_erased) in changes {
        let world = World::new().with_sealed_begin(with_secret(), move |_, ids| {
            let intent = first_intent(ids.current);
            let stored = intent.clone();
            let held = EndedBy(move |end: End| {
                let record = stored.complete(change(response_of(end)), START);
                ready(Ok(Ended::Completed(Arc::new(record))))
            });
            Box::pin(ready(Ok(owner(&intent, held))))
        });

        let (first, duplicate) = tokio::join!(world.request("a"), world.request("a"));

        assert_eq!(answer_of(&first), 1);
        let Verdict::Replay { record, .. } = duplicate else { panic!("{duplicate:?}") };
        assert!(!record.response.is_sealed());
        assert_eq!(record.response.body_length(), body_length);
        assert_eq!(record.response.is_erased(), is_erased);
    }
}

#[tokio::test(start_paused = true)]
async fn a_response_that_is_erased_on_its_way_from_the_ledger_is_not_replayed_afterwards() {
    for is_stored_elsewhere in [false, true] {
        let other_gateway = World::new();
        if is_stored_elsewhere {
            other_gateway.request("a").await;
        }
        let world = other_gateway.with_begin(|ledger, ids| {
            Box::pin(async move {
                let (key, intent) = (ids.current.key, first_intent(ids.current.clone()));
                let begun = ledger.begin(ids.current).await?;
                let Begun::Owner(hold) = begun else {
                    ledger.erase(key).await.unwrap();
                    return Ok((Side::Current, begun));
                };
                let erasing = EndedBy(move |end: End| async move {
                    let ended = hold.commit(response_of(end)).await;
                    ledger.erase(key).await.unwrap();
                    ended
                });
                Ok(owner(&intent, erasing))
            })
        });
        world.arbiter.resize(limits());
        assert_eq!(answer_of(&world.request("a").await), 1);

        let retry = world.request("a").await;

        let Verdict::Replay { record, .. } = retry else { panic!("{retry:?}") };
        assert!(record.response.is_erased(), "stored elsewhere: {is_stored_elsewhere}");
    }
}

#[tokio::test(start_paused = true)]
async fn responses_are_stored_again_once_those_that_filled_the_ledger_have_expired() {
    let Execution::Answered { stored, .. } = answered(1, 201) else { panic!() };
    let world = with_room_for(stored.stored_bytes());
    assert!(is_stored(&world, world.call("first", "a")).await);
    assert!(!is_stored(&world, world.call("second", "a")).await);

    sleep(2 * world.policy.retention.completed).await;

    assert!(is_stored(&world, world.call("third", "a")).await);
}

#[tokio::test(start_paused = true)]
async fn a_name_that_a_key_keeps_counts_against_the_limit_of_the_ledger() {
    let Execution::Answered { stored, .. } = answered(1, 201) else { panic!() };
    for keeps_name in [false, true] {
        let world = with_room_for(2 * stored.stored_bytes());
        let annex = Some(Arc::new(Annex { keeps_name, ..Annex::default() }));
        assert!(is_stored(&world, KeyedCall { annex, ..world.call("first", "a") }).await);

        let has_room = is_stored(&world, world.call("second", "a")).await;

        assert_eq!(has_room, !keeps_name);
    }
}

#[tokio::test(start_paused = true)]
async fn the_count_of_a_response_that_was_too_large_names_the_setting_to_raise() {
    let recorder = PrometheusBuilder::new().build_recorder();
    let _local = metrics::set_default_local_recorder(&recorder);
    let too_large = |live| {
        let Execution::Answered { stored, disposition, .. } = answered(live, 201) else { panic!() };
        Execution::Answered { stored: stored.into_tombstone(), disposition, live }
    };

    World::new().request_ending("a", too_large).await;

    let dropped = queueing::value(&recorder, "oncegate_answers_dropped_total", "max_stored_body");
    assert_eq!(dropped, Some(1.0));
}

#[tokio::test(start_paused = true)]
async fn a_client_gets_the_encrypted_response_of_an_operator_in_clear_text() {
    let world = World::new().with_sealed_begin(with_secret(), |_, ids| {
        let (key, intent) = (ids.current.key, first_intent(ids.current));
        let Execution::Answered { stored, .. } = answered(7, 200) else { panic!() };
        let sealed = with_secret().seal(&key, intent.token, &stored).unwrap();
        let decided = Ended::Decided(Arc::new(intent.clone().complete(sealed, START)));
        Box::pin(ready(Ok(owner(&intent, EndedBy(move |_: End| ready(Ok(decided)))))))
    });

    let verdict = world.request("a").await;

    assert_eq!(answer_of(&verdict), 7);
}
