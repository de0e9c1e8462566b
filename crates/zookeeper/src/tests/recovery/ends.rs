//! An attempt whose lock is gone finds out what has become of its key, and changes nothing that isn't its own.

use std::time::Duration;

use oncegate_core::domain::{Cause, FencingToken};
use oncegate_ledger::{
    EndError, Ended, KeyState,
    suite::requests::{answer, begin, completed, executing, owner, request, takeover},
};
use tokio::time::{Instant, sleep, timeout};

use super::{ACCIDENTS, BUSY, Gateways, MOMENT, SOON, soon};
use crate::{
    memory::{
        Fault,
        traps::{Mishap, Trap, Verb},
    },
    tests::rig::paths,
};

/// What happens to a key while its first attempt has no lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Meanwhile {
    Resolved,
    /// An operator releases it, and the retry is sent, but loses its lock, too.
    ReleasedAndSent,
    ResentAndAbandoned,
    ResentAndCompleted,
}

// === impl Meanwhile ===

impl Meanwhile {
    const ALL: [Self; 4] =
        [Self::Resolved, Self::ReleasedAndSent, Self::ResentAndAbandoned, Self::ResentAndCompleted];

    async fn happen(self, gateways: &Gateways, key: u8, token: FencingToken) {
        let Gateways { second, operator, .. } = gateways;
        match self {
            Self::Resolved => {
                operator.resolve(request(key).key, token, answer("by hand")).await.unwrap();
            }
            Self::ReleasedAndSent => {
                operator.release(request(key).key, token).await.unwrap();
                gateways.delete_lock(&executing(second, request(key)).await).await;
            }
            Self::ResentAndAbandoned => {
                executing(second, takeover(key, 2)).await.abandon(Cause::TimedOut).await.unwrap();
            }
            Self::ResentAndCompleted => {
                executing(second, takeover(key, 2)).await.commit(answer("resent")).await.unwrap();
            }
        }
    }
}

/// Loses the reply to the transaction that ends the attempt of `key`.
fn lose_reply_to_end(gateways: &Gateways, key: u8) -> Trap {
    let record = paths(key).record;
    gateways.servers.trap(0, Mishap::LoseReply, move |request| {
        request.has(Verb::Set, &record) || request.has(Verb::Delete, &record)
    })
}

#[tokio::test(start_paused = true)]
async fn a_late_end_changes_nothing_that_an_operator_or_another_attempt_has_stored() {
    for has_session_survived in [true, false] {
        for meanwhile in Meanwhile::ALL {
            let case = format!("{meanwhile:?}, session has survived: {has_session_survived}");
            let gateways = Gateways::start().await;
            let answered = executing(&gateways.first, request(1)).await;
            let unanswered = executing(&gateways.first, request(2)).await;
            let unsent = owner(begin(&gateways.first, request(3)).await);
            if has_session_survived {
                for hold in [&answered, &unanswered, &unsent] {
                    gateways.delete_lock(hold).await;
                }
            } else {
                gateways.expire(&answered).await;
            }
            tokio::join!(
                meanwhile.happen(&gateways, 1, answered.token()),
                meanwhile.happen(&gateways, 2, unanswered.token()),
                meanwhile.happen(&gateways, 3, unsent.token()),
            );
            let show_all =
                async || [gateways.show(1).await, gateways.show(2).await, gateways.show(3).await];
            let before = show_all().await;

            let committed = answered.commit(answer("late")).await;
            let abandoned = unanswered.abandon(Cause::SessionLost).await;
            drop(unsent.release().await);
            sleep(MOMENT).await;

            assert_eq!(show_all().await, before, "{case}");
            if meanwhile == Meanwhile::Resolved {
                let Ok(Ended::Decided(record)) = committed else { panic!("{case}: {committed:?}") };
                assert_eq!(record.response, answer("by hand"), "{case}");
            } else {
                assert_eq!(committed.err(), Some(EndError::LockLost), "{case}");
                assert_eq!(abandoned.err(), Some(EndError::LockLost), "{case}");
            }
        }
    }
}

