//! Remembers the keys that this process began last, because most ledgers can't list keys by time.

use std::{
    cmp::Reverse,
    collections::{HashSet, VecDeque},
    sync::Arc,
};

use foldhash::HashMap;
use oncegate_core::domain::KeyId;
use parking_lot::Mutex;

/// How many keys are kept. The limit applies to each route, so that a busy route doesn't push out the keys of
/// a quiet one.
const MAX_KEYS: usize = 100;

/// Holds only key ids and no data of requests, so nothing has to be removed here when an operator erases a
/// response.
#[derive(Default)]
pub(super) struct Newest(Mutex<State>);

#[derive(Default)]
struct State {
    attempts: u64,
    /// The keys of each route, the oldest first. Each has the value that `attempts` had when it was added, so that
    /// the keys of different routes can be sorted by age.
    routes: HashMap<Arc<str>, VecDeque<(u64, KeyId)>>,
}

// === impl Newest ===

impl Newest {
    pub(super) fn add(&self, route: &Arc<str>, key: KeyId) {
        let State { attempts, routes } = &mut *self.0.lock();
        *attempts += 1;
        let Some(keys) = routes.get_mut(route) else {
            routes.insert(Arc::clone(route), [(*attempts, key)].into());
            return;
        };
        if keys.len() == MAX_KEYS {
            keys.pop_front();
        }
        keys.push_back((*attempts, key));
    }

    /// The keys of one route or of all, the newest first. Each appears once.
    pub(super) fn keys(&self, route: Option<&str>) -> Vec<KeyId> {
        let mut keys: Vec<(u64, KeyId)> = Vec::new();
        for (name, of_route) in &self.0.lock().routes {
            if route.is_none_or(|route| route == &**name) {
                keys.extend(of_route);
            }
        }
        keys.sort_unstable_by_key(|(attempt, _)| Reverse(*attempt));
        let mut seen = HashSet::new();
        keys.into_iter()
            .map(|(_, key)| key)
            .filter(|key| seen.insert(*key))
            .take(MAX_KEYS)
            .collect()
    }
}
