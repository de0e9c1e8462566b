//! What an operator can see of a key: whether it runs, under which id, and what has happened to it.

use oncegate_core::{
    domain::{Annex, Cause},
    telemetry::Happened,
};
use oncegate_ledger::{Ledger, Operator, Side};
use tokio::task::JoinSet;

use super::{session::Standing, tampered::keyed, *};
use crate::arbiter::{Granted, KeyedCall, PreviousCall};

/// Sends a request that takes `WAIT / 2` in the API.
async fn send(world: &World, call: &Arc<KeyedCall>, ends: Execution<u32>) {
    let execute = |granted: Granted| async move {
        if !matches!(ends, Execution::NotSent) {
            granted.attempt.gate.open().unwrap();
        }
        sleep(WAIT / 2).await;
        ends
    };
    drop(world.arbiter.judge_or_return(call, execute).await);
}

/// The id that the response names, by which an operator looks the key up.
fn named_id(call: &KeyedCall) -> KeyId {
    call.used_other().unwrap_or(call).key
}

#[tokio::test(start_paused = true)]
async fn the_keys_in_flight_are_listed_with_the_longest_running_first() {
    let world = World::new();
    let (mut requests, mut keys) = (JoinSet::new(), Vec::new());
    for number in 0..10 {
        let (world, call) = (world.clone(), Arc::new(keyed(&world, &format!("key-{number}"))));
        keys.push(call.key);
        requests.spawn(async move { send(&world, &call, answered(number, 201)).await });
        sleep(WAIT / 100).await;
    }

    assert_eq!(world.arbiter.executing(), keys);
    requests.join_all().await;
    assert_eq!(world.arbiter.executing(), []);
}

#[tokio::test(start_paused = true)]
async fn a_key_under_its_previous_id_is_listed_and_named_by_that_id() {
    let world = World::new().with_begin(|ledger, ids| {
        Box::pin(async move { Ok((Side::Previous, ledger.begin(ids.previous.unwrap()).await?)) })
    });
    let [first, duplicate] = [(); 2].map(|()| {
        let previous = Some(PreviousCall::new(keyed(&world, "previous")));
        Arc::new(KeyedCall { previous, ..keyed(&world, "k") })
    });
    let listing = async {
        sleep(WAIT / 4).await;
        world.arbiter.executing()
    };

    let ((), (), listed) = tokio::join!(
        send(&world, &first, answered(1, 201)),
        send(&world, &duplicate, answered(2, 201)),
        listing,
    );

    let stored = keyed(&world, "previous").key;
    assert_eq!(listed, [stored]);
    assert_eq!([named_id(&first), named_id(&duplicate)], [stored; 2]);
}

#[tokio::test(start_paused = true)]
async fn duplicates_that_are_refused_because_of_another_spelling_name_its_id() {
    let world = World::new();
    let plain = Arc::new(keyed(&world, "k"));
    send(&world, &plain, answered(1, 201)).await;
    let [first, duplicate] = [(); 2].map(|()| {
        let mut spelled = world.call("spelled", "b");
        spelled.set_alias(world.call("k", "b"));
        Arc::new(spelled)
    });

    tokio::join!(
        send(&world, &first, answered(2, 201)),
        send(&world, &duplicate, answered(3, 201)),
    );

    assert_eq!([named_id(&first), named_id(&duplicate)], [plain.key; 2]);
}

/// A path can contain personal data.
#[tokio::test(start_paused = true)]
async fn the_path_of_a_request_without_a_stored_key_is_stored_only_if_its_route_keeps_names() {
    for keeps_name in [false, true] {
        let world = World::new();
        let annex = Annex { keeps_name, is_client_key: true, ..Annex::default() };
        let lost = Arc::new(KeyedCall { annex: Some(Arc::new(annex)), ..keyed(&world, "k") });

        send(&world, &lost, Execution::Interrupted).await;

        let entry = world.ledger.show(lost.key).await.unwrap().unwrap();
        let expected = keeps_name.then_some(("POST", "/v1/charges"));
        assert_eq!(entry.target(), expected);
    }
}

