//! A request is sent only under its first lease. Its call may outlive that lease, but only for a limited time.

use std::time::Duration;

use oncegate_core::simulation::Process;
use oncegate_ledger::{
    Begin, Hold,
    suite::requests::{begin, executing, owner, patient, request},
};
use tokio::time::{sleep, timeout};

use super::{Gateways, MOMENT};
use crate::tests::rig::Rig;

/// A request whose call takes up to this many seconds. Its pause ends half a session timeout after that.
fn pausing(key: u8, call_seconds: u64) -> Begin {
    Begin { settles_within: Some(Duration::from_secs(call_seconds)), ..patient(key) }
}

fn paused(mut hold: Hold) -> Hold {
    hold.set_pausing(true);
    hold
}

/// The lease ends within 7 seconds, the session is given up after 12 to 14, and no timer fires meanwhile.
#[tokio::test(start_paused = true)]
async fn a_gateway_that_wakes_without_a_lease_sends_nothing_new_and_goes_on_only_within_a_pause() {
    for (call_seconds, frozen_seconds, may_go_on) in [(4, 7, true), (4, 8, false), (30, 14, false)]
    {
        let (rig, process) = (Rig::start(), Process::new(0));
        let ledger = process.own(rig.gateway(0)).await;
        let unsent = owner(begin(&ledger, request(1)).await);
        let sent = paused(executing(&ledger, pausing(2, call_seconds)).await);

        process.pause();
        sleep(Duration::from_secs(frozen_seconds)).await;

        assert!(unsent.gate().open().is_err(), "after {frozen_seconds} seconds");
        assert_eq!(sent.may_go_on(), may_go_on, "after {frozen_seconds} seconds");
    }
}

#[tokio::test(start_paused = true)]
async fn a_new_lease_does_not_open_the_gate_of_an_earlier_one() {
    let gateways = Gateways::start().await;
    let hold = owner(begin(&gateways.first, request(1)).await);

    gateways.interrupt_lease().await;

    assert!(hold.gate().open().is_err());
}

#[tokio::test(start_paused = true)]
async fn after_the_time_for_its_pause_a_call_goes_on_for_as_long_as_its_session_has_a_lease() {
    let gateways = Gateways::start().await;
    let hold = paused(executing(&gateways.first, pausing(1, 10)).await);
    let lost = tokio::spawn(hold.lost());

    gateways.interrupt_lease().await;
    sleep(10 * MOMENT).await;

    assert!(hold.may_go_on());
    assert!(!lost.is_finished());

    let _no_lease = gateways.withhold_lease().await;

    assert!(!hold.may_go_on());
    timeout(MOMENT, lost).await.expect("the call is aborted").unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_retry_that_gets_its_lock_without_a_lease_is_sent_under_the_next_with_its_whole_pause() {
    let gateways = Gateways::start().await;
    let holder = owner(begin(&gateways.second, request(1)).await);
    let (retry, ()) = tokio::join!(biased; begin(&gateways.first, pausing(1, 4)), async {
        let _no_lease = gateways.withhold_lease().await;
        holder.release().await.unwrap();
        sleep(MOMENT).await;
    });
    let retry = paused(owner(retry));

    retry.gate().open().expect("the new lease counts");
    let _no_lease = gateways.withhold_lease().await;

    assert!(retry.may_go_on());
}

#[tokio::test(start_paused = true)]
async fn an_attempt_whose_lock_has_vanished_neither_begins_nor_continues_its_call() {
    let gateways = Gateways::start().await;
    let unsent = owner(begin(&gateways.first, request(1)).await);
    let sent = paused(executing(&gateways.first, pausing(2, 60)).await);
    let unharmed = owner(begin(&gateways.first, request(3)).await);

    gateways.delete_lock(&unsent).await;
    gateways.delete_lock(&sent).await;
    let lost = async { tokio::join!(unsent.lost(), sent.lost()) };
    timeout(Duration::from_secs(31), lost).await.expect("the gateway notices");

    assert!(unsent.gate().open().is_err());
    assert!(!sent.may_go_on());
    assert!(unharmed.gate().open().is_ok());
}
