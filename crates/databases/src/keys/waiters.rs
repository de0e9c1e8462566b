//! The requests that wait for the holder of a key. They have no order.

use std::collections::BTreeMap;

use oncegate_core::domain::KeyId;
use parking_lot::Mutex;
use tokio::sync::{Notify, watch};

use crate::store::rows::SessionId;

#[derive(Debug, Default)]
pub(crate) struct Waiters {
    /// Dropping a sender wakes the waiters of its key. It is sorted, so that a simulation repeats the order.
    keys: Mutex<BTreeMap<KeyId, (Awaited, watch::Sender<()>)>>,
    pub(crate) added: Notify,
}

/// The intent that a request waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Awaited {
    pub(crate) version: u64,
    pub(crate) holder: SessionId,
}

// === impl Waiters ===

impl Waiters {
    /// Resolves when the key may have changed. Cancel safe.
    pub(crate) async fn wait(&self, key: KeyId, awaited: Awaited) {
        let mut woken = {
            let mut keys = self.keys.lock();
            match keys.get(&key) {
                Some((same, sender)) if *same == awaited => sender.subscribe(),
                Some(_) | None => {
                    let (sender, woken) = watch::channel(());
                    keys.insert(key, (awaited, sender));
                    woken
                }
            }
        };
        self.added.notify_one();
        woken.changed().await.ok();
    }

    pub(crate) fn wake(&self, key: &KeyId) {
        self.keys.lock().remove(key);
    }

    /// Forgets the keys whose waiters have left, and returns the others.
    pub(crate) fn awaited(&self) -> Vec<(KeyId, Awaited)> {
        let mut keys = self.keys.lock();
        keys.retain(|_, (_, sender)| !sender.is_closed());
        keys.iter().map(|(key, (awaited, _))| (*key, *awaited)).collect()
    }
}
