//! A deadline is a point in time, so passing it to another function cannot extend it.
//!
//! The clocks of two machines differ, so between services it travels as the remaining time.

use std::time::Duration;

use thiserror::Error;
use tokio::task::coop::consume_budget;
use tokio::time::{Instant, timeout_at};

/// The time after which a result is no longer useful. `a.min(b)` is the earlier of two deadlines.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Deadline(Instant);

/// Returned by [`Deadline::run`] when the deadline has passed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("the deadline has passed")]
pub struct Exceeded;

/// Returned by [`Deadline::from_header`] when the value is not a valid `grpc-timeout`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("expected up to 8 digits and a unit (H, M, S, m, u or n), such as 250m")]
pub struct InvalidHeader;

/// The units of the `grpc-timeout` header, from shortest to longest.
const UNITS: [(char, Duration); 6] = [
    ('n', Duration::from_nanos(1)),
    ('u', Duration::from_micros(1)),
    ('m', Duration::from_millis(1)),
    ('S', Duration::from_secs(1)),
    ('M', Duration::from_mins(1)),
    ('H', Duration::from_hours(1)),
];

/// The number of digits that the `grpc-timeout` header allows.
const MAX_DIGITS: usize = 8;

/// About 30 years. Adding much more to an `Instant` can overflow.
const FAR_FUTURE: Duration = Duration::from_hours(30 * 365 * 24);

impl Deadline {
    /// Returns the deadline that is `timeout` from now.
    ///
    /// As in tokio, `Duration::MAX` can be used for "never", which is about 30 years.
    pub fn after(timeout: Duration) -> Self {
        Self(Instant::now() + timeout.min(FAR_FUTURE))
    }

    /// Returns the time until the deadline, or zero if it has passed.
    pub fn remaining(self) -> Duration {
        self.0.saturating_duration_since(Instant::now())
    }

    /// Runs `future` until it completes or the deadline passes, whichever comes first.
    ///
    /// # Errors
    ///
    /// If the deadline passes, in which case `future` is dropped. If it had already passed,
    /// `future` is never polled, whereas tokio's `timeout_at` would poll it once.
    ///
    /// # Panics
    ///
    /// If called outside a tokio runtime with timers enabled.
    ///
    /// # Cancel safety
    ///
    /// This is as cancel safe as `future` is.
    pub async fn run<F: Future>(self, future: F) -> Result<F::Output, Exceeded> {
        // Without this, a loop of calls that return immediately would never yield to other tasks.
        consume_budget().await;

        if self.remaining().is_zero() {
            return Err(Exceeded);
        }
        timeout_at(self.0, future).await.map_err(|_| Exceeded)
    }

    /// Formats the remaining time, rounded down, as the value of a `grpc-timeout` header.
    pub fn to_header(self) -> String {
        let remaining = self.remaining();
        for (symbol, unit) in UNITS {
            let digits = (remaining.as_nanos() / unit.as_nanos()).to_string();
            if digits.len() <= MAX_DIGITS {
                return format!("{digits}{symbol}");
            }
        }
        unreachable!("30 years in hours has fewer than 8 digits")
    }

    /// Parses the value of a `grpc-timeout` header, such as `250m` for 250 milliseconds from now.
    ///
    /// # Errors
    ///
    /// If the value is not one to eight digits followed by a unit.
    pub fn from_header(value: impl AsRef<[u8]>) -> Result<Self, InvalidHeader> {
        let value = str::from_utf8(value.as_ref()).map_err(|_| InvalidHeader)?;
        for (symbol, unit) in UNITS {
            let Some(digits) = value.strip_suffix(symbol) else { continue };

            // `parse` alone would accept a leading plus sign.
            if digits.len() > MAX_DIGITS || !digits.bytes().all(|byte| byte.is_ascii_digit()) {
                return Err(InvalidHeader);
            }
            let count: u32 = digits.parse().map_err(|_| InvalidHeader)?;
            return Ok(Self::after(unit * count));
        }
        Err(InvalidHeader)
    }
}
