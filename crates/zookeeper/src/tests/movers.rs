//! Responses leave ZooKeeper only when that is safe, although requests fail and others change them meanwhile.

use std::{sync::Arc, time::Duration};

use oncegate_core::domain::Clock;
use oncegate_ledger::{
    Amendment, EraseError, Operator as _,
    lifecycle::expiry::GRACE,
    suite::requests::{COMPLETED, answer, begin, completed, executing, request},
};
use tokio::{
    join,
    time::{sleep, timeout},
};
use zookeeper_client::Error;

use super::{
    harness::AT_ONCE,
    records::{BY_HAND, Gateway, begin_failed, start, with_store},
    rig::{Rig, paths},
};
use crate::{
    RecordsError, Settings, leave_store,
    memory::traps::{Mishap, Operations, Verb},
    record_store::{Pace, memory::Memory},
    sweep,
};

/// Enough for a round, and too short for a session to expire.
const SOON: Duration = Duration::from_secs(5);

fn deletes_record(request: &Operations<'_>) -> bool {
    request.has(Verb::Delete, &paths(1).record)
}

/// Two gateways that both move records, as they do while each believes that it is elected.
async fn two_movers(rig: &Rig, store: &Arc<Memory>) -> (Gateway, Gateway) {
    let first = start(with_store(rig.settings(0), store, BY_HAND)).await;
    (first, start(with_store(rig.settings(1), store, BY_HAND)).await)
}

/// The new record has the same path and the same version as the one that was copied.
#[tokio::test(start_paused = true)]
async fn a_late_mover_does_not_delete_the_response_of_a_key_that_was_swept_and_ran_again() {
    let (rig, store) = (Rig::start(), Arc::new(Memory::new()));
    let (mut late, other) = two_movers(&rig, &store).await;
    other.complete(1).await;
    let trap = rig.servers.trap(0, Mishap::HoldRequest, deletes_record);

    join!(late.round(), async {
        timeout(SOON, trap.sprung()).await.expect("the record leaves");
        sleep(Duration::from_millis(2)).await;
        other.ledger.core.time().pass(COMPLETED + 2 * GRACE);
        sleep(Duration::from_millis(2)).await;
        assert_eq!(sweep::pass(&other.ledger.core, &other.session()).await.unwrap().deleted, 1);
        executing(&other.any, request(1)).await.commit(answer("new")).await.unwrap();
        drop(trap);
    });

    assert_eq!(completed(begin(&other.any, request(1)).await).response, answer("new"));
}

/// With the older mark in `moved`, a server that lacks key 2 would seem to have all records.
#[tokio::test(start_paused = true)]
async fn a_late_mover_does_not_hide_that_a_lagging_store_lacks_what_another_has_moved() {
    let (rig, store) = (Rig::start(), Arc::new(Memory::new()));
    let (mut late, mut other) = two_movers(&rig, &store).await;
    // One record leaves, so that `moved` names a mark.
    other.complete(3).await;
    other.round().await;
    // The other mover sees key 1 without a response, and doesn't read it again for a second.
    let hold = executing(&other.any, request(1)).await;
    other.copy().await;
    hold.commit(answer("receipt")).await.unwrap();
    late.copy().await;
    other.complete(2).await;
    other.round().await;
    assert!(other.has_record(1).await && !other.has_record(2).await);

    late.leave().await;

    // This server has the copies of keys 3 and 1.
    store.show(2);
    begin_failed(&late, request(2)).await;
}

#[tokio::test(start_paused = true)]
async fn a_response_outlives_a_failover_that_loses_its_young_copy() {
    let (rig, store) = (Rig::start(), Arc::new(Memory::new()));
    let overlap = Duration::from_secs(2);
    let mut gateway = start(with_store(rig.settings(0), &store, Pace { overlap, ..BY_HAND })).await;
    gateway.complete(1).await;
    gateway.round().await;

    store.lose_after(0);

    for _ in 0..3 {
        completed(begin(&gateway.any, request(1)).await);
        sleep(overlap).await;
        gateway.round().await;
    }
    assert!(!gateway.has_record(1).await, "it has left with its second copy");
    completed(begin(&gateway.any, request(1)).await);
}

