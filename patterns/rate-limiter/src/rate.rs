//! The limit that every variant is created with.

use std::time::Duration;

/// How fast a limiter earns tokens, and how many it can save up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[must_use]
pub struct Rate {
    pub(crate) tokens: u32,
    pub(crate) period: Duration,
    pub(crate) burst: u32,
}

impl Rate {
    /// Creates a rate of `tokens` per `period`, with a burst of 1, which spaces calls evenly.
    ///
    /// # Panics
    ///
    /// If `tokens` or `period` is zero.
    #[track_caller]
    pub const fn new(tokens: u32, period: Duration) -> Self {
        assert!(tokens > 0, "the rate must be at least 1 token per period");
        assert!(!period.is_zero(), "the period must be longer than zero");
        Self { tokens, period, burst: 1 }
    }

    /// Creates a rate of `tokens` per second, with a burst of 1.
    ///
    /// # Panics
    ///
    /// If `tokens` is zero.
    #[track_caller]
    pub const fn per_second(tokens: u32) -> Self {
        Self::new(tokens, Duration::from_secs(1))
    }

    /// Creates a rate of `tokens` per minute, with a burst of 1.
    ///
    /// # Panics
    ///
    /// If `tokens` is zero.
    #[track_caller]
    pub const fn per_minute(tokens: u32) -> Self {
        Self::new(tokens, Duration::from_mins(1))
    }

    /// Sets how many tokens an idle limiter saves up, and so how many calls may pass at once.
    ///
    /// Timers fire late, by up to 16 ms on Windows, so to reach a rate of more than a few calls per
    /// second, choose a burst of 20 ms of tokens, and of at least 2.
    ///
    /// # Panics
    ///
    /// If `burst` is zero.
    #[track_caller]
    pub const fn with_burst(self, burst: u32) -> Self {
        assert!(burst > 0, "the burst must be at least 1 token");
        Self { burst, ..self }
    }

    #[track_caller]
    pub(crate) fn assert_within_burst(self, count: u32) {
        assert!(
            count <= self.burst,
            "{count} tokens exceed the burst of {}: split the request or raise the burst",
            self.burst
        );
    }
}
