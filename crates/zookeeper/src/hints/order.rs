//! Remembers since when keys are unknown, so that a page of them reads only its own keys.

use std::collections::{BTreeMap, BTreeSet};

use oncegate_core::domain::{KeyId, Timestamp};
use parking_lot::Mutex;

/// The ids of keys have no order in time, and their hints don't say when they were left.
///
/// A time can be old, if a key was released and is unknown again. Then the key has a wrong place in the
/// list until it is read.
#[derive(Debug, Default)]
pub(crate) struct UnknownSince(Mutex<BTreeMap<KeyId, Timestamp>>);

/// The place of an unknown key in the list.
pub(crate) type Place = (Timestamp, KeyId);

// === impl UnknownSince ===

impl UnknownSince {
    /// Forgets all keys but `listed`, and returns those of them that are not known.
    pub(crate) fn missing(&self, listed: &[KeyId]) -> Vec<KeyId> {
        let mut known = self.0.lock();
        let listed: BTreeSet<KeyId> = listed.iter().copied().collect();
        known.retain(|key, _| listed.contains(key));
        listed.into_iter().filter(|key| !known.contains_key(key)).collect()
    }

    /// `None` if the key isn't unknown.
    pub(crate) fn learn(&self, key: KeyId, since: Option<Timestamp>) {
        match since {
            Some(since) => drop(self.0.lock().insert(key, since)),
            None => drop(self.0.lock().remove(&key)),
        }
    }

    /// The oldest first.
    pub(crate) fn places(&self) -> Vec<Place> {
        let mut places: Vec<Place> =
            self.0.lock().iter().map(|(key, since)| (*since, *key)).collect();
        places.sort_unstable();
        places
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_new_keys_must_be_read_to_know_the_order() {
        let [one, two, three] = [1, 2, 3].map(|key| KeyId::from_bytes([key; 32]));
        let at = Timestamp::from_millis;
        let since = UnknownSince::default();
        assert_eq!(since.missing(&[one, two]), [one, two]);
        since.learn(one, Some(at(9)));
        since.learn(two, Some(at(4)));
        assert_eq!(since.missing(&[one, two, three]), [three]);
        assert_eq!(since.places(), [(at(4), two), (at(9), one)]);
        // Its outcome is known by now, so it has no hint anymore.
        assert_eq!(since.missing(&[one]), []);
        assert_eq!(since.places(), [(at(9), one)]);
        since.learn(one, None);
        assert_eq!(since.missing(&[one]), [one]);
    }
}
