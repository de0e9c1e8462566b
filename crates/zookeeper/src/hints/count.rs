//! Reports how many keys are unknown, by the number of hints. A sweep counts them, too, but takes hours if
//! there are many keys.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use oncegate_core::{domain::KeyId, telemetry::keys_unknown};
use oncegate_ledger::KeyState;
use tokio::time::{Instant, MissedTickBehavior, interval, sleep};

use super::{BATCH, BATCH_INTERVAL, keys, many};
use crate::{
    core::Core,
    election::elected,
    session::{Session, request_error::RequestError},
};

const REPORT_INTERVAL: Duration = Duration::from_secs(5);

/// Between two corrections of hints. Until then, wrong ones count.
const CORRECTION_INTERVAL: Duration = Duration::from_secs(30);

/// How many hints that were right before are read again in one correction. Such a hint is only wrong if the
/// gateway that has settled its key failed to delete it.
const SLICE: usize = 256;

/// The hints that corrections have found right.
#[derive(Default)]
struct Checked {
    keys: BTreeSet<KeyId>,
    /// The last key of the last slice.
    last: Option<KeyId>,
}

/// Only the elected gateway reports, so that the sum over all gateways is right.
pub(super) async fn report(core: &Arc<Core>) {
    let (mut has_reported, mut next_correction) = (false, Instant::now());
    let mut checked = Checked::default();
    loop {
        sleep(REPORT_INTERVAL).await;
        let Some(session) = elected(core).await else {
            if has_reported && core.sweeping.is_off() {
                keys_unknown(0);
                has_reported = false;
            }
            continue;
        };
        if Instant::now() >= next_correction {
            correct(core, &session, &mut checked).await;
            next_correction = Instant::now() + CORRECTION_INTERVAL;
        }
        if let Ok(number) = count(core, &session).await {
            keys_unknown(number);
            has_reported = true;
        }
    }
}

/// Deletes the hints of keys that are not unknown anymore. Reads the new hints, and the next slice of the others.
async fn correct(core: &Arc<Core>, session: &Session, checked: &mut Checked) {
    let Ok(listed) = keys(core, session).await else { return };
    let (mut old, mut due): (Vec<_>, Vec<_>) =
        listed.into_iter().partition(|key| checked.keys.contains(key));
    let done = old.partition_point(|key| Some(*key) <= checked.last);
    old.rotate_left(done);
    checked.keys = old.split_off(SLICE.min(old.len())).into_iter().collect();
    checked.last = old.last().copied();
    due.extend(old);
    let mut ticks = interval(BATCH_INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    for batch in due.chunks(BATCH) {
        ticks.tick().await;
        for (key, read) in batch.iter().zip(many::read(core, session, batch).await) {
            if read.is_ok_and(|entry| entry.is_some_and(|it| it.state == KeyState::Unknown)) {
                checked.keys.insert(*key);
            }
        }
    }
}

async fn count(core: &Core, session: &Session) -> Result<u64, RequestError> {
    let hints = session.client.exists(&core.layout.hints()).await?;
    Ok(hints.map_or(0, |stat| u64::try_from(stat.num_children).unwrap_or_default()))
}
