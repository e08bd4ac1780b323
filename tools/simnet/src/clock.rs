//! A node's clock, which may run faster or slower than the simulation's time.

use std::time::Duration;

/// A time in whole microseconds.
pub(crate) type Micros = u64;

const MILLION: i128 = 1_000_000;

/// Converts a duration to microseconds. It saturates at half a million years, which means "never".
pub(crate) fn micros(duration: Duration) -> Micros {
    duration.as_micros().try_into().unwrap_or(Micros::MAX)
}

/// Maps the world's time to a node's local time. Like `Instant`, it never runs backwards.
#[derive(Debug, Clone, Default)]
pub(crate) struct Clock {
    /// The world's time at the last change of rate.
    world_base: Micros,
    /// The local time at the last change of rate.
    local_base: Micros,
    /// How much faster than the world's time it runs, in parts per million.
    drift: i32,
}

impl Clock {
    /// Returns the local time at the given world time.
    pub(crate) fn local_time(&self, world: Micros) -> Micros {
        let elapsed = i128::from(world - self.world_base);
        self.local_base + (elapsed * self.rate() / MILLION) as u64
    }

    /// Returns the earliest world time at which the clock shows at least `local`.
    pub(crate) fn world_time(&self, local: Micros) -> Micros {
        let remaining = i128::from(local.saturating_sub(self.local_base));
        // Rounded up, so that a timer never fires before its deadline.
        let delay = (remaining * MILLION + self.rate() - 1) / self.rate();
        self.world_base.saturating_add(delay.try_into().unwrap_or(Micros::MAX))
    }

    /// Changes the rate from `now` on, without changing the current local time.
    pub(crate) fn set_drift(&mut self, now: Micros, drift: i32) {
        self.local_base = self.local_time(now);
        self.world_base = now;
        self.drift = drift;
    }

    /// Returns the local microseconds per second of world time.
    fn rate(&self) -> i128 {
        MILLION + i128::from(self.drift)
    }
}
