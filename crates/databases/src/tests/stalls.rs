//! Writes that are applied long after their stamps.

use std::{cell::RefCell, sync::Arc, time::Duration};

use oncegate_ledger::{
    Ledger, stall_suite,
    suite::{
        Harness,
        requests::{answer, begin, completed, executing, owner},
        stalls::{
            self, KEPT_IF_REFUSED, STALL, StallHarness, WINDOW, brief, form, form_blocking,
            is_replayed_for,
        },
    },
};
use tokio::{join, time::sleep};

use super::{
    Fresh, StoreHarness,
    harness::{Gateway, SECOND, World},
    memory::{Cluster, Fault, Link},
};
use crate::{Driver, accept_loss};

struct Hanging;

thread_local! {
    /// That of the test's gateway. The harness knows only a driver.
    static LINK: RefCell<Option<Link>> = const { RefCell::new(None) };
}

impl Fresh for Hanging {
    const IS_PAUSED: bool = true;

    async fn fresh() -> Arc<dyn Driver> {
        let link = Cluster::new().link();
        LINK.set(Some(link.clone()));
        Arc::new(link)
    }
}

impl StallHarness for StoreHarness<Hanging> {
    async fn stalled(&self, write: impl Future<Output = ()> + Send) {
        LINK.with_borrow(|link| link.as_ref().unwrap().plan().stall = Some(STALL));
        join!(write, sleep(STALL));
        while self.ledger().health().is_err() {
            sleep(SECOND / 100).await;
        }
    }
}

stall_suite!(contract, StoreHarness<Hanging>, start_paused = true);

const LONG_WINDOW: Duration = Duration::from_mins(2);

/// A response is written at the end of an `outage`, during which its gateway dies. Returns another gateway.
async fn after_a_fatal_outage(outage: Duration) -> Gateway {
    let world = World::new().await;
    let (dying, other) = join!(world.gateway(), world.gateway());
    let mut request = brief(1);
    request.retention.completed = LONG_WINDOW;
    let hold = executing(&dying.ledger, request).await;
    dying.link.plan().stall = Some(outage);
    join!(sleep(outage), async {
        hold.commit(answer("paid")).await.unwrap_err();
        dying.shared.stop();
    });
    other.ready().await;
    // Until the dead session has ended, its clock holds back each expiry.
    sleep(60 * SECOND).await;
    other
}

#[tokio::test(start_paused = true)]
async fn a_late_response_is_kept_for_its_window_although_its_gateway_has_died() {
    let other = after_a_fatal_outage(150 * SECOND).await;

    completed(begin(&other.ledger, brief(1)).await);
    sleep(LONG_WINDOW).await;
    owner(begin(&other.ledger, brief(1)).await);
}

#[tokio::test(start_paused = true)]
async fn the_sweeper_leaves_a_response_that_arrives_minutes_after_its_expiry() {
    let other = after_a_fatal_outage(480 * SECOND).await;

    completed(begin(&other.ledger, brief(1)).await);
}

#[tokio::test(start_paused = true)]
async fn a_write_back_keeps_the_new_stamp_of_a_late_response() {
    let world = World::new().await;
    let gateway = world.gateway().await;
    let hold = executing(&gateway.ledger, brief(1)).await;
    gateway.link.plan().stall = Some(STALL);
    let (_, standby) = join!(hold.commit(answer("paid")), async {
        sleep(SECOND).await;
        gateway.cut();
        sleep(STALL).await;
        world.cluster.backup()
    });
    gateway.heal();
    sleep(2 * SECOND).await;

    world.cluster.fail_over_to(standby);
    sleep(WINDOW / 3).await;

    let later = world.gateway().await;
    let record = completed(begin(&later.ledger, brief(1)).await);
    assert!(!later.shared.remaining(&record).is_zero());
}

#[tokio::test(start_paused = true)]
async fn a_new_gateway_ends_a_confirmed_window_on_time() {
    for stall in [None, Some(STALL)] {
        let world = World::new().await;
        let gateway = world.gateway().await;
        let hold = executing(&gateway.ledger, form()).await;
        gateway.link.plan().stall = stall;
        drop(join!(hold.commit(answer("paid")), sleep(stall.unwrap_or_default())));
        sleep(WINDOW * 2 / 3).await;

        let later = world.gateway().await;

        completed(begin(&later.ledger, form()).await);
        sleep(WINDOW / 2).await;
        owner(begin(&later.ledger, form()).await);
    }
}

