//! The transaction that begins a new key is lost, refused, or gets no reply.

use std::{assert_matches, sync::Arc, time::Duration};

use oncegate_ledger::{
    Begun, Ledger, LedgerError, Operator as _,
    suite::requests::{answer, begin, completed, executing, owner, request},
};
use tokio::{join, time::sleep};
use zookeeper_client::Error;

use super::sprung;
use crate::{
    memory::traps::{Mishap, Operations, Trap, Verb},
    tests::rig::{Rig, open, paths},
};

/// Long enough for a gateway to open a new session, and to free its unsent keys.
const RECOVERY: Duration = Duration::from_secs(10);

fn begins_key(request: &Operations<'_>) -> bool {
    request.has(Verb::Create, &paths(1).record)
}

/// The reads with which a gateway finds out whether it has begun key 1: the queue, its lock, and the record.
fn later_reads() -> [(Verb, String); 3] {
    let paths = paths(1);
    [(Verb::List, paths.node), (Verb::Get, "-lock-".to_owned()), (Verb::Get, paths.record)]
}

/// Begins key 1 on host 0, and loses the reply. Then `mishap` hits the next such `read`, and `meanwhile` gets
/// the trap that has caught it.
async fn begin_in_doubt<T>(
    rig: &Rig,
    (mishap, (verb, path)): (Mishap, (Verb, String)),
    ledger: &Arc<dyn Ledger>,
    meanwhile: impl AsyncFnOnce(Trap) -> T,
) -> Result<Begun, LedgerError> {
    let lost_reply = rig.servers.trap(0, Mishap::LoseReply, begins_key);
    let (begun, _kept) = join!(ledger.begin(request(1)), async {
        sprung(&lost_reply).await;
        let read = rig.servers.trap(0, mishap, move |request| request.has(verb, &path));
        sprung(&read).await;
        meanwhile(read).await
    });
    begun
}

#[tokio::test(start_paused = true)]
async fn a_new_key_runs_once_although_its_transaction_or_the_reply_is_lost() {
    for mishap in [Mishap::LoseRequest, Mishap::LoseReply] {
        let rig = Rig::start();
        let (other, ledger) = (open(rig.settings(1)).await, rig.gateway(0).await);
        let trap = rig.servers.trap(0, mishap, begins_key);

        let hold = executing(&ledger, request(1)).await;

        assert_eq!(trap.caught(), 1);
        let shown = other.show(request(1).key).await.unwrap().expect("the key is stored");
        assert_eq!((hold.attempt(), hold.token()), (1, shown.token));
        assert_matches!(other.begin(request(1)).await, Ok(Begun::InProgress));
        hold.commit(answer("paid")).await.unwrap();
        assert_eq!(completed(other.begin(request(1)).await.unwrap()).response, answer("paid"));
    }
}

#[tokio::test(start_paused = true)]
async fn a_new_key_without_a_reply_runs_whichever_read_is_lost_next() {
    for read in later_reads() {
        let rig = Rig::start();
        let (other, ledger) = (rig.gateway(1).await, rig.gateway(0).await);

        let begun = begin_in_doubt(&rig, (Mishap::LoseRequest, read), &ledger, async |_| ()).await;

        let hold = owner(begun.unwrap());
        hold.gate().open().unwrap();
        hold.commit(answer("paid")).await.unwrap();
        assert_eq!(completed(begin(&other, request(1)).await).response, answer("paid"));
    }
}

#[tokio::test(start_paused = true)]
async fn a_new_key_without_a_reply_becomes_free_whenever_its_session_is_lost() {
    for read in later_reads() {
        let rig = Rig::start();
        let (other, ledger) = (rig.gateway(1).await, rig.gateway(0).await);
        let expire = async |held_read| {
            rig.servers.expire(0);
            held_read
        };

        let begun = begin_in_doubt(&rig, (Mishap::HoldRequest, read), &ledger, expire).await;

        assert!(matches!(begun, Err(LedgerError::SessionLostBeginning)), "{begun:?}");
        sleep(RECOVERY).await;
        assert_eq!(owner(begin(&other, request(1)).await).attempt(), 1);
    }
}

/// The lock of the first try must not stay, or it would block the second.
#[tokio::test(start_paused = true)]
async fn a_new_key_without_a_reply_begins_again_if_somebody_deletes_its_intent() {
    let rig = Rig::start();
    let (other, ledger) = (open(rig.settings(1)).await, rig.gateway(0).await);
    let by_hand = other.core.sessions.any().expect("a session");
    let read = (Verb::Get, paths(1).record);
    let delete = async |held_read| {
        by_hand.client.delete(&paths(1).record).await.unwrap();
        drop(held_read);
    };

    let begun = begin_in_doubt(&rig, (Mishap::HoldRequest, read), &ledger, delete).await;

    owner(begun.unwrap()).commit(answer("paid")).await.unwrap();
    completed(other.begin(request(1)).await.unwrap());
}

#[tokio::test(start_paused = true)]
async fn a_new_key_runs_although_somebody_has_deleted_its_shard() {
    let rig = Rig::start();
    let ledger = open(rig.settings(0)).await;
    let by_hand = ledger.core.sessions.any().expect("a session");
    by_hand.client.delete(&paths(1).shard).await.unwrap();

    let begun = ledger.begin(request(1)).await;

    owner(begun.unwrap());
}

#[tokio::test(start_paused = true)]
async fn a_new_key_that_the_servers_refuse_fails_with_their_reason_and_stays_free() {
    let rig = Rig::start();
    let ledger = rig.gateway(0).await;
    let quota = rig.servers.trap_each(0, Mishap::Refuse(Error::QuotaExceeded), begins_key);

    let error = ledger.begin(request(1)).await.unwrap_err();

    assert!(matches!(error, LedgerError::Unavailable { .. }), "{error:?}");
    assert!(error.to_string().contains("quota"), "{error}");
    drop(quota);
    assert_eq!(owner(begin(&ledger, request(1)).await).attempt(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_new_key_becomes_free_if_its_gateway_stops_before_the_reply() {
    let rig = Rig::start();
    let (other, ledger) = (rig.gateway(1).await, rig.gateway(0).await);
    let late_reply = rig.servers.trap(0, Mishap::HoldReply, begins_key);
    let stop = async {
        sprung(&late_reply).await;
        join!(ledger.close(), async {
            sleep(Duration::from_secs(2)).await;
            drop(late_reply);
        })
    };

    let (begun, _) = join!(ledger.begin(request(1)), stop);

    begun.expect_err("the gateway stops");
    assert_eq!(owner(begin(&other, request(1)).await).attempt(), 1);
}
