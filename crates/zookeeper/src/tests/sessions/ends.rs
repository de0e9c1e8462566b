//! The end of a session or of a lock costs no more than it must.

use std::{pin::pin, sync::Arc, time::Duration};

use oncegate_ledger::{
    Begin, Begun, Ended, Hold, Ledger, Takeover,
    suite::requests::{answer, begin, completed, executing, owner, patient, request, unknown},
};
use tokio::time::{sleep, timeout};

use super::{
    SECOND, STEP, TICK, TIMEOUT, gateway, is_heartbeat, is_open, lapse, refuse_heartbeats,
    rig_with, settings, within,
};
use crate::{
    Settings, accept_ledger_loss,
    attempt::reconcile::reconcile,
    memory::{
        Fault,
        traps::{Mishap, Verb},
    },
    paths::Layout,
    record_store::memory::Memory,
    tests::{
        harness::AT_ONCE,
        rig::{ROOT, Rig, open, paths},
    },
};

/// What a gateway has just gone through. Other gateways may have gone through worse.
#[derive(Clone, Copy, Debug)]
enum Trouble {
    LapsedLease,
    LongOutage,
    SlowStart,
}

/// Starts a gateway on host 1, and returns it once it has a lease after `trouble`.
async fn gateway_after(rig: &Rig, trouble: Trouble) -> Arc<dyn Ledger> {
    let start = async || gateway(settings(rig, 1)).await.0;
    let ledger = match trouble {
        Trouble::LapsedLease => {
            let ledger = start().await;
            drop(lapse(rig, 1, &ledger).await);
            ledger
        }
        Trouble::LongOutage => {
            let ledger = start().await;
            rig.servers.cause(Fault::CutOff { host: 1 });
            sleep(4 * TIMEOUT).await;
            rig.servers.heal(Fault::CutOff { host: 1 });
            ledger
        }
        Trouble::SlowStart => {
            rig.servers.cause(Fault::Slow { host: 1, by: 4 * STEP });
            start().await
        }
    };
    assert!(within(TIMEOUT, || ledger.health().is_ok()).await, "no lease after {trouble:?}");
    ledger
}

#[tokio::test(start_paused = true)]
async fn after_trouble_a_gateway_gives_the_others_one_session_timeout_to_free_their_unsent_keys() {
    for trouble in [Trouble::LapsedLease, Trouble::LongOutage, Trouble::SlowStart] {
        let rig = rig_with(TICK);
        let (absent, _) = gateway(settings(&rig, 0)).await;
        let _unsent = owner(begin(&absent, request(1)).await);
        rig.servers.cause(Fault::CutOff { host: 0 });
        rig.servers.expire(0);

        let ledger = gateway_after(&rig, trouble).await;

        sleep(TIMEOUT * 3 / 4).await;
        let early = begin(&ledger, request(1)).await;
        assert!(matches!(early, Begun::InProgress), "{trouble:?}: {early:?}");
        sleep(TIMEOUT / 4).await;
        unknown(begin(&ledger, request(1)).await);
    }
}