/// An operator who reads that nothing was executed may release a key whose payment has run.
#[tokio::test(start_paused = true)]
async fn the_history_of_a_key_says_what_each_attempt_has_done() {
    if alone::has_passed_alone() {
        return;
    }
    let mut world = World::new().with_session(&[(100, Standing::Lost), (110, Standing::Leased)]);
    world.policy.takeover = Takeover::UpTo(4);
    let request = Arc::new(keyed(&world, "with-a-history"));
    let started = Instant::now();

    send(&world, &request, Execution::NotSent).await;
    send(&world, &request, Execution::TimedOut).await;
    send(&world, &request, Execution::NotSent).await;
    tokio::time::sleep_until(started + Duration::from_secs(98)).await;
    send(&world, &request, answered(1, 201)).await;
    sleep(2 * WAIT).await;
    send(&world, &request, answered(2, 201)).await;

    let events = events_of(&request.key);
    let history: Vec<_> = events.into_iter().map(|it| (it.attempt.unwrap(), it.what)).collect();
    let expected = [
        (1, Happened::Begun),
        (1, Happened::Freed),
        (1, Happened::Begun),
        (1, Happened::Sent),
        (1, Happened::Unknown(Cause::TimedOut)),
        (2, Happened::Begun),
        (3, Happened::Begun),
        (3, Happened::Sent),
        (3, Happened::Unknown(Cause::SessionLost)),
        (3, Happened::SessionLost),
        (4, Happened::Begun),
        (4, Happened::Sent),
        (4, Happened::Answered(StatusCode::CREATED)),
    ];
    assert_eq!(history, expected);
}

#[tokio::test(start_paused = true)]
async fn the_history_of_a_key_shows_a_wait_for_another_gateway_and_one_for_this_gateway() {
    if alone::has_passed_alone() {
        return;
    }
    let world = World::new().with_begin(|ledger, ids| {
        ids.current.observer.as_ref().unwrap().queued(&session::place(true));
        Box::pin(async move { ledger.begin_either(ids).await })
    });

    tokio::join!(world.request("a"), world.request("a"));

    let events = events_of(&keyed(&world, "k").key);
    let history: Vec<_> = events.into_iter().map(|it| it.what).collect();
    let expected = [
        Happened::Waited,
        Happened::Begun,
        Happened::Sent,
        Happened::Waited,
        Happened::Answered(StatusCode::CREATED),
    ];
    assert_eq!(history, expected);
}

#[tokio::test(start_paused = true)]
async fn each_replay_from_memory_is_counted_for_its_key() {
    let world = World::new();
    let key = keyed(&world, "k").key;

    for expected in [None, Some(1), Some(2)] {
        world.request("a").await;

        assert_eq!(world.arbiter.replays(&key).map(|it| it.times), expected);
    }
}

/// Only a key whose holder is gone may still get its response, so the cause also decides the advice to retry.
#[tokio::test(start_paused = true)]
async fn an_unknown_key_says_why_it_is_unknown() {
    type Ends = fn(u32) -> Execution<u32>;
    let cases: [(Ends, _, _); 5] = [
        (|_| Execution::Interrupted, false, Cause::Interrupted),
        (|_| Execution::TimedOut, false, Cause::TimedOut),
        (|number| answered(number, 502), false, Cause::Status(502)),
        (|_| panic!("a bug in the handler"), false, Cause::Stopped),
        (|number| answered(number, 201), true, Cause::Stopped),
    ];
    for (ends, is_stopped, cause) in cases {
        let world = World::new();
        let stop = async {
            sleep(WORK).await;
            if is_stopped {
                world.arbiter.abort();
            }
        };

        tokio::join!(world.request_ending("a", ends), stop);
        sleep(WAIT).await;

        let entry = world.ledger.show(keyed(&world, "k").key).await.unwrap().unwrap();
        assert_eq!(entry.cause, Some(cause));
    }
}
