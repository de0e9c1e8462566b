//! The list of unknown keys has each key that an operator has seen, or that a sweep has read.

use std::{sync::Arc, time::Duration};

use oncegate_core::domain::{Cause, Clock, Timestamp};
use oncegate_ledger::{
    KeyState, Ledger, Operator, Query,
    suite::requests::{executing, request},
};
use tokio::time::sleep;
use zookeeper_client::Error;

use super::{
    harness::{TICK, settings_with},
    rig::{Rig, open},
};
use crate::{
    ZooKeeper,
    memory::{
        Servers,
        traps::{Mishap, Trap, Verb},
    },
    sweep,
};

const MOMENT: Duration = Duration::from_secs(1);

/// Leaves the key 1 unknown, while the servers refuse all hints with `error`.
async fn unknown_without_hint(rig: &Rig, error: Error) -> (Arc<ZooKeeper>, Trap) {
    let gateway = open(rig.settings(0)).await;
    // The first search and the first sweep are over after this.
    sleep(15 * MOMENT).await;
    let refusal =
        rig.servers.trap_each(0, Mishap::Refuse(error), |it| it.has(Verb::Create, "/unknown/"));
    let hold = executing(&(Arc::clone(&gateway) as _), request(1)).await;
    hold.abandon(Cause::TimedOut).await.unwrap();
    sleep(MOMENT).await;
    assert_eq!(gateway.unsettled().await.unwrap(), []);
    (gateway, refusal)
}

#[tokio::test(start_paused = true)]
async fn a_throttled_hint_is_repeated() {
    let rig = Rig::start();
    let (gateway, refusal) = unknown_without_hint(&rig, Error::Throttled).await;

    drop(refusal);
    sleep(MOMENT).await;

    assert_eq!(gateway.unsettled().await.unwrap(), [request(1).key]);
}

/// A busy server refuses a part of each burst of requests, so a list that began again would never end.
#[tokio::test(start_paused = true)]
async fn unknown_keys_are_listed_although_some_reads_are_throttled() {
    let rig = Rig::start();
    let mut seen = 0_usize;
    let _throttling = rig.servers.trap_each(0, Mishap::Refuse(Error::Throttled), move |request| {
        let counts = request.has(Verb::Get, "/unknown/");
        seen += usize::from(counts);
        counts && seen % 2 == 1
    });
    let gateway = open(rig.settings(0)).await;
    for key in 1..=5 {
        let hold = executing(&(Arc::clone(&gateway) as _), request(key)).await;
        hold.abandon(Cause::TimedOut).await.unwrap();
    }

    let query = Query { state: Some(KeyState::Unknown), limit: 9, ..Query::default() };
    assert_eq!(gateway.list(query).await.unwrap().entries.len(), 5);
}

#[tokio::test(start_paused = true)]
async fn a_hint_that_was_refused_for_good_is_added_by_the_next_sweep() {
    let rig = Rig::start();
    let (gateway, refusal) = unknown_without_hint(&rig, Error::NoAuth).await;
    let _running = executing(&(Arc::clone(&gateway) as _), request(2)).await;
    assert_eq!(refusal.caught(), 1);
    let session = gateway.core.sessions.any().unwrap();
    let pass = sweep::pass(&gateway.core, &session).await;
    assert_eq!(pass.expect("a refused hint stops no sweep").unknown, 1);

    drop(refusal);
    sweep::pass(&gateway.core, &session).await.unwrap();

    assert_eq!(gateway.unsettled().await.unwrap(), [request(1).key]);
}

#[tokio::test(start_paused = true)]
async fn a_hint_that_was_right_is_deleted_after_its_key_was_released() {
    let rig = Rig::start();
    let gateway = open(rig.settings(0)).await;
    let hold = executing(&(Arc::clone(&gateway) as _), request(1)).await;
    let token = hold.token();
    hold.abandon(Cause::TimedOut).await.unwrap();
    sleep(40 * MOMENT).await;
    let refusal = rig
        .servers
        .trap_each(0, Mishap::Refuse(Error::NoAuth), |it| it.has(Verb::Delete, "/unknown/"));
    gateway.release(request(1).key, token).await.unwrap();
    sleep(MOMENT).await;
    assert_eq!(gateway.unknown_ids().await.unwrap().count, 1);

    drop(refusal);
    sleep(40 * MOMENT).await;

    assert_eq!(gateway.unknown_ids().await.unwrap().count, 0);
}

#[tokio::test(start_paused = true)]
async fn a_key_that_was_shown_as_unknown_is_in_the_next_list() {
    let clock = Clock::following_tokio(Timestamp::from_millis(1_800_000_000_000));
    let _servers = Servers::start(1, clock.clone(), TICK, Duration::ZERO);
    let settings = settings_with("/dedup", Servers::addresses(0), clock);
    let gateway = Arc::new(ZooKeeper::open(settings).await.unwrap());
    let (ledger, key): (Arc<dyn Ledger>, _) = (Arc::clone(&gateway) as _, request(1).key);
    executing(&ledger, request(1)).await.abandon(Cause::TimedOut).await.unwrap();
    sleep(Duration::from_secs(10)).await;
    // A gateway that is killed leaves no hint.
    let (session, hint) =
        (gateway.core.sessions.usable(&key).unwrap(), gateway.core.layout.hint(&key));
    session.client.delete(&hint).await.unwrap();

    assert_eq!(gateway.show(key).await.unwrap().unwrap().state, KeyState::Unknown);

    assert!(session.client.exists(&hint).await.unwrap().is_some());
    let query = Query { state: Some(KeyState::Unknown), limit: 9, ..Query::default() };
    assert_eq!(gateway.list(query).await.unwrap().entries.len(), 1);
}
