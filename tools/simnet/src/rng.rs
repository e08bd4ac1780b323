//! Random numbers that are the same on every machine and in every version.
//!
//! The algorithm is `SplitMix64`, by Steele, Lea and Flood. It uses only integer arithmetic, so the
//! results do not depend on the platform or on optimizations.

use std::ops::RangeInclusive;
use std::time::Duration;

/// A seeded random number generator.
#[derive(Debug, Clone)]
pub struct Rng {
    state: u64,
}

impl Rng {
    /// Creates a generator from a seed.
    pub fn new(seed: u64) -> Self {
        Self { state: seed }
    }

    /// Creates an independent generator. Drawing from one does not affect the other.
    #[must_use]
    pub fn fork(&mut self) -> Self {
        Self::new(self.next())
    }

    /// Returns the next 64 random bits.
    #[expect(clippy::should_implement_trait, reason = "it never ends, so an Option would be noise")]
    pub fn next(&mut self) -> u64 {
        self.state = self.state.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut bits = self.state;
        bits = (bits ^ (bits >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        bits = (bits ^ (bits >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        bits ^ (bits >> 31)
    }

    /// Returns a number in `0..end`, or 0 if that range is empty.
    pub fn below(&mut self, end: u64) -> u64 {
        // The high half of the product is uniform, apart from a bias of less than end / 2^64.
        ((u128::from(self.next()) * u128::from(end)) >> 64) as u64
    }

    /// Returns `true` with a probability of `permille` in 1,000.
    pub fn chance(&mut self, permille: u32) -> bool {
        // This draws a number even for a probability of 0, so that later results stay the same.
        self.below(1000) < u64::from(permille)
    }

    /// Returns a duration from the range, in whole microseconds.
    pub fn duration(&mut self, range: &RangeInclusive<Duration>) -> Duration {
        let low = range.start().as_micros() as u64;
        let high = range.end().as_micros() as u64;
        Duration::from_micros(low + self.below(high.saturating_sub(low) + 1))
    }

    /// Returns a random element, or `None` if the slice is empty.
    pub fn pick<'a, T>(&mut self, items: &'a [T]) -> Option<&'a T> {
        if items.is_empty() {
            return None;
        }
        let index = self.below(items.len() as u64);
        items.get(index as usize)
    }
}
