//! Random numbers that a seed repeats.

use std::{
    cell::RefCell,
    ops::{Range, RangeInclusive},
    time::Duration,
};

use uuid::{Builder, Uuid};

/// The generator `SplitMix64`. It is written out, so that no update of a library changes a seed.
#[derive(Debug)]
pub struct Random(u64);

thread_local!(static IDS: RefCell<Option<Random>> = const { RefCell::new(None) });

/// Takes this thread's ids and jitter from `source`. With `None`, they are truly random again.
pub fn seed_ids(source: Option<Random>) {
    IDS.set(source);
}

pub(crate) fn seeded_id() -> Option<Uuid> {
    IDS.with_borrow_mut(|source| {
        let source = source.as_mut()?;
        let bits = u128::from(source.number()) << 64 | u128::from(source.number());
        Some(Builder::from_random_bytes(bits.to_be_bytes()).into_uuid())
    })
}

// === impl Random ===

impl Random {
    pub fn new(seed: u64) -> Self {
        Self(seed)
    }

    /// A generator for one part of a simulation, so that its draws don't move those of the others.
    pub fn fork(&mut self) -> Self {
        Self(self.number())
    }

    pub fn number(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9E37_79B9_7F4A_7C15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
        mixed ^ (mixed >> 31)
    }

    /// The range must not be empty.
    pub fn within(&mut self, range: Range<usize>) -> usize {
        range.start + usize::try_from(self.number() % range.len() as u64).unwrap_or_default()
    }

    /// Returns `true` with a chance of `percent` percent.
    pub fn percent(&mut self, percent: usize) -> bool {
        self.within(0..100) < percent
    }

    pub fn pick<T: Clone>(&mut self, choices: &[T]) -> T {
        choices[self.within(0..choices.len())].clone()
    }

    pub fn millis(&mut self, range: RangeInclusive<u64>) -> Duration {
        Duration::from_millis(range.start() + self.number() % (range.end() - range.start() + 1))
    }

    /// Whole milliseconds, because tokio's timers have no finer steps.
    pub fn up_to(&mut self, max: Duration) -> Duration {
        self.millis(0..=u64::try_from(max.as_millis()).unwrap_or(u32::MAX.into()))
    }
}
