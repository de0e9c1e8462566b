//! Requests that wait: for the ledger, in its queue behind another gateway, or for an equal request.

use std::{future::pending, sync::OnceLock};

use metrics_exporter_prometheus::{PrometheusBuilder, PrometheusRecorder};
use oncegate_ledger::{Begin, Ledger, Side};
use tokio::time::timeout;

use super::*;
use crate::arbiter::{Granted, KeyedCall, NotSent, PreviousCall};

fn join_queue(request: &Begin) {
    request.observer.as_ref().unwrap().queued(&session::place(true));
}

/// The value of the series that has this name, and this text among its labels.
pub(super) fn value(recorder: &PrometheusRecorder, name: &str, label: &str) -> Option<f64> {
    let text = recorder.handle().render();
    let line = text.lines().find(|line| line.starts_with(name) && line.contains(label))?;
    line.rsplit_once(' ')?.1.parse().ok()
}

/// If the client were told that nothing was sent, it could pay again with a new key.
#[tokio::test(start_paused = true)]
async fn a_stop_tells_a_queued_request_that_its_key_is_in_progress() {
    for (queues_under, expected) in [
        (Some(Side::Current), Refusal::InProgress),
        (Some(Side::Previous), Refusal::InProgress),
        (None, NotSent::SessionLost.into()),
    ] {
        let world = World::new().with_begin(move |_, ids| {
            for (_, request) in ids.sides().filter(|(side, _)| Some(*side) == queues_under) {
                join_queue(request);
            }
            Box::pin(pending())
        });
        let previous = Some(PreviousCall::new(world.call("previous", "a")));
        let call = Arc::new(KeyedCall { previous, ..world.call("k", "a") });
        let request = world.arbiter.judge_or_return(&call, |_: Granted| async { answered(1, 201) });
        let stop = async {
            sleep(WORK).await;
            world.arbiter.abort();
        };

        let (judged, ()) = tokio::join!(timeout(2 * WORK, request), stop);

        let judged = judged.expect("the stop ends the wait");
        assert_eq!(refusal_of(&judged.verdict), expected, "{queues_under:?}");
        let names_previous_id = call.used_other().is_some();
        assert_eq!(names_previous_id, queues_under == Some(Side::Previous), "{queues_under:?}");
    }
}

/// The process may end before it could remove a new intent, and the key would then be unknown.
#[tokio::test(start_paused = true)]
async fn a_gateway_that_stops_begins_no_further_key() {
    for is_aborted in [false, true] {
        let world = World::new();
        if is_aborted {
            world.arbiter.abort();
        } else {
            world.arbiter.finish().await;
        }

        let refusal = refusal_of(&world.request("a").await);

        assert_eq!(refusal, NotSent::LedgerUnavailable.into(), "aborted: {is_aborted}");
        assert!(!world.ledger.may_have(world.call("k", "a").key).await.unwrap());
        assert_eq!(world.executions(), 0);
    }
}

/// Otherwise steady traffic could keep the gateway from ever stopping.
#[tokio::test(start_paused = true)]
async fn a_gateway_that_waits_for_its_last_attempt_begins_no_further_key() {
    let world = World::new();
    let finish = async {
        sleep(WORK / 4).await;
        world.arbiter.finish().await;
    };
    let late = async {
        sleep(WORK / 2).await;
        tampered::send(&world, tampered::keyed(&world, "late"), tampered::paid).await
    };

    let (running, (), late) = tokio::join!(world.request("a"), finish, late);

    assert_eq!(refusal_of(&late), NotSent::LedgerUnavailable.into());
    assert_eq!((answer_of(&running), world.executions()), (1, 1));
}

#[tokio::test(start_paused = true)]
async fn a_stop_while_the_intent_is_written_frees_the_key_and_does_not_blame_the_api() {
    let arbiter = Arc::new(OnceLock::<Arbiter>::new());
    let stopping = Arc::clone(&arbiter);
    let world = World::new().with_begin(move |ledger, ids| {
        let stopping = stopping.get().unwrap().clone();
        Box::pin(async move {
            let begun = ledger.begin_either(ids).await;
            stopping.abort();
            begun
        })
    });
    arbiter.set(world.arbiter.clone()).unwrap();

    let refusal = refusal_of(&world.request("a").await);

    assert_eq!((refusal, world.executions()), (NotSent::SessionLost.into(), 0));
    assert!(!world.ledger.may_have(world.call("k", "a").key).await.unwrap());
}

