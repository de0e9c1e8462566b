//! How long a request goes on trying while it gets no result for its key.

use std::time::Duration;

use oncegate_ledger::{
    Begin, Begun, LedgerError,
    suite::requests::{executing, owner, patient, request},
};
use tokio::{
    join,
    time::{Instant, sleep, timeout},
};
use zookeeper_client::Error;

use crate::{
    memory::{
        Fault,
        traps::{Mishap, Trap, Verb},
    },
    tests::rig::{Rig, paths},
};

const SECOND: Duration = Duration::from_secs(1);

/// A request gets no result, but its session keeps its connection and its lease.
const FAILURE: Mishap = Mishap::Refuse(Error::ConnectionLoss);

fn fail_requests(rig: &Rig) -> Trap {
    rig.servers.trap_each(0, FAILURE, |request| request.touch(&paths(1).node))
}

#[tokio::test(start_paused = true)]
async fn a_request_runs_if_its_reads_work_again_within_the_timeout_of_the_ledger() {
    let rig = Rig::start();
    let (ledger, limit) = (rig.gateway(0).await, rig.settings(0).timeout);
    let failing = fail_requests(&rig);

    let (begun, ()) = join!(ledger.begin(request(1)), async {
        sleep(limit.saturating_sub(SECOND)).await;
        assert!(failing.caught() < 1_000, "tries without pauses would flood the servers");
        drop(failing);
    });

    owner(begun.unwrap());
}

#[tokio::test(start_paused = true)]
async fn a_request_that_would_wait_for_a_holder_waits_for_the_servers_only_until_the_timeout() {
    let rig = Rig::start();
    let (ledger, limit) = (rig.gateway(0).await, rig.settings(0).timeout);
    let other = rig.gateway(1).await;
    let _holder = executing(&other, request(1)).await;
    let _failing = rig.servers.trap_each(0, FAILURE, |it| it.has(Verb::Get, &paths(1).record));
    let arrival = Instant::now();

    let begun = ledger.begin(patient(1)).await;

    assert!(matches!(begun, Err(LedgerError::Unavailable { .. })), "{begun:?}");
    assert!(arrival.elapsed() < limit + SECOND, "{:?}", arrival.elapsed());
}

#[tokio::test(start_paused = true)]
async fn a_wait_for_a_gateway_that_may_return_ends_on_time_with_the_key_in_progress() {
    let rig = Rig::start();
    let (ledger, other) = (rig.gateway(0).await, rig.gateway(1).await);
    let _holder = executing(&other, request(1)).await;
    rig.servers.cause(Fault::CutOff { host: 1 });
    (0..2).for_each(|host| rig.servers.expire(host));
    sleep(2 * SECOND).await;
    let until = Instant::now() + SECOND;

    let begun = ledger.begin(Begin { wait_until: Some(until), ..request(1) }).await;

    assert!(matches!(begun, Ok(Begun::InProgress)), "{begun:?}");
    assert!((until..until + SECOND / 5).contains(&Instant::now()));
}

/// Such an intent would block retries, and a crash would leave its key unknown.
#[tokio::test(start_paused = true)]
async fn no_further_try_writes_an_intent_after_the_caller_has_left_or_the_gateway_stops() {
    for is_stopped in [false, true] {
        let rig = Rig::start();
        let ledger = rig.gateway(0).await;
        let failing = fail_requests(&rig);

        join!(
            async { drop(timeout(SECOND, ledger.begin(request(1))).await) },
            async {
                sleep(SECOND / 2).await;
                if is_stopped {
                    ledger.close().await;
                }
            },
            async {
                sleep(2 * SECOND).await;
                drop(failing);
            },
        );

        sleep(SECOND).await;
        assert_eq!(rig.servers.history(|changes_of_keys, _| changes_of_keys.len()), 0);
    }
}
