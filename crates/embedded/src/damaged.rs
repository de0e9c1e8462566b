//! Keys whose pages cannot be read, not even after the file was reopened.

use std::{
    collections::HashMap,
    sync::atomic::{AtomicBool, Ordering},
    time::Duration,
};

use oncegate_core::domain::KeyId;
use parking_lot::Mutex;
use tokio::time::Instant;

/// How long a key is refused without reading it. After a read of a bad sector, the file has to be
/// reopened, which delays every key.
const REFUSAL: Duration = Duration::from_secs(30);

/// With more damaged keys than this, the problem is not single keys.
const MAX_KEYS: usize = 1024;

#[derive(Debug, Default)]
pub(super) struct Damaged {
    /// Whether there may be any. If not, requests skip the lock.
    any: AtomicBool,
    keys: Mutex<HashMap<KeyId, Instant>>,
}

// === impl Damaged ===

impl Damaged {
    /// Refuses `key` for a while, unless too many keys are refused already.
    pub(super) fn add(&self, key: KeyId) {
        let mut keys = self.keys.lock();
        keys.retain(|_, until| *until > Instant::now());
        if keys.len() < MAX_KEYS {
            keys.insert(key, Instant::now() + REFUSAL);
        }
        self.any.store(true, Ordering::Relaxed);
    }

    pub(super) fn has(&self, key: &KeyId) -> bool {
        if !self.any.load(Ordering::Relaxed) {
            return false;
        }
        let mut keys = self.keys.lock();
        keys.retain(|_, until| *until > Instant::now());
        self.any.store(!keys.is_empty(), Ordering::Relaxed);
        keys.contains_key(key)
    }
}