#[tokio::test(start_paused = true)]
async fn the_metrics_show_a_key_while_it_runs_and_how_long_its_duplicate_has_waited() {
    let recorder = PrometheusBuilder::new().build_recorder();
    let _local = metrics::set_default_local_recorder(&recorder);
    let world = World::new();
    let in_flight = || value(&recorder, "oncegate_keys_in_flight", "charges");
    let meanwhile = async {
        sleep(WORK).await;
        in_flight()
    };

    let (_, _, in_flight_meanwhile) =
        tokio::join!(world.request("a"), world.request("a"), meanwhile);

    assert_eq!((in_flight_meanwhile, in_flight()), (Some(1.0), Some(0.0)));
    assert_eq!(world.arbiter.waiters(&world.call("k", "a").key), 0);
    let waited = value(&recorder, "oncegate_ledger_duration_seconds_sum", "\"wait\"");
    assert!(waited >= Some(WORK.as_secs_f64()), "{waited:?}");
}

/// Otherwise a slow API would fire the alerts about a slow ledger, and about locks that stay.
#[tokio::test(start_paused = true)]
async fn a_request_in_the_queue_counts_as_a_waiter_and_not_as_a_slow_ledger() {
    const SECONDS: &str = "oncegate_ledger_duration_seconds_sum";
    let recorder = PrometheusBuilder::new().build_recorder();
    let _local = metrics::set_default_local_recorder(&recorder);
    let world = World::new().with_begin(|ledger, ids| {
        Box::pin(async move {
            join_queue(&ids.current);
            sleep(WAIT).await;
            ledger.begin_either(ids).await
        })
    });
    let waiters = || value(&recorder, "oncegate_waiters", "charges");
    let meanwhile = async {
        sleep(WAIT / 2).await;
        waiters()
    };

    let (verdict, waiters_meanwhile) = tokio::join!(world.request("a"), meanwhile);

    assert_eq!(answer_of(&verdict), 1);
    assert_eq!((waiters_meanwhile, waiters()), (Some(1.0), Some(0.0)));
    assert!(value(&recorder, SECONDS, "\"wait\"") >= Some(WAIT.as_secs_f64()));
    assert!(value(&recorder, SECONDS, "\"begin\"").unwrap() < WORK.as_secs_f64());
}

/// `oncegate try` lets the API respond only once its duplicate waits.
#[tokio::test(start_paused = true)]
async fn a_request_that_runs_has_waiters_only_after_a_duplicate_has_come() {
    let world = World::new();
    let key = world.call("k", "a").key;
    let waiters_after = async |time| {
        sleep(time).await;
        (world.arbiter.has_waiters(), world.arbiter.waiters(&key))
    };
    let duplicate = async {
        sleep(WORK / 2).await;
        world.request("a").await
    };

    let (_, _, before, after) =
        tokio::join!(world.request("a"), duplicate, waiters_after(STEP), waiters_after(WORK));

    assert_eq!((before, after), ((false, 0), (true, 1)));
}

#[tokio::test(start_paused = true)]
async fn a_duplicate_whose_client_has_left_makes_room_for_the_next_one() {
    let world = World::with_waiters(1);
    let retries = async {
        assert!(timeout(WORK / 2, world.request("a")).await.is_err());
        world.request("a").await
    };

    let (first, retry) = tokio::join!(world.request("a"), retries);

    assert_eq!((answer_of(&first), answer_of(&retry)), (1, 1));
}

#[tokio::test(start_paused = true)]
async fn a_reload_changes_how_many_duplicates_may_wait() {
    let world = World::with_waiters(1);

    let stored = StoredLimits::default();
    world.arbiter.resize(Limits { max_waiters_per_key: 2, replay_cache: 0, stored });

    let (_, _, second, third) = tokio::join!(
        world.request("a"),
        world.request("a"),
        world.request("a"),
        world.request("a"),
    );
    assert_eq!((answer_of(&second), refusal_of(&third)), (1, Refusal::TooManyWaiters));
}

#[tokio::test(start_paused = true)]
async fn a_duplicate_does_not_wait_for_a_request_that_has_panicked() {
    let world = World::new();
    let first = world.request_ending("a", |_| panic!("on purpose"));

    let (_, duplicate) = tokio::join!(first, world.request("a"));

    assert_eq!((refusal_of(&duplicate), world.executions()), (Refusal::OutcomeUnknown, 1));
}
