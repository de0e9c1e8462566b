//! Requests of a waiter that the servers refuse, or that get lost with their connection.

use oncegate_core::domain::Cause;
use oncegate_ledger::{
    Begin, Begun, Hold, LedgerError, Takeover,
    suite::requests::{answer, begin, completed, executing, owner, patient, request},
};
use tokio::time::sleep;
use zookeeper_client::Error;

use super::{
    Action, CREATE_INTENT, JOIN, LIST, MOMENT, READ_RECORD, Scene, THROTTLED, WAITER, WATCH,
    last_of, soon,
};
use crate::{memory::traps::Mishap, tests::rig::paths};

const MISHAPS: [Mishap; 3] = [Mishap::LoseRequest, Mishap::LoseReply, THROTTLED];

/// Lets a request wait for a holder that then ends with `end`. The `nth` of its requests to the servers has
/// the `mishap`. Returns what the client gets, or `None` if there are fewer requests.
async fn wait_with_mishap(
    scene: &Scene,
    key: u8,
    (nth, mishap): (usize, &Mishap),
    end: impl AsyncFnOnce(Hold),
) -> Option<Begun> {
    let hold = executing(&scene.holder, request(key)).await;
    let (node, mut count) = (paths(key).node, 0);
    let trap = scene.rig.servers.trap(WAITER, mishap.clone(), move |request| {
        count += usize::from(request.touch(&node));
        count == nth
    });
    let retry = Begin { takeover: Takeover::UpTo(9), ..patient(key) };
    let waiting = scene.send(retry.clone());
    sleep(MOMENT).await;
    end(hold).await;

    let begun = match (soon(waiting).await, mishap) {
        // After a refusal, the client may have to send its request again.
        (Err(LedgerError::Unavailable { .. }), Mishap::Refuse(_)) => soon(scene.send(retry)).await,
        (begun, _) => begun,
    };
    (trap.caught() > 0).then_some(begun.unwrap())
}

#[tokio::test(start_paused = true)]
async fn whichever_of_its_requests_fails_a_waiter_makes_the_next_attempt_and_keeps_others_out() {
    let scene = Scene::start().await;
    let mut keys = 1..=u8::MAX;
    for (is_released, attempt) in [(true, 1), (false, 2)] {
        let end = async |hold: Hold| {
            if is_released {
                hold.release().await.unwrap();
            } else {
                hold.abandon(Cause::TimedOut).await.unwrap();
            }
        };
        for mishap in &MISHAPS {
            for (nth, key) in (1..).zip(&mut keys) {
                let Some(begun) = wait_with_mishap(&scene, key, (nth, mishap), &end).await else {
                    break;
                };

                let case = format!("attempt {attempt}, request {nth}, {mishap:?}");
                let Begun::Owner(hold) = begun else { panic!("{case}: {begun:?}") };
                assert_eq!(hold.attempt(), attempt, "{case}");
                hold.gate().open().expect(&case);
                let duplicate = begin(&scene.holder, request(key)).await;
                assert!(matches!(duplicate, Begun::InProgress), "{case}: {duplicate:?}");
                hold.commit(answer("paid")).await.expect(&case);
                scene.queue_reaches(key, 0).await;
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn whichever_of_its_requests_fails_a_waiter_gets_the_response_and_leaves_no_node() {
    let scene = Scene::start().await;
    let mut keys = 1..=u8::MAX;
    let pay = async |hold: Hold| drop(hold.commit(answer("paid")).await.unwrap());
    for mishap in &MISHAPS {
        for (nth, key) in (1..).zip(&mut keys) {
            let Some(begun) = wait_with_mishap(&scene, key, (nth, mishap), &pay).await else {
                break;
            };

            assert_eq!(completed(begun).response, answer("paid"), "request {nth}, {mishap:?}");
            scene.queue_reaches(key, 0).await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_waiter_keeps_its_place_after_a_failure_that_passes() {
    let scene = Scene::start().await;
    let failures: [(&[Action], Mishap); 5] = [
        (&[JOIN, LIST], THROTTLED),
        (&[WATCH], THROTTLED),
        (&[JOIN, READ_RECORD], THROTTLED),
        (&[CREATE_INTENT], Mishap::Refuse(Error::BadVersion)),
        (&[CREATE_INTENT], Mishap::LoseRequest),
    ];
    for (key, (actions, mishap)) in (1..).zip(failures) {
        let hold = executing(&scene.holder, request(key)).await;
        let trap = scene.rig.servers.trap(WAITER, mishap, last_of(key, actions));
        let waiting = scene.send(patient(key));
        scene.queue_reaches(key, 2).await;
        scene.stranger_joins(key, b"never leaves").await;

        hold.release().await.unwrap();

        owner(soon(waiting).await.unwrap());
        assert_eq!(trap.caught(), 1, "{actions:?}");
    }
}
