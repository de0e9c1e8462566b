//! One wrong clock expires no key early, and the sweeper deletes only what is over.

use std::time::Duration;

use oncegate_core::domain::{Cause, Clock, Retention};
use oncegate_ledger::{
    Begin, Counts, Day, Operator, Watch, WatchedRequest,
    suite::requests::{answer, begin, completed, executing, other, owner, request, unknown},
};
use tokio::time::sleep;

use super::{
    harness::{Gateway, SECOND, START, World},
    memory::Fault,
};
use crate::store::rows::KEYS;

const MINUTE: Duration = Duration::from_mins(1);

fn brief(key: u8) -> Begin {
    Begin { retention: Retention { completed: MINUTE, unknown: Some(MINUTE) }, ..request(key) }
}

async fn ahead(world: &World, by: Duration) -> Gateway {
    let clock = Clock::following_tokio(world.clock.wall().after(by));
    world.gateway_with(|settings, _| settings.clock = clock).await
}

#[tokio::test(start_paused = true)]
async fn a_gateway_whose_clock_is_ahead_expires_no_key_early() {
    let world = World::new().await;
    let right = world.gateway().await;
    executing(&right.ledger, brief(1)).await.commit(answer("receipt")).await.unwrap();

    let wrong = ahead(&world, 4 * MINUTE).await;

    completed(begin(&wrong.ledger, brief(1)).await);
    sleep(MINUTE + 2 * SECOND).await;
    // The new gateway counts from when it joined, by the latest clock.
    completed(begin(&wrong.ledger, brief(1)).await);
    sleep(4 * MINUTE).await;
    owner(begin(&wrong.ledger, brief(1)).await);
}

#[tokio::test(start_paused = true)]
async fn keys_outlast_their_retention_until_the_gateway_with_the_wrong_clock_leaves() {
    let world = World::new().await;
    let right = world.gateway().await;
    executing(&right.ledger, brief(1)).await.commit(answer("receipt")).await.unwrap();
    executing(&right.ledger, brief(2)).await.abandon(Cause::TimedOut).await.unwrap();
    let wrong = ahead(&world, 60 * MINUTE).await;

    sleep(10 * MINUTE).await;

    completed(begin(&right.ledger, brief(1)).await);
    unknown(begin(&wrong.ledger, brief(2)).await);
    wrong.ledger.close().await;
    sleep(MINUTE).await;
    assert_eq!(world.count(KEYS), 0);
}

#[tokio::test(start_paused = true)]
async fn the_only_gateway_is_checked_by_the_clock_of_the_store() {
    let world = World::new().await;
    let gateway = world.gateway().await;
    executing(&gateway.ledger, brief(1)).await.commit(answer("receipt")).await.unwrap();
    world.cluster.servers()[0].status.clock = Some(START);

    sleep(10 * MINUTE).await;

    completed(begin(&gateway.ledger, brief(1)).await);
}

#[tokio::test(start_paused = true)]
async fn the_sweeper_deletes_five_minutes_after_expiry_and_never_a_held_key() {
    let world = World::new().await;
    let (one, two) = tokio::join!(world.gateway(), world.gateway());
    for key in 0..200 {
        executing(&one.ledger, brief(key)).await.commit(answer("receipt")).await.unwrap();
    }
    executing(&one.ledger, brief(200)).await.abandon(Cause::TimedOut).await.unwrap();
    executing(&one.ledger, request(201)).await.abandon(Cause::TimedOut).await.unwrap();
    let hold = executing(&two.ledger, brief(202)).await;

    sleep(5 * MINUTE + 50 * SECOND).await;
    assert_eq!(world.count(KEYS), 203);
    sleep(2 * MINUTE).await;

    assert_eq!(world.count(KEYS), 2);
    let unsettled = [one.shared.unsettled().await.unwrap(), two.shared.unsettled().await.unwrap()];
    assert_eq!(unsettled.concat(), [request(201).key]);
    hold.commit(answer("receipt")).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn watched_requests_are_remembered_for_their_retention_and_counted_by_gateway() {
    let world = World::new().await;
    let gateway = world.gateway().await;
    let remember = async |Begin { key, fingerprint, origin, .. }| {
        gateway
            .shared
            .remember(WatchedRequest { key, fingerprint, origin, retention: MINUTE }, None)
            .await
            .unwrap()
            .map(|earlier| earlier.fingerprint)
    };
    assert_eq!(remember(request(1)).await, None);
    assert_eq!(remember(other(1)).await, Some(request(1).fingerprint));
    sleep(MINUTE).await;
    assert_eq!(remember(other(1)).await, None);

    let mut counts = Counts::default();
    counts.routes.insert("charges".to_owned(), oncegate_ledger::RouteCounts::default());
    let yesterday = Day::before(START, Duration::from_hours(24));
    for (day, name) in
        [(Day::of(START), "a"), (Day::of(START), "a"), (Day::of(START), "b"), (yesterday, "a")]
    {
        gateway.shared.store_counts(day, name, &counts).await.unwrap();
    }
    assert_eq!(gateway.shared.watched(1).await.unwrap(), [counts.clone(), counts]);
    assert_eq!(gateway.shared.watched(2).await.unwrap().len(), 3);
}

#[tokio::test(start_paused = true)]
async fn the_sweeper_leaves_a_key_that_has_run_again_since_its_scan() {
    let world = World::new().await;
    let (one, two) = tokio::join!(world.gateway(), world.gateway());
    executing(&one.ledger, brief(1)).await.abandon(Cause::TimedOut).await.unwrap();
    sleep(2 * SECOND).await;
    let is_first = one.shared.core.seen().is_sweeper;
    let (sweeper, payer) = if is_first { (one, two) } else { (two, one) };
    for gateway in [&sweeper, &payer] {
        gateway.shared.core.time.skip(10 * MINUTE);
    }
    // The scan finds the expired key. Then the sweeper's read of that key is held up.
    sweeper.link.plan().faults = vec![Some(Fault::Busy); 200];
    while sweeper.link.plan().faults.len() == 200 {
        assert!(world.clock.wall() < START.after(MINUTE), "the sweeper never reads the key");
        sleep(SECOND / 10).await;
    }

    let paid = payer.pay(1).await;

    assert!(!sweeper.link.plan().faults.is_empty());
    sleep(2 * SECOND).await;
    assert_eq!(payer.replay(1).await, paid);
}
