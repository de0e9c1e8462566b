//! Locks the keys that are in use in this process.

use std::{
    collections::hash_map,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
};

use foldhash::HashMap;
use oncegate_core::domain::{Fingerprint, KeyId};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::{Notify, futures::OwnedNotified};

const SHARDS: usize = 64;

#[derive(Debug)]
pub(super) struct Table {
    shards: [Mutex<HashMap<KeyId, Entry>>; SHARDS],
    /// How many claims have a durable intent.
    in_progress: AtomicUsize,
}

#[derive(Debug, Default)]
struct Entry {
    /// The holder's. `None` until its intent is durable.
    fingerprint: Option<Fingerprint>,
    /// Created by the first waiter.
    changed: Option<Arc<Notify>>,
}

/// The lock of a key. Dropping it lets the next request in, so it must be kept until the store has
/// the key's new state.
#[derive(Debug)]
pub(super) struct Claim {
    key: KeyId,
    table: Arc<Table>,
}

/// Somebody else has the claim. `changed` resolves when it is worth trying again.
#[derive(Debug)]
pub(super) enum Taken {
    /// They are still reading the key, so its state is not known yet.
    Opening {
        changed: OwnedNotified,
    },
    Held {
        fingerprint: Fingerprint,
        changed: OwnedNotified,
    },
}

// === impl Table ===

impl Table {
    pub(super) fn new() -> Arc<Self> {
        let shards = std::array::from_fn(|_| Mutex::default());
        Arc::new(Self { shards, in_progress: AtomicUsize::new(0) })
    }

    pub(super) fn claim(self: &Arc<Self>, key: KeyId) -> Result<Claim, Taken> {
        match self.shard(&key).entry(key) {
            hash_map::Entry::Vacant(entry) => {
                entry.insert(Entry::default());
                Ok(Claim { key, table: Arc::clone(self) })
            }
            hash_map::Entry::Occupied(entry) => {
                let entry = entry.into_mut();
                // Created under the lock, so that no notification is missed.
                let changed = Arc::clone(entry.changed.get_or_insert_default()).notified_owned();
                Err(match &entry.fingerprint {
                    Some(fingerprint) => Taken::Held { fingerprint: fingerprint.clone(), changed },
                    None => Taken::Opening { changed },
                })
            }
        }
    }

    /// The keys that are held, with a durable intent.
    pub(super) fn held(&self) -> Vec<KeyId> {
        let mut held = Vec::new();
        for shard in &self.shards {
            let shard = shard.lock();
            let is_held =
                |(key, entry): (&KeyId, &Entry)| entry.fingerprint.is_some().then_some(*key);
            held.extend(shard.iter().filter_map(is_held));
        }
        held
    }

    /// How many keys are held. Does not count claims of readers.
    pub(super) fn in_progress(&self) -> usize {
        self.in_progress.load(Ordering::Relaxed)
    }

    fn shard(&self, key: &KeyId) -> MutexGuard<'_, HashMap<KeyId, Entry>> {
        let shard = usize::from(key.as_bytes()[0]) % SHARDS;
        self.shards[shard].lock()
    }
}

// === impl Claim ===

impl Claim {
    pub(super) fn key(&self) -> &KeyId {
        &self.key
    }

    /// The intent is durable. From now on, other requests are compared with it.
    pub(super) fn hold(&self, fingerprint: Fingerprint) {
        let changed = self.table.shard(&self.key).get_mut(&self.key).and_then(|entry| {
            if entry.fingerprint.replace(fingerprint).is_none() {
                self.table.in_progress.fetch_add(1, Ordering::Relaxed);
            }
            entry.changed.take()
        });
        if let Some(changed) = changed {
            changed.notify_waiters();
        }
    }
}

impl Drop for Claim {
    fn drop(&mut self) {
        let entry = self.table.shard(&self.key).remove(&self.key);
        if entry.as_ref().is_some_and(|entry| entry.fingerprint.is_some()) {
            self.table.in_progress.fetch_sub(1, Ordering::Relaxed);
        }
        if let Some(changed) = entry.and_then(|entry| entry.changed) {
            changed.notify_waiters();
        }
    }
}
