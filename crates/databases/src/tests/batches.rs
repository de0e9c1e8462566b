//! Batches that are lost, late, slow, shared or refused.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU32, Ordering},
    },
    time::Duration,
};

use oncegate_core::domain::{Annex, Cause, ReplacedKey};
use oncegate_ledger::{
    Begin, Begun, EndError, Ledger, LedgerError,
    suite::{
        caller_limit::{refuses_only_new_keys, takes_new_keys},
        requests::{
            answer, begin, completed, executing, owner, patient, request, takeover, unknown,
        },
    },
};
use tokio::{
    task::JoinSet,
    time::{Instant, sleep, timeout},
};
use uuid::Uuid;

use super::{
    harness::{SECOND, SESSION_TIMEOUT, World},
    memory::Fault,
};

const FAULTS: [Fault; 6] = [
    Fault::LostRequest,
    Fault::LostReply,
    Fault::Late(Duration::ZERO),
    Fault::Late(Duration::from_secs(30)),
    Fault::SlowReply(Duration::from_secs(30)),
    Fault::Busy,
];

/// Runs the key if it can, as a gateway does.
async fn pay(ledger: &Arc<dyn Ledger>, runs: &AtomicU32) {
    let Ok(Begun::Owner(hold)) = ledger.begin(patient(1)).await else { return };
    if hold.gate().open().is_ok() {
        runs.fetch_add(1, Ordering::Relaxed);
        drop(hold.commit(answer("receipt")).await);
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "is slow: run tests/run.sh"]
async fn a_key_runs_once_and_keeps_its_answer_whichever_two_batches_fail() {
    let faults = || FAULTS.into_iter().map(Some).chain([None]);
    for (first, second) in faults().flat_map(|first| faults().map(move |second| (first, second))) {
        for good in 0..3 {
            pay_despite(first, good, second).await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_key_runs_once_and_keeps_its_answer_however_its_first_batch_fails() {
    for fault in FAULTS {
        pay_despite(Some(fault), 0, None).await;
    }
}

/// Pays at two gateways. One of them has two faults, with `good` batches between them.
async fn pay_despite(first: Option<Fault>, good: usize, second: Option<Fault>) {
    let (world, runs) = (World::new().await, AtomicU32::new(0));
    let (one, other) = tokio::join!(world.gateway(), world.gateway());
    one.link.plan().faults = [vec![first], vec![None; good], vec![second]].concat();

    tokio::join!(pay(&one.ledger, &runs), async {
        sleep(Duration::from_millis(5)).await;
        pay(&other.ledger, &runs).await;
    });
    sleep(Duration::from_secs(35)).await;
    pay(&other.ledger, &runs).await;

    assert_eq!(runs.into_inner(), 1, "{first:?}, {good} good, {second:?}");
    assert_eq!(completed(begin(&other.ledger, request(1)).await).response, answer("receipt"));
}

#[tokio::test(start_paused = true)]
#[ignore = "is slow: run tests/run.sh"]
async fn a_begin_that_is_cancelled_at_any_moment_leaves_the_key_free() {
    for fault in [None, Some(Fault::LostReply), Some(Fault::Late(Duration::from_millis(3)))] {
        for millis in 0..30 {
            let world = World::new().await;
            let gateway = world.gateway().await;
            gateway.link.plan().faults = vec![fault];

            drop(timeout(Duration::from_millis(millis), gateway.ledger.begin(request(1))).await);

            assert_eq!(owner(begin(&gateway.ledger, patient(1)).await).attempt(), 1);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn an_intent_whose_reply_was_lost_in_an_outage_is_freed_by_the_next_session() {
    let world = World::new().await;
    let (one, other) = tokio::join!(world.gateway(), world.gateway());
    one.link.plan().faults = vec![Some(Fault::LostReply)];

    let (refused, ()) = tokio::join!(one.ledger.begin(request(1)), async {
        sleep(Duration::from_millis(2)).await;
        one.cut();
    });

    assert!(matches!(refused, Err(LedgerError::Unavailable { .. })), "{refused:?}");
    unknown(begin(&other.ledger, patient(1)).await);
    one.heal();
    sleep(2 * SECOND).await;
    assert_eq!(owner(begin(&other.ledger, request(1)).await).attempt(), 1);
}

#[tokio::test(start_paused = true)]
async fn an_answer_is_stored_when_the_store_is_back() {
    let world = World::new().await;
    let gateway = world.gateway().await;
    let hold = executing(&gateway.ledger, request(1)).await;
    gateway.cut();

    let started = Instant::now();
    let refused = hold.commit(answer("receipt")).await;

    assert!(matches!(refused, Err(EndError::NotStored { .. })), "{refused:?}");
    assert_eq!(started.elapsed(), SESSION_TIMEOUT);
    sleep(10 * SESSION_TIMEOUT).await;
    gateway.heal();
    assert_eq!(completed(begin(&gateway.ledger, patient(1)).await).response, answer("receipt"));
}

#[tokio::test(start_paused = true)]
async fn keys_that_arrive_together_share_batches() {
    let world = World::new().await;
    let gateway = world.gateway_with(|settings, _| settings.options.sessions = 1).await;
    let mut begins = JoinSet::new();
    for key in 0..130 {
        let ledger = Arc::clone(&gateway.ledger);
        begins.spawn(async move { executing(&ledger, request(key)).await });
    }

    let holds = begins.join_all().await;

    let sizes = gateway.link.plan().sizes.clone();
    assert_eq!(sizes.iter().sum::<usize>(), holds.len());
    assert!(sizes[0] <= 64 && sizes.len() <= 4, "{sizes:?}");
}

#[tokio::test(start_paused = true)]
async fn a_full_store_refuses_new_keys_but_stores_and_replays_answers() {
    let world = World::new().await;
    let gateway = world.gateway_with(|settings, _| settings.options.sessions = 1).await;
    let hold = executing(&gateway.ledger, request(1)).await;
    world.cluster.servers()[0].is_full = true;

    let (refused, stored) =
        tokio::join!(gateway.ledger.begin(request(2)), hold.commit(answer("receipt")));

    assert!(matches!(refused, Err(LedgerError::Overloaded { .. })), "{refused:?}");
    stored.unwrap();
    completed(begin(&gateway.ledger, request(1)).await);
    world.cluster.servers()[0].is_full = false;
    owner(begin(&gateway.ledger, request(2)).await);
}

#[tokio::test(start_paused = true)]
async fn a_nearly_full_store_takes_no_new_key_of_a_caller_over_its_limit() {
    let world = World::new().await;
    let gateway = world.gateway().await;
    for (size, capacity) in [(790, Some(1000)), (1 << 40, None)] {
        world.cluster.servers()[0].status.size = size;
        world.cluster.servers()[0].status.capacity = capacity;
        sleep(2 * SECOND).await;
        takes_new_keys(&gateway.ledger).await;
    }

    world.cluster.servers()[0].status.size = 810;
    world.cluster.servers()[0].status.capacity = Some(1000);
    sleep(2 * SECOND).await;
    refuses_only_new_keys(&gateway.ledger).await;
}

#[tokio::test(start_paused = true)]
async fn a_lone_request_waits_for_one_batch_at_each_end() {
    let world = World::new().await;
    let gateway = world.gateway_with(|settings, _| settings.options.sessions = 1).await;
    sleep(SECOND / 2).await;

    let started = Instant::now();
    for key in 0..10 {
        executing(&gateway.ledger, request(key)).await.commit(answer("receipt")).await.unwrap();
    }

    assert_eq!(started.elapsed(), 10 * 2 * Duration::from_millis(2));
}

#[tokio::test(start_paused = true)]
async fn an_end_that_keeps_failing_is_sent_at_most_four_times_a_second() {
    let world = World::new().await;
    let gateway = world.gateway().await;
    let hold = executing(&gateway.ledger, request(1)).await;
    gateway.link.plan().faults = vec![Some(Fault::LostRequest)];
    gateway.link.plan().repeats = true;

    hold.commit(answer("receipt")).await.unwrap_err();

    let sent = gateway.link.plan().sizes.len() as u64;
    assert!(sent <= 4 * SESSION_TIMEOUT.as_secs() + 6, "{sent}");
}

#[tokio::test(start_paused = true)]
async fn a_resend_that_the_api_declines_frees_its_key_although_a_batch_is_lost() {
    let world = World::new().await;
    let gateway = world.gateway().await;
    let replaced = Some(ReplacedKey { uuid: Uuid::new_v4(), attempts: 1 });
    let attempt =
        || Begin { annex: Annex { replaced, ..Annex::default() }.shared(), ..takeover(1, 2) };
    executing(&gateway.ledger, attempt()).await.abandon(Cause::TimedOut).await.unwrap();
    let resend = executing(&gateway.ledger, attempt()).await;
    gateway.link.plan().faults = vec![Some(Fault::LostRequest)];

    assert!(resend.replacement().unwrap().decline());
    resend.release().await.unwrap();

    assert_eq!(owner(begin(&gateway.ledger, request(1)).await).attempt(), 1);
}

#[tokio::test(start_paused = true)]
async fn an_intent_that_arrives_after_its_request_is_over_blocks_no_key() {
    let world = World::new().await;
    let gateway = world.gateway().await;
    gateway.link.plan().faults = vec![Some(Fault::Late(3 * SECOND))];
    owner(begin(&gateway.ledger, request(1)).await).release().await.unwrap();

    sleep(5 * SECOND).await;

    owner(begin(&gateway.ledger, request(1)).await);
}