/// After an operator's release, the intent of a retry has the same version as the one that the undo has read.
#[tokio::test(start_paused = true)]
async fn an_undo_does_not_free_a_key_that_was_sent_just_before_it_joined_the_queue() {
    let gateways = Gateways::start().await;
    let hold = owner(begin(&gateways.first, request(1)).await);
    gateways.expire(&hold).await;
    let decision =
        gateways.servers.trap(1, Mishap::HoldRequest, |it| it.has(Verb::Delete, "/record"));
    let released_and_sent = Meanwhile::ReleasedAndSent.happen(&gateways, 1, hold.token());
    let undo = async {
        decision.sprung().await;
        let join = gateways.servers.trap(0, Mishap::HoldRequest, |it| {
            it.has(Verb::Create, "-lock-") && it.touch(&paths(1).node)
        });
        hold.release().await.unwrap_err();
        join.sprung().await;
        drop(decision);
        join
    };
    let both = timeout(3 * SOON, async { tokio::join!(biased; released_and_sent, undo) });
    let ((), join) = both.await.expect("the undo tries to join the queue");

    drop(join);
    sleep(MOMENT).await;

    assert_eq!(gateways.show(1).await.map(|entry| entry.state), Some(KeyState::Unknown));
}

#[tokio::test(start_paused = true)]
async fn a_late_end_waits_for_an_operator_who_has_the_lock() {
    for is_sent in [true, false] {
        let gateways = Gateways::start().await;
        let hold = owner(begin(&gateways.first, request(1)).await);
        gateways.expire(&hold).await;
        let decision = gateways
            .servers
            .trap(1, Mishap::HoldRequest, |request| request.has(Verb::Set, "/record"));
        let resolving = gateways.operator.resolve(request(1).key, hold.token(), answer("by hand"));
        let late_end = async {
            decision.sprung().await;
            let end = if is_sent {
                tokio::spawn(hold.commit(answer("late")))
            } else {
                tokio::spawn(hold.release())
            };
            sleep(MOMENT).await;
            drop(decision);
            drop(end.await.unwrap());
        };

        let both = timeout(3 * SOON, async { tokio::join!(resolving, late_end) });
        let (resolved, ()) = both.await.expect("the operator writes the record");

        resolved.unwrap();
        let replay = completed(begin(&gateways.second, request(1)).await);
        assert_eq!(replay.response, answer("by hand"));
    }
}

#[tokio::test(start_paused = true)]
async fn a_client_gets_its_response_although_the_reply_to_its_commit_and_the_next_read_fail() {
    let gateways = Gateways::start().await;
    for (key, accident) in (1..).zip(ACCIDENTS) {
        let hold = executing(&gateways.first, request(key)).await;
        let (_commit, record) = (lose_reply_to_end(&gateways, key), paths(key).record);
        let read = gateways
            .servers
            .trap(0, accident.mishap.clone(), move |request| request.has(Verb::Get, &record));

        let ended = gateways.suffer(&accident, &read, hold.commit(answer("paid"))).await;

        assert_eq!(read.caught(), 1);
        let Ok(Ended::Completed(record)) = ended else { panic!("{accident:?}: {ended:?}") };
        assert_eq!(record.response, answer("paid"));
    }
}

