//! Random numbers that a seed repeats.

/// Rolls the same numbers again for the same seed.
pub struct Dice(u64);

// === impl Dice ===

impl Dice {
    /// Uses the seed in `ONCEGATE_TEST_SEED`, or a new one. A failed test shows it.
    pub fn new() -> Self {
        let seed = std::env::var("ONCEGATE_TEST_SEED")
            .map_or_else(|_| uuid::Uuid::new_v4().as_u64_pair().0, |seed| seed.parse().unwrap());
        println!("ONCEGATE_TEST_SEED={seed}");
        Self(seed | 1)
    }

    /// For a test that always tries the same cases. Neighbouring seeds give unrelated numbers.
    pub fn with_seed(seed: u64) -> Self {
        Self((seed + 1).wrapping_mul(0x9e37_79b9_7f4a_7c15) | 1)
    }

    /// Dice for a task of its own.
    pub fn split(&mut self) -> Self {
        self.roll(2);
        Self(self.0.rotate_left(32) | 1)
    }

    pub fn roll(&mut self, sides: usize) -> usize {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        usize::try_from(self.0 % u64::try_from(sides).unwrap()).unwrap()
    }
}
