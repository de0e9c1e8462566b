//! Faults that overlap, on servers in memory.

use std::{assert_matches, sync::Arc, time::Duration};

use oncegate_core::domain::Cause;
use oncegate_ledger::{
    Begun, Ledger,
    suite::{
        requests::{answer, begin, completed, executing, owner, patient, request, unknown},
        stalls::{STALL, WINDOW, brief},
    },
};
use tokio::time::{Instant, sleep};

use super::{
    harness::{TICK, poll_interval, stamped},
    rig::{ROOT, Rig, open},
};
use crate::{
    Settings,
    memory::{Fault, Servers},
};

const NO_QUORUM: [Fault; 2] = [Fault::Killed { server: 0 }, Fault::Killed { server: 1 }];

/// Longer than a session and the ledger's timeout together.
const OUTAGE: Duration = Duration::from_secs(25);

/// The servers, and the ledgers of the hosts 0 and 1.
async fn start() -> (Servers, Arc<dyn Ledger>, Arc<dyn Ledger>) {
    let rig = Rig::start();
    // Shorter than the wait for a new lease.
    let settings = |host| Settings { timeout: Duration::from_millis(500), ..rig.settings(host) };
    let (first, second) = (open(settings(0)).await, open(settings(1)).await);
    (rig.servers, first, second)
}

#[tokio::test(start_paused = true)]
async fn a_stop_without_a_quorum_waits_to_store_a_response_or_says_that_it_could_not() {
    for (drain, is_in_time) in [(2 * OUTAGE, true), (OUTAGE / 2, false)] {
        let (servers, first, second) = start().await;
        let hold = executing(&first, request(1)).await;
        for fault in NO_QUORUM {
            servers.cause(fault);
        }
        let (_, has_stored, ()) = tokio::join!(
            biased;
            hold.commit(answer("paid")),
            first.close_by(OUTAGE, Instant::now() + drain),
            async {
                sleep(OUTAGE).await;
                servers.heal(NO_QUORUM[0]);
            }
        );
        assert_eq!(has_stored, is_in_time);
        if has_stored {
            completed(begin(&second, patient(1)).await);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_key_that_becomes_unknown_without_a_lease_is_listed_although_its_session_survives() {
    let (servers, first, _second) = start().await;
    let hold = executing(&first, request(1)).await;
    sleep(OUTAGE).await;
    for fault in NO_QUORUM {
        servers.cause(fault);
    }
    hold.lost().await;
    drop(hold.abandon(Cause::SessionLost).await);
    servers.heal(NO_QUORUM[0]);
    sleep(OUTAGE).await;
    assert!(servers.node(&format!("/dedup/unknown/{}", request(1).key)).is_some());
}

/// Ends all sessions while the first gateway holds two keys, and has sent only the second. Then only
/// the host `back` reaches the servers again.
async fn after_an_outage(back: usize) -> (Servers, [Arc<dyn Ledger>; 2]) {
    let (servers, first, second) = start().await;
    let unsent = owner(begin(&first, request(1)).await);
    let sent = executing(&first, request(2)).await;
    (0..2).for_each(|host| servers.cause(Fault::CutOff { host }));
    sleep(OUTAGE).await;
    unsent.release().await.unwrap_err();
    sent.abandon(Cause::SessionLost).await.unwrap_err();
    servers.heal(Fault::CutOff { host: back });
    let ledgers = [first, second];
    while ledgers[back].health().is_err() {
        sleep(Duration::from_millis(1)).await;
    }
    (servers, ledgers)
}

#[tokio::test(start_paused = true)]
async fn after_an_outage_an_unsent_key_is_in_progress_until_its_gateway_frees_it() {
    let (servers, [_first, second]) = after_an_outage(1).await;

    let early = begin(&second, request(1)).await;

    assert!(matches!(early, Begun::InProgress), "{early:?}");
    servers.heal(Fault::CutOff { host: 0 });
    assert_eq!(owner(begin(&second, patient(1)).await).attempt(), 1);
}

#[tokio::test(start_paused = true)]
async fn after_an_outage_a_gateway_runs_its_unsent_key_and_soon_reports_the_sent_one() {
    let (_servers, [first, _second]) = after_an_outage(0).await;
    let recovered = Instant::now();

    assert_eq!(owner(begin(&first, patient(1)).await).attempt(), 1);
    assert_matches!(begin(&first, request(2)).await, Begun::InProgress);
    unknown(begin(&first, patient(2)).await);

    assert!(recovered.elapsed() < Duration::from_secs(9), "{:?}", recovered.elapsed());
}

#[tokio::test(start_paused = true)]
async fn a_new_gateway_keeps_a_late_response_whose_writer_is_still_cut_off() {
    let rig = Rig::start();
    let servers = &rig.servers;
    let writer = rig.gateway(0).await;
    let hold = executing(&writer, brief(1)).await;
    let stall = async {
        stamped(servers, ROOT).await;
        servers.cause(Fault::CutOff { host: 0 });
        sleep(STALL).await;
    };
    tokio::join!(biased; stall, hold.commit(answer("paid"))).1.unwrap_err();

    let newcomer = rig.gateway(1).await;

    completed(begin(&newcomer, brief(1)).await);
    sleep(WINDOW + STALL).await;
    owner(begin(&newcomer, brief(1)).await);
}

#[tokio::test(start_paused = true)]
async fn a_late_response_is_kept_for_its_window_although_its_gateway_never_returns() {
    let (servers, first, second) = start().await;
    let hold = executing(&first, brief(1)).await;
    let stall = async {
        stamped(&servers, ROOT).await;
        (0..2).for_each(|host| servers.cause(Fault::CutOff { host }));
        sleep(STALL).await;
        servers.heal(Fault::CutOff { host: 1 });
    };
    tokio::join!(biased; stall, hold.commit(answer("paid"))).1.unwrap_err();
    while second.completed(brief(1).key).await.is_err() {
        poll_interval().await;
    }

    completed(begin(&second, brief(1)).await);
    sleep(WINDOW + TICK).await;
    owner(begin(&second, brief(1)).await);
}
