//! The end of an attempt is stored although single requests fail, and leaves no lock behind.

use std::{sync::Arc, time::Duration};

use oncegate_core::domain::{Annex, Cause, ReplacedKey, StoredBody, StoredResponse};
use oncegate_ledger::{
    Begin, DecideError, EndError, Ended, Ledger, Operator,
    suite::{
        operator::CALL,
        requests::{
            answer, begin, completed, executing, owner, patient, request, takeover, unknown,
        },
        stalls::form,
    },
};
use tokio::{
    join,
    time::{Instant, sleep, timeout},
};
use zookeeper_client::Error;

use super::{
    harness::TICK,
    rig::{Rig, open, paths},
};
use crate::{
    Settings, ZooKeeper,
    attempt::reconcile::reconcile,
    memory::traps::{Mishap, Operations, Verb},
};

async fn start() -> (Rig, Arc<ZooKeeper>, Arc<dyn Ledger>) {
    let rig = Rig::start();
    let zookeeper = open(rig.settings(0)).await;
    (rig, Arc::clone(&zookeeper), zookeeper)
}

/// Fails unless `future` ends within a minute.
pub(super) async fn soon<F: Future>(future: F) -> F::Output {
    timeout(Duration::from_mins(1), future).await.expect("the wait ends")
}

/// Whether a request changes or deletes the record of a key.
pub(super) fn is_end(operations: &Operations<'_>) -> bool {
    operations.has(Verb::Set, "/record") || operations.has(Verb::Delete, "/record")
}

/// A response whose body has this many bytes.
pub(super) fn large(bytes: usize) -> StoredResponse {
    StoredResponse { body: StoredBody::Kept(vec![b'a'; bytes].into()), ..answer("") }
}

#[tokio::test(start_paused = true)]
async fn a_released_key_leaves_no_node_and_can_begin_again_at_once() {
    let (rig, zookeeper, ledger) = start().await;
    for request in [|| request(1), form] {
        let node = zookeeper.core.layout.key(&request().key).node;
        let hold = owner(begin(&ledger, request()).await);

        hold.release().await.unwrap();

        assert!(rig.servers.node(&node).is_none());
        assert_eq!(owner(begin(&ledger, request()).await).attempt(), 1);
    }
}

