//! If the clocks of a gateway and its servers differ, a resend neither comes early nor goes on for longer.

use std::time::Duration;

use oncegate_core::domain::{Annex, AttemptLimit, Cause, Forwarded, ResendMark};
use oncegate_ledger::{
    Begin, Begun, Ledger as _,
    suite::requests::{UNKNOWN, begin, executing, owner, request, takeover, unknown},
};
use tokio::time::sleep;

use crate::{
    memory::Fault,
    tests::rig::{Rig, open},
};

/// Long enough for a heartbeat, and for the session of a dead gateway to end.
const NOTICE: Duration = Duration::from_secs(15);

async fn skew_leader(rig: &Rig, millis: i64) {
    rig.servers.cause(Fault::Skewed { server: rig.servers.leader().unwrap(), millis });
    sleep(NOTICE).await;
}

#[tokio::test(start_paused = true)]
async fn a_resend_overlaps_no_paused_call_although_the_leader_jumps_ahead() {
    let rig = Rig::start();
    let (holder, ledger) = (open(rig.settings(1)).await, rig.gateway(0).await);
    let call = Duration::from_secs(30);
    let _paused =
        owner(holder.begin(Begin { settles_within: Some(call), ..request(1) }).await.unwrap());
    holder.kill().await;
    skew_leader(&rig, 120_000).await;

    let early = begin(&ledger, takeover(1, 2)).await;
    sleep(call).await;
    let late = begin(&ledger, takeover(1, 2)).await;

    assert!(matches!(early, Begun::InProgress), "{early:?}");
    assert_eq!(owner(late).attempt(), 2);
}

#[tokio::test(start_paused = true)]
async fn the_time_for_resends_starts_by_the_clock_that_is_behind() {
    let rig = Rig::start();
    let ledger = rig.gateway(0).await;
    skew_leader(&rig, -45_000).await;
    let since = rig.clock.wall();
    let limit = Some(AttemptLimit { max: 3, unsent: 0 });
    let mark = ResendMark { since, length: UNKNOWN, forwarded: Forwarded::Receipt, limit };
    let annex = Annex { resend: Some(mark), ..Annex::default() };

    let hold = executing(&ledger, Begin { annex: annex.shared(), ..request(1) }).await;
    hold.abandon(Cause::TimedOut).await.unwrap();

    let stored = unknown(begin(&ledger, request(1)).await).annex().resend.clone().unwrap();
    assert!(stored.since <= since.before(Duration::from_secs(44)), "{stored:?}");
}
