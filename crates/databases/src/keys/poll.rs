//! Reads the keys that requests wait for, and wakes them after a change.

use std::{sync::Arc, time::Duration};

use oncegate_core::domain::KeyId;
use tokio::time::{Instant, sleep, timeout_at};

use super::waiters::Awaited;
use crate::{
    core::Core,
    store::{MAX_PAGE, rows},
    trouble::Trouble,
};

const FIRST_PAUSE: Duration = Duration::from_millis(10);
const MAX_PAUSE: Duration = Duration::from_millis(100);

pub(crate) async fn run(core: Arc<Core>) {
    let mut pause = None;
    loop {
        let added = core.waiters.added.notified();
        let is_added = match pause {
            Some(pause) => timeout_at(Instant::now() + pause, added).await.is_ok(),
            None => matches!(added.await, ()),
        };
        if is_added {
            sleep(FIRST_PAUSE).await;
        }
        let awaited = core.waiters.awaited();
        let last = pause.filter(|_| !is_added).unwrap_or(FIRST_PAUSE);
        pause = (!awaited.is_empty()).then(|| MAX_PAUSE.min(2 * last));
        for page in awaited.chunks(MAX_PAGE) {
            if let Err(trouble) = poll(&core, page).await {
                tracing::debug!(
                    fault = %trouble,
                    "could not read the awaited keys"
                );
                break;
            }
        }
    }
}

async fn poll(core: &Core, awaited: &[(KeyId, Awaited)]) -> Result<(), Trouble> {
    let view = core.usable()?;
    let names: Vec<_> = awaited.iter().map(|(key, _)| rows::key_name(key)).collect();
    let found = core.side(&view).await?.read(&names).await?;
    for ((key, Awaited { version, holder }), row) in awaited.iter().zip(found) {
        if row.is_none_or(|row| row.version != *version) || !core.is_live(*holder) {
            core.waiters.wake(key);
        }
    }
    Ok(())
}