#[tokio::test(start_paused = true)]
async fn a_declined_resend_frees_a_key_whose_attempts_all_had_the_same_uuid() {
    let (_rig, _, ledger) = start().await;
    let annex = Annex { replaced: Some(ReplacedKey::random()), ..Annex::default() };
    let replaced = || Begin { annex: annex.clone().shared(), ..takeover(1, 2) };
    executing(&ledger, replaced()).await.abandon(Cause::TimedOut).await.unwrap();
    let resend = executing(&ledger, replaced()).await;

    assert!(resend.replacement().unwrap().decline());
    let ended = resend.release().await;

    assert!(matches!(ended, Ok(Ended::Released)), "{ended:?}");
    assert_eq!(owner(begin(&ledger, request(1)).await).attempt(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_short_refusal_only_delays_a_response() {
    let (rig, zookeeper, ledger) = start().await;
    let hold = executing(&ledger, request(1)).await;
    let refusal = rig.servers.trap_each(0, Mishap::Refuse(Error::Throttled), is_end);
    let recovery = async {
        sleep(zookeeper.core.settings.timeout / 2).await;
        drop(refusal);
    };

    let (ended, ()) = join!(biased; soon(hold.commit(answer("paid"))), recovery);

    assert!(matches!(ended, Ok(Ended::Completed(_))), "{ended:?}");
}

#[tokio::test(start_paused = true)]
async fn a_long_refusal_is_reported_in_time_and_the_response_is_still_stored_after_it() {
    let (rig, patience) = (Rig::start(), Duration::from_secs(2));
    let ledger: Arc<dyn Ledger> = open(Settings { timeout: patience, ..rig.settings(0) }).await;
    let hold = executing(&ledger, request(1)).await;
    let refusal = rig.servers.trap_each(0, Mishap::Refuse(Error::QuotaExceeded), is_end);
    let refused_since = Instant::now();

    let ended = soon(hold.commit(answer("paid"))).await;

    let Err(EndError::NotStored { reason }) = ended else { panic!("{ended:?}") };
    assert!(reason.contains("quota"), "{reason}");
    let waited = refused_since.elapsed();
    assert!((patience..patience + TICK).contains(&waited), "{waited:?}");
    // With its pauses, the gateway sends about 40 tries. Without them, it would flood the servers.
    assert!(refusal.caught() < 200, "{} tries", refusal.caught());
    // From now on, it tries about once a second.
    sleep(Duration::from_secs(30)).await;
    assert!(refusal.caught() < 300, "{} tries", refusal.caught());

    drop(refusal);
    sleep(2 * patience).await;

    assert_eq!(completed(begin(&ledger, request(1)).await).response, answer("paid"));
}

#[tokio::test(start_paused = true)]
async fn a_large_response_keeps_its_body_if_its_connection_breaks_for_other_reasons() {
    let (rig, _, ledger) = start().await;
    let hold = executing(&ledger, request(1)).await;
    let _losses = [(); 3].map(|()| rig.servers.trap(0, Mishap::LoseRequest, is_end));

    soon(hold.commit(large(40_000))).await.unwrap();

    assert_eq!(completed(begin(&ledger, request(1)).await).response, large(40_000));
}

/// Real servers close the connection if a request exceeds their `jute.maxbuffer`.
#[tokio::test(start_paused = true)]
async fn a_response_that_is_too_large_for_the_servers_is_stored_without_its_body() {
    let (rig, _, ledger) = start().await;
    let hold = executing(&ledger, request(1)).await;
    // A trap sees only paths. The gateway tests a size with a long path, so the trap takes each end for too
    // large until the gateway has had the chance to learn the limit.
    let (too_long, mut is_limit_known, mut ends) = ("x".repeat(30_000), false, 0);
    let _limit = rig.servers.trap_each(0, Mishap::LoseRequest, move |operations| {
        let is_too_long = operations.touch(&too_long);
        is_limit_known |= is_too_long;
        ends += u8::from(is_end(operations));
        // A gateway that never tests the size gets through at last, so that the test fails and doesn't hang.
        is_too_long || (is_end(operations) && !is_limit_known && ends < 10)
    });

    soon(hold.commit(large(40_000))).await.unwrap();

    let replay = completed(begin(&ledger, request(1)).await);
    assert_eq!(replay.response, StoredResponse { body: StoredBody::Dropped, ..answer("") });
}

#[tokio::test(start_paused = true)]
async fn a_client_gets_its_response_although_the_gateway_finds_the_lock_gone_before_the_reply() {
    let (rig, zookeeper, ledger) = start().await;
    let hold = executing(&ledger, request(1)).await;
    let session = zookeeper.core.sessions.usable(&request(1).key).unwrap();
    let _loss = rig.servers.trap(0, Mishap::LoseReply, is_end);
    let refusal = rig.servers.trap_each(0, Mishap::Refuse(Error::Throttled), is_end);
    let comparison = async {
        soon(refusal.sprung()).await;
        reconcile(&zookeeper.core, &session).await.unwrap();
        sleep(TICK).await;
        drop(refusal);
    };

    let (ended, ()) = join!(biased; soon(hold.commit(answer("paid"))), comparison);

    assert!(matches!(ended, Ok(Ended::Completed(_))), "{ended:?}");
}

#[tokio::test(start_paused = true)]
async fn a_record_that_was_changed_by_hand_is_not_overwritten_and_loses_its_lock() {
    let (rig, zookeeper, ledger) = start().await;
    let hold = executing(&ledger, request(1)).await;
    let session = zookeeper.core.sessions.usable(&request(1).key).unwrap();
    let (data, stat) = rig.servers.node(&paths(1).record).unwrap();
    session.client.replace(&paths(1).record, &data, stat.version).await.unwrap();

    let ended = soon(hold.commit(answer("paid"))).await;

    assert_eq!(ended.unwrap_err(), EndError::LockLost);
    unknown(begin(&ledger, request(1)).await);
}

#[tokio::test(start_paused = true)]
async fn a_key_whose_response_cannot_be_stored_is_listed_as_unknown() {
    for loses_session in [false, true] {
        let (rig, zookeeper, ledger) = start().await;
        let hold = executing(&ledger, request(1)).await;
        // Taking the lock again also writes the record, but deletes no lock.
        let refusal = rig.servers.trap_each(0, Mishap::Refuse(Error::Throttled), |operations| {
            is_end(operations) && operations.has(Verb::Delete, "-lock-")
        });
        let change_by_hand = async {
            if loses_session {
                rig.servers.expire(0);
            }
            // The search that follows a lost session finds the key in progress.
            sleep(Duration::from_secs(15)).await;
            let session = zookeeper.core.sessions.any().unwrap();
            let (data, stat) = rig.servers.node(&paths(1).record).unwrap();
            session.client.replace(&paths(1).record, &data, stat.version).await.unwrap();
            drop(refusal);
        };

        let (ended, ()) = join!(biased; soon(hold.commit(answer("paid"))), change_by_hand);
        sleep(Duration::from_secs(3)).await;

        ended.unwrap_err();
        assert_eq!(zookeeper.unsettled().await.unwrap(), [request(1).key], "{loses_session}");
    }
}

// ZOOKEEPER-2355: a server kept a lock node after its session had ended.
#[tokio::test(start_paused = true)]
async fn a_lock_that_outlived_every_call_is_taken_by_force_and_leaves_the_key_unknown() {
    let (rig, zookeeper, first) = start().await;
    let second = rig.gateway(1).await;
    let hold = executing(&first, request(1)).await;
    let key = request(1).key;
    sleep(CALL).await;
    let too_early = zookeeper.force(key, Some(hold.token()), CALL).await;
    assert!(matches!(too_early, Err(DecideError::NotForced { .. })), "{too_early:?}");

    sleep(zookeeper.core.settings.ensemble.session_timeout + TICK).await;
    zookeeper.force(key, Some(hold.token()), CALL).await.unwrap();

    unknown(begin(&second, patient(1)).await);
    assert_eq!(soon(hold.commit(answer("late"))).await.unwrap_err(), EndError::LockLost);
    unknown(begin(&second, patient(1)).await);
}
