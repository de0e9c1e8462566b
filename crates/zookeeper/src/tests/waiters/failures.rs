//! Requests of a waiter that the servers refuse, or that get lost with their connection.

use oncegate_ledger::suite::requests::{executing, owner, patient, request};
use zookeeper_client::Error;

use super::{
    Action, CREATE_INTENT, JOIN, LIST, READ_RECORD, Scene, THROTTLED, WAITER, WATCH, last_of, soon,
};
use crate::memory::traps::Mishap;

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