#[tokio::test(start_paused = true)]
async fn a_session_that_is_given_up_keeps_its_lock_just_until_its_response_is_in_the_queue() {
    let rig = rig_with(TICK);
    let (ledger, session) = gateway(settings(&rig, 0)).await;
    let (other, _) = gateway(settings(&rig, 1)).await;
    let hold = executing(&ledger, request(1)).await;
    let retry = Begin { takeover: Takeover::UpTo(2), ..patient(1) };
    let retry = tokio::spawn(async move { begin(&other, retry).await });

    let refusal = refuse_heartbeats(&rig, 0);
    timeout(2 * TIMEOUT, session.lost.cancelled()).await.expect("the session is given up");
    drop(refusal);
    sleep(SECOND).await;
    let stored = timeout(2 * SECOND, hold.commit(answer("paid"))).await;

    assert_eq!(completed(retry.await.unwrap()).response, answer("paid"));
    stored.expect("the former lock goes as soon as nobody needs it").unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_payment_goes_on_with_another_session_once_the_history_has_changed() {
    let rig = rig_with(TICK);
    let (ledger, session) = gateway(settings(&rig, 0)).await;
    let running = executing(&ledger, request(1)).await;
    let path = Layout::new(ROOT).history();
    let (head, stat) = rig.servers.node(&path).unwrap();

    // A stop of the ledger changes this node, and so does an operator who accepts a loss.
    session.client.replace(&path, &head, stat.version).await.unwrap();

    owner(begin(&ledger, request(2)).await);
    timeout(STEP, running.lost()).await.expect("the call of the former session is aborted");
}

#[tokio::test(start_paused = true)]
async fn a_session_whose_heartbeat_node_is_gone_is_replaced_before_its_lease_ends() {
    let rig = rig_with(TICK);
    let (ledger, session) = gateway(settings(&rig, 0)).await;
    let running = executing(&ledger, request(1)).await;

    session.client.delete(&session.heartbeat_path).await.unwrap();

    timeout(2 * SECOND, running.lost()).await.expect("the call is aborted");
    owner(begin(&ledger, request(2)).await);
}

#[tokio::test(start_paused = true)]
async fn a_call_whose_lock_has_vanished_is_aborted_and_the_others_go_on() {
    let rig = rig_with(TICK);
    let (ledger, session) = gateway(settings(&rig, 0)).await;
    let robbed = executing(&ledger, request(1)).await;
    let spared = executing(&ledger, request(2)).await;

    session.client.delete(&robbed.place().unwrap().path).await.unwrap();

    timeout(3 * TIMEOUT, robbed.lost()).await.expect("the call is aborted");
    assert!(!robbed.may_go_on());
    assert!(spared.may_go_on() && is_open(&rig, &session));
}

#[tokio::test(start_paused = true)]
async fn a_lock_that_its_own_commit_has_deleted_does_not_cost_the_client_its_response() {
    let rig = rig_with(TICK);
    let (ledger, session) = gateway(settings(&rig, 0)).await;
    let hold = executing(&ledger, request(1)).await;
    let record = paths(1).record;
    let commit = rig.servers.trap(0, Mishap::LoseReply, move |it| it.has(Verb::Set, &record));

    // The regular search for vanished locks begins before the commit, and lists the nodes after it.
    let expected = session.attempts_with_lock();
    let search = async {
        commit.sprung().await;
        session.lock_vanished(expected[0]);
    };
    let both = async { tokio::join!(biased; search, hold.commit(answer("paid"))) };
    let ((), ended) = timeout(TIMEOUT, both).await.unwrap();

    assert!(matches!(ended, Ok(Ended::Completed(_))), "{ended:?}");
}

#[tokio::test(start_paused = true)]
async fn a_payment_that_gets_its_lock_during_the_search_for_vanished_ones_is_not_aborted() {
    let rig = rig_with(TICK);
    let zookeeper = open(settings(&rig, 0)).await;
    let (core, ledger) = (&zookeeper.core, Arc::clone(&zookeeper) as Arc<dyn Ledger>);
    let session = core.sessions.any().unwrap();
    let mut first = pin!(executing(&ledger, request(1)));
    let mut second = pin!(executing(&ledger, request(2)));
    let mut search = pin!(reconcile(core, &session));
    let record = paths(1).record;
    let held = rig.servers.trap(0, Mishap::HoldReply, move |it| it.has(Verb::Create, &record));
    // Both keys are read. Then the second transaction waits for the reply to the first, so the search
    // overtakes it.
    timeout(Duration::ZERO, &mut second).await.unwrap_err();
    timeout(STEP, &mut first).await.unwrap_err();
    timeout(STEP, &mut second).await.unwrap_err();
    timeout(STEP, &mut search).await.unwrap_err();

    drop(held);
    let holds = timeout(TIMEOUT, async { [first.await, second.await] }).await.unwrap();
    timeout(TIMEOUT, search).await.unwrap().unwrap();

    assert!(holds.iter().all(Hold::may_go_on));
}

#[tokio::test(start_paused = true)]
async fn a_gateway_with_a_record_store_takes_keys_again_once_a_wiped_ledger_is_accepted() {
    let rig = rig_with(TICK);
    let empty = rig.servers.backup();
    let records = Some((Arc::new(Memory::new()) as _, AT_ONCE));
    let settings = Settings { records, ..settings(&rig, 0) };
    let (ledger, _) = gateway(settings.clone()).await;
    executing(&ledger, request(1)).await.commit(answer("paid")).await.unwrap();
    sleep(SECOND).await;
    rig.servers.restore(empty);
    sleep(TIMEOUT).await;
    ledger.begin(request(2)).await.unwrap_err();

    accept_ledger_loss(&settings, "the disks are gone").await.unwrap();

    assert!(within(TIMEOUT, || ledger.health().is_ok()).await, "no session");
    owner(begin(&ledger, request(2)).await);
    assert_eq!(completed(begin(&ledger, request(1)).await).response, answer("paid"));
}

/// After a lost reply, a request relies on this to know that its write is no longer on its way.
#[tokio::test(start_paused = true)]
async fn only_a_heartbeat_that_was_sent_later_ends_a_barrier_unless_the_session_is_lost() {
    let rig = rig_with(TICK);
    let (_ledger, session) = gateway(settings(&rig, 0)).await;
    let earlier = rig.servers.trap(0, Mishap::HoldReply, is_heartbeat);
    timeout(TIMEOUT, earlier.sprung()).await.unwrap();
    let _later = refuse_heartbeats(&rig, 0);

    let mut barrier = pin!(session.barrier());
    assert!(timeout(STEP, &mut barrier).await.is_err());
    drop(earlier);

    assert_eq!(timeout(2 * TIMEOUT, barrier).await, Ok(false));
}