#[tokio::test(start_paused = true)]
async fn a_response_that_a_lost_session_has_stored_is_found_whichever_request_of_the_next_fails() {
    let gateways = Gateways::start().await;
    let mut key = 0;
    for accident in ACCIDENTS {
        for spared in 0.. {
            key += 1;
            let hold = executing(&gateways.first, request(key)).await;
            let commit = lose_reply_to_end(&gateways, key);
            let committing = tokio::spawn(hold.commit(answer("paid")));
            soon(commit.sprung()).await;
            gateways.servers.expire(0);
            let trap = gateways.trap_after(spared, &accident, vec![paths(key).node]);

            let ended = gateways.suffer(&accident, &trap, committing).await.unwrap();

            // If the next session ends, too, the gateway may be left in doubt. But it must say so.
            let is_in_doubt = matches!(ended, Err(EndError::NotStored { .. }));
            assert!(
                matches!(ended, Ok(Ended::Completed(_))) || accident.ends_session && is_in_doubt,
                "{accident:?} after {spared} requests: {ended:?}"
            );
            if trap.caught() == 0 {
                assert!(spared > 0, "the trap catches nothing");
                break;
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_client_gets_its_response_although_the_session_that_looks_for_it_is_lost_too() {
    let gateways = Gateways::start().await;
    let hold = executing(&gateways.first, request(1)).await;
    let commit = lose_reply_to_end(&gateways, 1);
    let committing = tokio::spawn(hold.commit(answer("paid")));
    soon(commit.sprung()).await;
    gateways.servers.expire(0);
    let leave =
        gateways.servers.trap(0, Mishap::HoldReply, |request| request.has(Verb::Delete, "lock-"));
    soon(leave.sprung()).await;

    gateways.give_up();
    drop(leave);
    let ended = committing.await.unwrap();

    assert!(matches!(ended, Ok(Ended::Completed(_))), "{ended:?}");
}

#[tokio::test(start_paused = true)]
async fn an_end_without_a_response_counts_as_stored_although_its_reply_is_lost() {
    let gateways = Gateways::start().await;
    let sent = executing(&gateways.first, request(1)).await;
    let unsent = owner(begin(&gateways.first, request(2)).await);
    let traps = [1, 2].map(|key| lose_reply_to_end(&gateways, key));

    let abandoned = sent.abandon(Cause::TimedOut).await;
    let released = unsent.release().await;

    assert_eq!(traps.map(|trap| trap.caught()), [1, 1]);
    assert!(matches!(abandoned, Ok(Ended::Unknown)), "{abandoned:?}");
    assert!(matches!(released, Ok(Ended::Released)), "{released:?}");
}

#[tokio::test(start_paused = true)]
async fn a_release_whose_reply_is_lost_counts_as_stored_although_a_retry_has_the_key_by_now() {
    let gateways = Gateways::start().await;
    let hold = owner(begin(&gateways.first, request(1)).await);
    let _release = lose_reply_to_end(&gateways, 1);
    let read = gateways.servers.trap_each(0, BUSY, |request| request.has(Verb::Get, "/record"));
    let releasing = tokio::spawn(hold.release());
    soon(read.sprung()).await;
    let retry = executing(&gateways.second, request(1)).await;

    drop(read);
    let released = soon(releasing).await.unwrap();

    assert!(matches!(released, Ok(Ended::Released)), "{released:?}");
    retry.commit(answer("paid")).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_gateway_that_stops_uses_its_whole_time_to_store_a_response_or_to_free_an_unsent_key() {
    for is_sent in [true, false] {
        let gateways = Gateways::start().await;
        let patience = gateways.ledger.core.settings.timeout;
        let hold = owner(begin(&gateways.first, request(1)).await);
        gateways.expire(&hold).await;
        let refusal =
            gateways.servers.trap_each(0, BUSY, |request| request.has(Verb::Create, "-lock-"));
        let _end = if is_sent {
            tokio::spawn(hold.commit(answer("paid")))
        } else {
            tokio::spawn(hold.release())
        };
        soon(refusal.sprung()).await;

        let stop = gateways.first.close_by(SOON, Instant::now() + 2 * patience + SOON);
        let (has_stored_all, ()) = tokio::join!(biased; stop, async {
            sleep(patience + MOMENT).await;
            drop(refusal);
        });

        assert!(has_stored_all);
        let state = gateways.show(1).await.map(|entry| entry.state);
        assert_eq!(state, is_sent.then_some(KeyState::Completed));
    }
}

#[tokio::test(start_paused = true)]
async fn a_late_end_does_not_flood_servers_that_throttle_one_of_its_requests() {
    const FLOOD: usize = 200;
    let requests = [
        (Verb::Create, "-lock-"),
        (Verb::Get, "/record"),
        (Verb::Set, "/record"),
        (Verb::Delete, "/record"),
        (Verb::Get, "/gateways/"),
    ];
    let gateways = Gateways::start().await;
    for (key, (verb, part)) in (1..).zip(requests) {
        let sent = executing(&gateways.first, request(key)).await;
        let unsent = owner(begin(&gateways.first, request(100 + key)).await);
        gateways.expire(&sent).await;
        // A flood gets through at last, so that the test fails and doesn't hang.
        let mut tries = 0;
        let refusal = gateways.servers.trap_each(0, BUSY, move |request| {
            tries += usize::from(request.has(verb, part));
            request.has(verb, part) && tries <= FLOOD
        });

        let committing = tokio::spawn(sent.commit(answer("paid")));
        unsent.release().await.unwrap_err();
        soon(refusal.sprung()).await;
        sleep(MOMENT).await;

        assert!(refusal.caught() < FLOOD, "{verb:?} {part}");
        drop(refusal);
        soon(committing).await.unwrap().unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn a_response_is_stored_and_an_unsent_key_is_freed_after_minutes_without_a_session() {
    const CUT_OFF: Fault = Fault::CutOff { host: 0 };
    let gateways = Gateways::start().await;
    let sent = executing(&gateways.first, request(1)).await;
    let unsent = owner(begin(&gateways.first, request(2)).await);
    gateways.servers.cause(CUT_OFF);
    let _ends = [tokio::spawn(sent.commit(answer("paid"))), tokio::spawn(unsent.release())];
    sleep(Duration::from_mins(3)).await;
    assert_eq!(gateways.show(2).await.map(|entry| entry.state), Some(KeyState::Unknown));

    gateways.servers.heal(CUT_OFF);
    sleep(3 * SOON).await;

    assert_eq!(completed(begin(&gateways.second, request(1)).await).response, answer("paid"));
    assert_eq!(owner(begin(&gateways.second, request(2)).await).attempt(), 1);
}
