//! Erases a response, and raises the counter in the head that makes all gateways empty their caches.

use std::{sync::Arc, time::Duration};

use tokio::time::{Instant, sleep, sleep_until};

use super::{
    core::Core,
    decide::decide,
    rows::Head,
    rules::{MAX_PAUSE, MAX_TRIES},
    trouble::Trouble,
    value,
};
use crate::{
    domain::{KeyId, jitter},
    ledger::{Entry, EraseError, lifecycle::decide::erasable},
};

/// Each change of the head makes every session repeat a batch. So a gateway raises the counter at most
/// this often, and erasures that wait share one write.
const INTERVAL: Duration = Duration::from_millis(100);

pub(super) async fn erase(core: Arc<Core>, key: KeyId) -> Result<Entry, EraseError> {
    let erased = decide(Arc::clone(&core), key, move |core, state| {
        let erased = erasable(state)?;
        Ok::<_, EraseError>((Some(value::of_record(&core.settings, &key, &erased)), erased))
    })
    .await?;
    core.erasures.raise();
    announce(&core).await.map_err(|trouble| EraseError::NotAnnounced(trouble.to_string()))?;
    Ok(Entry::completed(key, &erased))
}

async fn announce(core: &Core) -> Result<(), Trouble> {
    let stored_at = Instant::now();
    let mut raised_at = core.erasures.raised_at.lock().await;
    match *raised_at {
        Some(last) if last > stored_at => return Ok(()),
        Some(last) => sleep_until(last + INTERVAL).await,
        None => {}
    }
    let began_at = Instant::now();
    for _ in 0..MAX_TRIES {
        if raise(core).await? {
            *raised_at = Some(began_at);
            return Ok(());
        }
        sleep(jitter(MAX_PAUSE)).await;
    }
    Err(Trouble::Contended)
}

/// Returns false if the head has changed meanwhile.
async fn raise(core: &Core) -> Result<bool, Trouble> {
    let view = core.usable()?;
    let mut side = core.side(&view).await?;
    let contact = side.contact().await?;
    contact.head.ensure_open()?;
    if contact.server != view.contact.server || !contact.is_verified() {
        return Ok(false);
    }
    let head = Head { erasures: contact.head.erasures + 1, ..contact.head.clone() };
    Ok(side.write_head(&contact, &head).await?.is_some())
}
