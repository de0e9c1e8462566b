//! The second write of a response, which restarts or extends its retention.

use std::{future::ready, sync::Arc, time::Duration};

use oncegate_core::domain::{AttemptId, FencingToken, Record, Retention};
use oncegate_ledger::{
    Begin, Ended, Hold, Ledger,
    suite::{
        requests::{answer, begin, completed, executing, owner, request},
        stalls::{STALL, WINDOW, brief, form, form_blocking, is_replayed_for},
    },
};
use tokio::{join, time::sleep};
use zookeeper_client::{CreateMode, Error};

use super::{
    ends::{is_end, soon},
    harness::{TICK, stamped},
    rig::{ROOT, Rig, open, paths},
};
use crate::{
    attempt::lock::Lock,
    memory::{
        Fault,
        traps::{Mishap, Verb},
    },
    paths::Layout,
};

const CUT_OFF: Fault = Fault::CutOff { host: 0 };

/// A reply that takes this long is late for a retention of [`WINDOW`].
const LATE: Duration = Duration::from_millis(1700);

/// Enough for a gateway to finish what it does in the background, even if it has to connect again.
const SETTLED: Duration = Duration::from_secs(3);

/// Stores a response whose reply takes `delay`, and returns the record that the client gets.
async fn commit_slowly(rig: &Rig, hold: Hold, delay: Duration) -> Arc<Record> {
    let trap = rig.servers.trap(0, Mishap::HoldReply, is_end);
    let slow_reply = async {
        soon(trap.sprung()).await;
        sleep(delay).await;
        drop(trap);
    };
    let (ended, ()) = join!(biased; soon(hold.commit(answer("paid"))), slow_reply);
    let Ok(Ended::Completed(record)) = ended else { panic!("{ended:?}") };
    record
}

/// How much later the replay of `request` expires than the record that was `sent` first.
async fn extension(ledger: &Arc<dyn Ledger>, request: Begin, sent: &Record) -> Duration {
    completed(begin(ledger, request).await).expires_at.since(sent.expires_at)
}

/// How many locks a completed key has. Its node has one more child, the record.
fn locks(rig: &Rig, request: &Begin) -> i32 {
    let (_, stat) = rig.servers.node(&Layout::new(ROOT).key(&request.key).node).unwrap();
    stat.num_children - 1
}

