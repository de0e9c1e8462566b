//! Reports how many keys are unknown, by the number of hints. A sweep counts them, too, but takes hours if
//! there are many keys.

use std::{sync::Arc, time::Duration};

use oncegate_core::telemetry::keys_unknown;
use tokio::time::{Instant, MissedTickBehavior, interval, sleep};

use super::{BATCH, BATCH_INTERVAL, keys, read};
use crate::{
    core::Core,
    election::elected,
    session::{Session, join::join_all, request_error::RequestError},
};

const REPORT_INTERVAL: Duration = Duration::from_secs(5);

/// Between two corrections of all hints. Until then, wrong ones count.
const CORRECTION_INTERVAL: Duration = Duration::from_secs(30);

/// Only the elected gateway reports, so that the sum over all gateways is right.
pub(super) async fn report(core: &Arc<Core>) {
    let (mut has_reported, mut next_correction) = (false, Instant::now());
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
            correct(core, &session).await;
            next_correction = Instant::now() + CORRECTION_INTERVAL;
        }
        if let Ok(number) = count(core, &session).await {
            keys_unknown(number);
            has_reported = true;
        }
    }
}

/// Deletes the hints of keys that are not unknown anymore.
async fn correct(core: &Arc<Core>, session: &Session) {
    let mut ticks = interval(BATCH_INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    for batch in keys(core, session).await.unwrap_or_default().chunks(BATCH) {
        ticks.tick().await;
        join_all(batch.iter().map(|key| Box::pin(read(core, session, *key))).collect()).await;
    }
}

pub(crate) async fn count(core: &Core, session: &Session) -> Result<u64, RequestError> {
    let hints = session.client.exists(&core.layout.hints()).await?;
    Ok(hints.map_or(0, |stat| u64::try_from(stat.num_children).unwrap_or_default()))
}