#[tokio::test(start_paused = true)]
async fn a_new_gateway_keeps_a_late_response_that_its_writer_has_not_confirmed() {
    let world = World::new().await;
    let dying = world.gateway().await;
    let hold = executing(&dying.ledger, form()).await;
    dying.link.plan().stall = Some(2 * STALL);
    join!(sleep(2 * STALL + SECOND), async {
        hold.commit(answer("paid")).await.unwrap_err();
        dying.shared.stop();
    });

    let later = world.gateway().await;
    later.ready().await;

    completed(begin(&later.ledger, form()).await);
}

#[tokio::test(start_paused = true)]
async fn a_late_confirmation_leaves_the_response_of_a_later_attempt() {
    let world = World::new().await;
    let (slow, other) = join!(world.gateway(), world.gateway());
    executing(&slow.ledger, form()).await.commit(answer("first")).await.unwrap();
    slow.cut();
    sleep(3 * WINDOW).await;
    executing(&other.ledger, form()).await.commit(answer("second")).await.unwrap();

    slow.heal();
    slow.ready().await;
    sleep(SECOND).await;

    assert_eq!(completed(begin(&other.ledger, form()).await).response, answer("second"));
}

#[tokio::test(start_paused = true)]
async fn a_response_outlasts_its_window_only_if_its_client_got_an_error() {
    responses_are_kept(Some(STALL), &KEPT_IF_REFUSED[..2]).await;
    responses_are_kept(None, &[(100 * WINDOW, WINDOW)]).await;
}

#[tokio::test(start_paused = true)]
#[ignore = "is slow: run tests/run.sh"]
async fn a_response_whose_client_got_an_error_is_kept_for_an_hour_at_most() {
    responses_are_kept(Some(STALL), &KEPT_IF_REFUSED[2..]).await;
}

async fn responses_are_kept(stall: Option<Duration>, cases: &[(Duration, Duration)]) {
    for &(unknown, kept) in cases {
        let world = World::new().await;
        let (gateway, other) = join!(world.gateway(), world.gateway());
        let hold = executing(&gateway.ledger, form_blocking(unknown)).await;
        gateway.link.plan().stall = stall;

        let (ended, ()) = join!(hold.commit(answer("paid")), sleep(stall.unwrap_or_default()));

        assert_eq!(ended.is_err(), stall.is_some());
        is_replayed_for(&other.ledger, kept).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_response_that_is_stored_after_a_lost_lock_outlasts_its_window() {
    let (world, (unknown, kept)) = (World::new().await, KEPT_IF_REFUSED[1]);
    let gateway = world.gateway().await;
    let hold = executing(&gateway.ledger, form_blocking(unknown)).await.reacquire().await.unwrap();

    hold.commit(answer("paid")).await.unwrap();

    is_replayed_for(&gateway.ledger, kept).await;
}

#[tokio::test(start_paused = true)]
async fn a_form_is_judged_by_its_arrival() {
    let world = World::new().await;
    let gateway = world.gateway().await;
    stalls::a_form_is_judged_by_its_arrival(&gateway.ledger).await;
}

#[tokio::test(start_paused = true)]
async fn a_late_response_is_kept_although_an_accepted_loss_has_reused_its_version() {
    let world = World::without_write_back().await;
    let (dying, other) = join!(world.gateway(), world.gateway());
    let hold = executing(&dying.ledger, brief(1)).await;
    let backup = world.cluster.backup();
    sleep(LONG_WINDOW).await;
    world.cluster.fail_over_to(backup);
    hold.commit(answer("paid")).await.unwrap_err();
    sleep(WINDOW / 2).await;

    // The gateway reads its intent twice, and stores the response, but never renews the stamp.
    dying.link.plan().faults = vec![None, None, Some(Fault::SlowReply(WINDOW))];
    accept_loss(&world.settings(), "test").await.unwrap();
    sleep(2 * SECOND).await;
    dying.shared.stop();
    assert!(dying.link.plan().faults.is_empty());

    completed(begin(&other.ledger, brief(1)).await);
}
