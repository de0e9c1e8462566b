//! Random values that are the same in every build, which no library promises.

use std::{array, time::Duration};

use oncegate_core::domain::{AttemptId, KeyId, StoredKey, Timestamp};
use uuid::Uuid;

/// The generator `SplitMix64`.
#[derive(Default)]
pub(super) struct Random(u64);

// === impl Random ===

impl Random {
    fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 31)
    }

    pub(super) fn below<T: TryFrom<u64>>(&mut self, limit: u64) -> T {
        T::try_from(self.next() % limit).ok().unwrap()
    }

    /// Short and long numbers are equally common, because their stored lengths differ.
    pub(super) fn number(&mut self) -> u64 {
        self.next() >> self.below::<u32>(64)
    }

    pub(super) fn one_in(&mut self, cases: u64) -> bool {
        self.next().is_multiple_of(cases)
    }

    pub(super) fn maybe<T>(&mut self, make: impl FnOnce(&mut Self) -> T) -> Option<T> {
        self.one_in(2).then(|| make(self))
    }

    pub(super) fn pick<T: Clone>(&mut self, choices: &[T]) -> T {
        choices[self.below::<usize>(choices.len() as u64)].clone()
    }

    pub(super) fn list<T>(&mut self, most: u64, mut make: impl FnMut(&mut Self) -> T) -> Vec<T> {
        (0..self.below::<u64>(most + 1)).map(|_| make(self)).collect()
    }

    pub(super) fn array<const LENGTH: usize>(&mut self) -> [u8; LENGTH] {
        array::from_fn(|_| self.below(256))
    }

    pub(super) fn bytes(&mut self, most: u64) -> Vec<u8> {
        self.list(most, |random| random.below(256))
    }

    /// Has the characters that a stored form escapes, or uses itself. No path has a `?`, so this has none.
    pub(super) fn text(&mut self) -> String {
        let characters: Vec<char> = "abZ07 &=%+./,-_:\"\\é€".chars().collect();
        self.list(9, |random| random.pick(&characters)).into_iter().collect()
    }

    pub(super) fn time(&mut self) -> Timestamp {
        Timestamp::from_millis(self.below(4_000_000_000_000))
    }

    pub(super) fn duration(&mut self) -> Duration {
        Duration::from_millis(self.below(400_000_000_000))
    }

    pub(super) fn uuid(&mut self) -> Uuid {
        Uuid::from_bytes(self.array())
    }

    pub(super) fn attempt_id(&mut self) -> AttemptId {
        serde_json::from_value(self.uuid().to_string().into()).unwrap()
    }

    pub(super) fn key_id(&mut self) -> KeyId {
        KeyId::from_bytes(self.array())
    }

    pub(super) fn stored_key(&mut self) -> StoredKey {
        let bytes = self.bytes(20).into();
        match self.maybe(Self::array) {
            Some(salt) => StoredKey::Sealed { salt, bytes },
            None => StoredKey::Plain(bytes),
        }
    }
}