/// A response that stayed would count as waiting, and too many of those stop all new keys.
#[tokio::test(start_paused = true)]
async fn a_response_leaves_although_its_first_deletion_fails() {
    for mishap in [Mishap::LoseRequest, Mishap::LoseReply, Mishap::Refuse(Error::Throttled)] {
        let (rig, store) = (Rig::start(), Arc::new(Memory::new()));
        let gateway = start(with_store(rig.settings(0), &store, AT_ONCE)).await;
        let trap = rig.servers.trap(0, mishap.clone(), deletes_record);

        gateway.complete(1).await;
        sleep(4 * AT_ONCE.interval).await;

        assert_eq!((trap.caught(), gateway.has_record(1).await), (1, false), "{mishap:?}");
        completed(begin(&gateway.any, request(1)).await);
    }
}

/// A new gateway can't know whether the write was late, so it counts the retention from its own start.
#[tokio::test(start_paused = true)]
async fn a_response_that_may_have_been_written_late_does_not_expire_early_in_the_store() {
    let (rig, store) = (Rig::start(), Arc::new(Memory::new()));
    let writer = start(with_store(rig.settings(0), &store, BY_HAND)).await;
    let mut brief = request(1);
    brief.retention.completed = Duration::from_secs(10);
    executing(&writer.any, brief).await.commit(answer("receipt")).await.unwrap();
    sleep(Duration::from_secs(6)).await;
    let mut gateway = start(with_store(rig.settings(1), &store, BY_HAND)).await;

    gateway.round().await;

    sleep(Duration::from_secs(6)).await;
    completed(begin(&gateway.any, request(1)).await);
}

#[tokio::test(start_paused = true)]
async fn a_response_that_is_erased_just_before_it_leaves_holds_up_no_other() {
    let (rig, store) = (Rig::start(), Arc::new(Memory::new()));
    let (mut late, other) = two_movers(&rig, &store).await;
    other.complete(1).await;
    other.complete(2).await;
    let trap = rig.servers.trap(0, Mishap::HoldRequest, deletes_record);

    let (round, ()) = join!(timeout(SOON, late.round()), async {
        timeout(SOON, trap.sprung()).await.expect("the record leaves");
        other.ledger.erase(request(1).key).await.unwrap();
        drop(trap);
    });

    round.expect("the round ends");
    assert!(!late.has_record(2).await);
    assert!(completed(begin(&other.any, request(1)).await).response.is_erased());
}

/// The store's copy would stay, and would be replayed later.
#[tokio::test(start_paused = true)]
async fn a_gateway_without_the_store_neither_erases_nor_releases_a_response_that_may_have_a_copy() {
    let (rig, store) = (Rig::start(), Arc::new(Memory::new()));
    let without = start(rig.settings(0)).await;
    let mut mover = start(with_store(rig.settings(1), &store, BY_HAND)).await;
    mover.complete(1).await;
    mover.round().await;
    let record = completed(begin(&without.any, request(1)).await);

    let release = Amendment::ReleaseCompleted { is_event: true };
    let released = without.ledger.amend(request(1).key, record.token, release).await;
    let erased = without.ledger.erase(request(1).key).await;

    assert!(matches!(released, Err(EraseError::Unsupported(_))), "{released:?}");
    assert!(matches!(erased, Err(EraseError::Unsupported(_))), "{erased:?}");
    assert_eq!(completed(begin(&without.any, request(1)).await), record);
}

/// An operator can only give the store up if it gets no more responses.
#[tokio::test(start_paused = true)]
async fn no_response_leaves_once_moving_is_turned_off() {
    let (rig, store) = (Rig::start(), Arc::new(Memory::new()));
    let pace = Pace { moves: false, ..BY_HAND };
    let mut gateway = start(with_store(rig.settings(0), &store, pace)).await;
    gateway.complete(1).await;

    gateway.round().await;

    assert!(gateway.has_record(1).await);
}

#[tokio::test(start_paused = true)]
async fn a_store_with_responses_is_not_given_up_from_a_machine_whose_clock_is_ahead() {
    let (rig, store) = (Rig::start(), Arc::new(Memory::new()));
    let settings = with_store(rig.settings(0), &store, BY_HAND);
    let mut gateway = start(settings.clone()).await;
    gateway.complete(1).await;
    gateway.round().await;

    let clock = Clock::following_tokio(rig.clock.wall().after(2 * COMPLETED));
    let left = leave_store(&Settings { clock, ..settings }).await;

    assert!(matches!(left, Err(RecordsError::InUse)), "{left:?}");
}
