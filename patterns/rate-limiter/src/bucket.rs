//! The arithmetic of a token bucket, without any synchronization.
//!
//! No timer adds tokens. Instead, every operation first adds the tokens that were earned since the
//! previous one. The bucket also counts the tokens that callers are waiting for, so that a newcomer
//! never takes them and can be told how long the whole queue will take.

use std::fmt;
use std::time::Duration;

use tokio::time::Instant;

/// How late a timer may fire without lowering the rate.
const TIMER_SLACK: Duration = Duration::from_millis(10);

/// The error returned when there are not enough tokens. None were taken.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RateLimited {
    /// How long until there are enough tokens for the current waiters and for this request.
    pub retry_after: Duration,
}

/// A validated limit: `tokens` per `period`, of which up to `burst` can be saved up.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Rate {
    pub(crate) tokens: u32,
    pub(crate) period: Duration,
    pub(crate) burst: u32,
}

#[derive(Debug)]
pub(crate) struct Bucket {
    rate: Rate,
    /// The contents of the bucket, in parts of a token. See [`Rate::to_parts`].
    level: u128,
    refilled_at: Instant,
    /// The total number of tokens that callers are waiting for.
    waiting: u64,
}

impl Rate {
    pub(crate) fn new(tokens: u32, period: Duration, burst: u32) -> Self {
        assert!(tokens > 0, "the rate must be at least 1 token per period");
        assert!(!period.is_zero(), "the period must be longer than zero");
        assert!(burst > 0, "the burst must be at least 1 token");
        Self { tokens, period, burst }
    }

    pub(crate) fn assert_within_burst(self, count: u32) {
        assert!(
            count <= self.burst,
            "{count} tokens exceed the burst of {}: split the request or raise the burst",
            self.burst
        );
    }

    /// Converts tokens to parts. A token has as many parts as the period has nanoseconds, so each
    /// nanosecond earns a whole number of parts and nothing is lost to rounding.
    fn to_parts(self, count: u64) -> u128 {
        self.period.as_nanos().saturating_mul(count.into())
    }

    fn parts_earned_in(self, time: Duration) -> u128 {
        time.as_nanos() * u128::from(self.tokens)
    }

    fn time_to_earn(self, parts: u128) -> Duration {
        let nanos = parts.div_ceil(self.tokens.into());
        u64::try_from(nanos).map_or(Duration::MAX, Duration::from_nanos)
    }
}

impl Bucket {
    /// Creates a full bucket.
    pub(crate) fn new(rate: Rate) -> Self {
        let level = rate.to_parts(rate.burst.into());
        Self { rate, level, refilled_at: Instant::now(), waiting: 0 }
    }

    /// Returns how many tokens a newcomer could take.
    pub(crate) fn available(&mut self) -> u32 {
        self.refill();
        let tokens = self.level / self.rate.to_parts(1);
        let unclaimed = tokens.saturating_sub(self.waiting.into());
        unclaimed.min(self.rate.burst.into()) as u32
    }

    /// Takes tokens for a newcomer, provided that this leaves enough for all waiters.
    pub(crate) fn try_take(&mut self, count: u32) -> Result<(), RateLimited> {
        self.refill();
        self.require(self.waiting + u64::from(count))?;
        self.level -= self.rate.to_parts(count.into());
        Ok(())
    }

    /// Records that a caller is waiting for `count` tokens.
    pub(crate) fn add_waiter(&mut self, count: u32) {
        self.refill();
        self.waiting += u64::from(count);
    }

    /// Takes tokens for the first waiter in the queue. On success it no longer counts as waiting.
    pub(crate) fn try_serve_waiter(&mut self, count: u32) -> Result<(), RateLimited> {
        self.refill();
        self.require(count.into())?;
        self.level -= self.rate.to_parts(count.into());
        self.waiting -= u64::from(count);
        Ok(())
    }

    /// Records that a caller has stopped waiting without taking its tokens.
    pub(crate) fn cancel_waiter(&mut self, count: u32) {
        self.refill();
        self.waiting -= u64::from(count);
    }

    /// Checks that the bucket holds `count` tokens.
    fn require(&self, count: u64) -> Result<(), RateLimited> {
        match self.rate.to_parts(count).saturating_sub(self.level) {
            0 => Ok(()),
            missing => Err(RateLimited { retry_after: self.rate.time_to_earn(missing) }),
        }
    }

    fn refill(&mut self) {
        let now = Instant::now();
        let earned = self.rate.parts_earned_in(now - self.refilled_at);
        self.refilled_at = now;

        // Timers fire late. If the tokens earned meanwhile spilled over, every wait would lower the
        // rate. So the bucket may overfill a little while callers wait, and until that is used up.
        let mut capacity = self.rate.to_parts(self.rate.burst.into());
        if self.waiting > 0 || self.level > capacity {
            capacity += self.rate.parts_earned_in(TIMER_SLACK);
        }
        self.level = capacity.min(self.level + earned);
    }
}

impl fmt::Display for RateLimited {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "rate limit exceeded, retry after {:?}", self.retry_after)
    }
}

impl std::error::Error for RateLimited {}