#[tokio::test(start_paused = true)]
async fn a_retention_restarts_only_if_its_write_was_acknowledged_late() {
    let cases = [
        // The request, its retention in seconds, the delay in milliseconds, and whether that is late.
        (request(1), 30, 1300, false),
        (request(1), 30, 1700, true),
        (request(1), 600, 2200, false),
        (form(), 30, 1300, false),
        (form(), 30, 1700, true),
        // A new gateway trusts the stamp of a form, so even a long window restarts after two seconds.
        (form(), 600, 1700, false),
        (form(), 600, 2200, true),
    ];
    for (request, seconds, millis, is_late) in cases {
        let rig = Rig::start();
        let ledger = rig.gateway(0).await;
        let (key, delay) = (request.key, Duration::from_millis(millis));
        let retention = Retention { completed: Duration::from_secs(seconds), unknown: None };
        let hold = executing(&ledger, Begin { retention, ..request }).await;

        let sent = commit_slowly(&rig, hold, delay).await;
        sleep(TICK).await;

        let retry = Begin { key, ..form() };
        let case = format!("keyless: {}, {seconds} s, {millis} ms", key.is_keyless());
        assert_eq!(locks(&rig, &retry), 0, "{case}");
        let extension = extension(&ledger, retry, &sent).await;
        if is_late {
            assert!((delay..delay + TICK).contains(&extension), "{case}: {extension:?}");
        } else {
            assert_eq!(extension, Duration::ZERO, "{case}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_response_and_its_replays_expire_together_although_the_leaders_clock_has_just_stepped() {
    let rig = Rig::start();
    let ledger = rig.gateway(0).await;
    let hold = executing(&ledger, brief(1)).await;
    rig.servers.cause(Fault::Skewed { server: rig.servers.leader().unwrap(), millis: 45_000 });

    let sent = commit_slowly(&rig, hold, Duration::ZERO).await;

    // The replay cache keeps it for this long.
    let remaining = ledger.remaining(&sent);
    assert!(remaining > WINDOW / 2 && remaining <= WINDOW, "{remaining:?}");
    sleep(SETTLED).await;
    assert_eq!(completed(begin(&ledger, brief(1)).await).expires_at, sent.expires_at);
}

#[tokio::test(start_paused = true)]
async fn a_renewal_is_repeated_until_the_servers_accept_it() {
    let rig = Rig::start();
    let ledger = rig.gateway(0).await;
    let hold = executing(&ledger, brief(1)).await;
    let sent = commit_slowly(&rig, hold, LATE).await;

    let refusal = rig.servers.trap_each(0, Mishap::Refuse(Error::Throttled), is_end);
    sleep(SETTLED).await;
    assert!(refusal.caught() > 1, "{} tries", refusal.caught());
    drop(refusal);
    // A pause lasts up to a quarter of the refusal so far, and one may just have begun.
    sleep(SETTLED / 4 + Duration::from_millis(10)).await;

    assert!(extension(&ledger, brief(1), &sent).await > SETTLED);
    assert_eq!(locks(&rig, &brief(1)), 0);
}

#[tokio::test(start_paused = true)]
async fn a_renewal_outlasts_most_of_an_hour_without_a_session() {
    const OUTAGE: Duration = Duration::from_mins(50);
    let rig = Rig::start();
    let ledger = rig.gateway(0).await;
    let hold = executing(&ledger, brief(1)).await;
    commit_slowly(&rig, hold, LATE).await;

    rig.servers.cause(CUT_OFF);
    sleep(OUTAGE).await;
    rig.servers.heal(CUT_OFF);
    sleep(WINDOW * 2 / 3).await;

    completed(begin(&ledger, brief(1)).await);
}

/// Those ahead in the queue may delete the record and write another with the same version.
#[tokio::test(start_paused = true)]
async fn a_renewal_waits_for_the_lock_of_its_key() {
    let rig = Rig::start();
    let zookeeper = open(rig.settings(0)).await;
    let ledger: Arc<dyn Ledger> = Arc::clone(&zookeeper) as _;
    let hold = executing(&ledger, brief(1)).await;
    let session = zookeeper.core.sessions.any().unwrap();
    let next = Lock::enqueue(&session, &paths(1), AttemptId::random(), b"").await.unwrap();

    let sent = commit_slowly(&rig, hold, LATE).await;
    sleep(SETTLED).await;

    assert_eq!(extension(&ledger, brief(1), &sent).await, Duration::ZERO);

    next.leave(&zookeeper.core).await;
    sleep(TICK).await;

    assert!(extension(&ledger, brief(1), &sent).await > SETTLED);
}

#[tokio::test(start_paused = true)]
async fn a_renewal_does_not_overwrite_a_response_that_was_stored_during_its_wait() {
    let rig = Rig::start();
    let zookeeper = open(rig.settings(0)).await;
    let ledger: Arc<dyn Ledger> = Arc::clone(&zookeeper) as _;
    let hold = executing(&ledger, brief(1)).await;
    let (session, paths) = (zookeeper.core.sessions.any().unwrap(), paths(1));
    let next = Lock::enqueue(&session, &paths, AttemptId::random(), b"").await.unwrap();
    let sent = commit_slowly(&rig, hold, LATE).await;
    sleep(TICK).await;

    // A new node with an intent and then a response has the same version as the old one.
    let token = FencingToken::new(sent.token.get() + 1);
    let later = Record { token, response: answer("paid again"), ..Record::clone(&sent) };
    let data = zookeeper.core.codec.encode_record(&paths.key, &later);
    session.client.delete(&paths.record).await.unwrap();
    session.client.create(&paths.record, b"", CreateMode::Persistent).await.unwrap();
    session.client.replace(&paths.record, &data, 0).await.unwrap();
    next.leave(&zookeeper.core).await;
    sleep(TICK).await;

    assert_eq!(completed(begin(&ledger, brief(1)).await).response, answer("paid again"));
}

#[tokio::test(start_paused = true)]
async fn a_gateway_that_returns_late_does_not_renew_the_response_of_a_later_attempt() {
    let rig = Rig::start();
    let (first, second) = (rig.gateway(0).await, rig.gateway(1).await);
    let hold = executing(&first, brief(1)).await;
    let stall = async {
        stamped(&rig.servers, ROOT).await;
        rig.servers.cause(CUT_OFF);
        sleep(STALL).await;
    };
    soon(async { join!(biased; stall, hold.commit(answer("paid"))) }).await.1.unwrap_err();
    executing(&second, brief(1)).await.commit(answer("paid again")).await.unwrap();
    let later = completed(begin(&second, brief(1)).await);
    sleep(SETTLED).await;

    rig.servers.heal(CUT_OFF);
    sleep(WINDOW * 2 / 3).await;

    first.health().unwrap();
    assert_eq!(extension(&second, brief(1), &later).await, Duration::ZERO);
}

#[tokio::test(start_paused = true)]
async fn a_new_gateway_ends_a_window_on_time_although_the_reply_to_its_first_write_was_lost() {
    let rig = Rig::start();
    let first = rig.gateway(0).await;
    let hold = executing(&first, form()).await;
    let _loss = rig.servers.trap(0, Mishap::LoseReply, is_end);
    soon(hold.commit(answer("paid"))).await.unwrap();
    sleep(WINDOW * 2 / 3).await;

    let second = rig.gateway(1).await;

    completed(begin(&second, form()).await);
    sleep(WINDOW / 2).await;
    owner(begin(&second, form()).await);
}

#[tokio::test(start_paused = true)]
async fn a_form_whose_caller_has_left_outlasts_its_window_even_if_its_second_write_fails() {
    for mishap in [None, Some(Mishap::LoseRequest), Some(Mishap::Refuse(Error::Throttled))] {
        let rig = Rig::start();
        let ledger = rig.gateway(0).await;
        let hold = executing(&ledger, form_blocking(2 * WINDOW)).await;
        let trap = mishap.map(|mishap| {
            // Only the second write deletes the lock.
            rig.servers.trap(0, mishap, |it| is_end(it) && it.has(Verb::Delete, "-lock-"))
        });

        tokio::select! {
            biased;
            ended = hold.commit(answer("paid")) => panic!("the caller leaves before {ended:?}"),
            () = ready(()) => {}
        }
        sleep(SETTLED).await;

        assert!(trap.is_none_or(|trap| trap.caught() == 1));
        assert_eq!(locks(&rig, &form()), 0);
        is_replayed_for(&ledger, 2 * WINDOW).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_form_outlasts_its_window_only_if_a_lost_session_has_cost_its_client_the_response() {
    for loses_next_session in [false, true] {
        let rig = Rig::start();
        let ledger = rig.gateway(0).await;
        let hold = executing(&ledger, form_blocking(2 * WINDOW)).await;
        let loss = rig.servers.trap(0, Mishap::LoseReply, is_end);
        // The next session finds no intent, gives its lock up, and then reads what became of the response.
        let mut has_left = false;
        let search = rig.servers.trap(0, Mishap::LoseRequest, move |it| {
            has_left |= it.has(Verb::Delete, "-lock-");
            has_left && it.has(Verb::Get, "/record")
        });
        let expiries = async {
            soon(loss.sprung()).await;
            rig.servers.expire(0);
            soon(search.sprung()).await;
            if loses_next_session {
                rig.servers.expire(0);
            }
        };

        let (ended, ()) = join!(biased; soon(hold.commit(answer("paid"))), expiries);

        assert_eq!(ended.is_err(), loses_next_session, "{ended:?}");
        is_replayed_for(&ledger, if loses_next_session { 2 * WINDOW } else { WINDOW }).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_request_with_a_key_keeps_its_own_retention_after_a_lost_lock() {
    let rig = Rig::start();
    let ledger = rig.gateway(0).await;
    let retention = Retention { completed: WINDOW, unknown: None };
    let hold = executing(&ledger, Begin { retention, ..request(1) }).await;

    hold.reacquire().await.unwrap().commit(answer("paid")).await.unwrap();
    sleep(WINDOW + TICK).await;

    owner(begin(&ledger, request(1)).await);
}
