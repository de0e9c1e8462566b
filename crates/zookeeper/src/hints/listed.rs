//! Remembers the last list of the hints. A list of 20,000 hints has over a megabyte, and rarely changes.

use oncegate_core::domain::KeyId;
use parking_lot::Mutex;
use zookeeper_client::Stat;

/// The list, with the stat that the hints' parent had before it.
#[derive(Debug, Default)]
pub(crate) struct ListedHints(Mutex<Option<(Stat, Vec<KeyId>)>>);

impl ListedHints {
    /// `None` if a hint has come or gone since the list.
    pub(super) fn with_stat(&self, stat: &Stat) -> Option<Vec<KeyId>> {
        self.0.lock().as_ref().filter(|(earlier, _)| earlier == stat).map(|(_, keys)| keys.clone())
    }

    pub(super) fn remember(&self, stat: Stat, keys: Vec<KeyId>) {
        *self.0.lock() = Some((stat, keys));
    }
}
