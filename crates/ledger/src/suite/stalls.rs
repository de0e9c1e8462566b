//! A retention counts from the write, even if the store hangs for longer than that.

use std::{future::Future, sync::Arc, time::Duration};

use oncegate_core::domain::{Cause, KeyId, Retention};
use tokio::time::{Instant, sleep};

use super::{
    operator::{OperatorHarness, start},
    requests::{answer, begin, completed, executing, owner, patient, unknown},
};
use crate::{Begin, Ledger};

/// A harness whose store can hang.
pub trait StallHarness: OperatorHarness {
    /// Runs `write`. Its change of key 1 hangs for [`STALL`], and is then applied as it was sent. Returns
    /// when the ledger works again.
    fn stalled(&self, write: impl Future<Output = ()> + Send) -> impl Future<Output = ()> + Send;
}

pub const STALL: Duration = Duration::from_secs(35);
pub const WINDOW: Duration = Duration::from_secs(30);

/// Enough for a ledger to finish what it does after a stall.
const RECOVERY: Duration = Duration::from_millis(300);

/// A request whose key is kept for less than a stall.
pub fn brief(key: u8) -> Begin {
    Begin { retention: Retention { completed: WINDOW, unknown: Some(WINDOW) }, ..patient(key) }
}

/// The same for a request without a key.
pub fn form() -> Begin {
    let mut bytes = [1; 32];
    bytes[18..30].copy_from_slice(b"\0\0keyless\0\0\0");
    let key = KeyId::from_bytes(bytes);
    assert!(key.is_keyless());
    Begin { key, ..brief(1) }
}

/// A form that arrives now, however late it reaches the ledger.
pub fn click() -> Begin {
    Begin { arrived_at: Some(Instant::now()), ..form() }
}

/// A form whose unknown outcome would block equal ones for this long.
pub fn form_blocking(unknown: Duration) -> Begin {
    Begin { retention: Retention { completed: WINDOW, unknown: Some(unknown) }, ..form() }
}

/// Values of `keyless.unknown`, each with the time for which a response is kept whose client got an error.
pub const KEPT_IF_REFUSED: [(Duration, Duration); 3] = [
    (Duration::from_secs(5), WINDOW),
    (Duration::from_mins(10), Duration::from_mins(10)),
    (Duration::from_hours(24), Duration::from_hours(1)),
];

/// Checks that the response of the form expires in about this `time`. Needs paused time.
pub async fn is_replayed_for(ledger: &Arc<dyn Ledger>, time: Duration) {
    sleep(time.saturating_sub(WINDOW / 2)).await;
    assert_eq!(completed(begin(ledger, form()).await).response, answer("paid"));
    sleep(WINDOW).await;
    owner(begin(ledger, form()).await);
}

/// Needs paused time.
pub async fn a_form_is_judged_by_its_arrival(ledger: &Arc<dyn Ledger>) {
    executing(ledger, form()).await.commit(answer("paid")).await.unwrap();
    let (second, arrival) = (click(), Instant::now());
    sleep(2 * WINDOW).await;

    assert!(ledger.may_have_since(second.key, arrival).await.unwrap());
    assert!(!ledger.may_have_since(second.key, Instant::now()).await.unwrap());
    completed(begin(ledger, second).await);
    owner(begin(ledger, click()).await);
}

pub async fn a_response_is_kept_from_its_late_write<H: StallHarness>() {
    let (harness, ledger, _) = start::<H>().await;
    let hold = executing(&ledger, brief(1)).await;

    harness.stalled(async { drop(hold.commit(answer("paid")).await) }).await;

    is_replayed_for_its_window(harness).await;
}

pub async fn a_decision_is_kept_from_its_late_write<H: StallHarness>() {
    let (harness, ledger, operator) = start::<H>().await;
    let hold = executing(&ledger, brief(1)).await;
    let token = hold.token();
    hold.abandon(Cause::TimedOut).await.unwrap();

    let key = brief(1).key;
    harness.stalled(async { drop(operator.resolve(key, token, answer("paid")).await) }).await;

    is_replayed_for_its_window(harness).await;
}

pub async fn an_unknown_outcome_is_kept_from_its_late_write<H: StallHarness>() {
    let (harness, ledger, _) = start::<H>().await;
    let hold = executing(&ledger, brief(1)).await;

    harness.stalled(async { drop(hold.abandon(Cause::TimedOut).await) }).await;

    unknown(begin(&ledger, brief(1)).await);
    sleep(RECOVERY).await;
    let harness = restarted(harness).await;
    unknown(begin(&harness.ledger(), brief(1)).await);
    harness.advance(WINDOW).await;
    owner(begin(&harness.ledger(), brief(1)).await);
}

pub async fn a_response_is_stored_after_a_stall_if_the_key_still_has_its_intent<H: StallHarness>() {
    let (harness, ledger, _) = start::<H>().await;
    let (stalled, waiting) =
        (executing(&ledger, brief(1)).await, executing(&ledger, brief(2)).await);

    harness.stalled(async { drop(stalled.commit(answer("paid")).await) }).await;

    waiting.commit(answer("later")).await.unwrap();
    harness.advance(WINDOW / 2).await;
    assert_eq!(completed(begin(&ledger, brief(2)).await).response, answer("later"));
}

async fn is_replayed_for_its_window<H: StallHarness>(harness: H) {
    let ledger = harness.ledger();
    assert_eq!(completed(begin(&ledger, brief(1)).await).response, answer("paid"));
    sleep(RECOVERY).await;
    // The replay cache keeps it for this long.
    let remaining = ledger.remaining(&completed(begin(&ledger, brief(1)).await));
    assert!(remaining > WINDOW / 2 && remaining <= WINDOW, "{remaining:?}");

    let harness = restarted(harness).await;
    completed(begin(&harness.ledger(), brief(1)).await);
    harness.advance(WINDOW).await;
    owner(begin(&harness.ledger(), brief(1)).await);
}

/// The next gateway has not seen the stall.
async fn restarted<H: StallHarness>(harness: H) -> H {
    if harness.is_durable() { harness.restart().await } else { harness }
}
