//! Retries with exponential backoff, jitter and a shared retry budget.
//!
//! Before each retry the caller sleeps for a random time (jitter) up to a bound that doubles with
//! every retry (backoff). Each finished attempt also adds a fraction of a retry to a budget that
//! all callers share, and each retry spends a whole one. So when every call fails, only that
//! fraction of the attempts are retries, and the load on the service does not multiply.
//!
//! An attempt pays in when it finishes, which is also when its retry is paid for. If it paid at its
//! start, a backlog of calls would pay all at once, and the full budget would discard their share.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use parking_lot::Mutex;
use tokio::task::coop::consume_budget;
use tokio::time::{Instant, sleep, timeout};

/// The budget is counted in hundredths of a retry, so that each attempt adds `budget_percent`.
const RETRY_COST: u64 = 100;

/// The budget holds at most what this many attempts add to it.
const BUDGET_ATTEMPTS: u64 = 1_000;

/// An empty budget still allows one retry in this time, so that infrequent callers can retry.
const FREE_RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// A policy says how often and when to retry.
#[derive(Clone, Copy, Debug)]
pub struct Policy {
    /// The maximum number of attempts after the first one.
    pub max_retries: u32,
    /// The upper bound of the first delay. It doubles with each retry.
    pub initial_backoff: Duration,
    /// The bound stops doubling here. If a service asks for a longer delay, it is not retried.
    pub max_backoff: Duration,
    /// The number of retries that every 100 attempts earn, for all callers together, from 0 to 100.
    ///
    /// Choose more than the percentage of attempts that fail on a good day. At 100, the budget
    /// never runs out. It starts with what 1,000 attempts earn and never holds more. While it is
    /// empty, one retry per second is still allowed.
    pub budget_percent: u32,
}

impl Default for Policy {
    /// Six retries, a backoff from 1 s up to 10 s, and a budget of 20 percent.
    fn default() -> Self {
        Self {
            max_retries: 6,
            initial_backoff: Duration::from_secs(1),
            max_backoff: Duration::from_secs(10),
            budget_percent: 20,
        }
    }
}

/// The caller's decision about the result of an attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Next {
    /// Return the result, because it is a success or a permanent error.
    Return,
    /// Retry after the backoff delay.
    Retry,
    /// Retry after this time plus the backoff delay.
    RetryAfter(Duration),
}

/// Runs operations and retries them according to a [`Policy`]. Clones share the retry budget.
#[derive(Clone, Debug)]
pub struct Retry {
    policy: Policy,
    budget: Arc<Mutex<Budget>>,
}

impl Retry {
    /// Creates a `Retry` with a full budget.
    ///
    /// Create one per service. Otherwise a service that is down spends the budget of the others.
    ///
    /// # Panics
    ///
    /// If `initial_backoff` is longer than `max_backoff`, or if `budget_percent` is above 100.
    #[track_caller]
    pub fn new(policy: Policy) -> Self {
        assert!(policy.budget_percent <= 100, "`budget_percent` must be at most 100");
        assert!(
            policy.initial_backoff <= policy.max_backoff,
            "`initial_backoff` must not be longer than `max_backoff`"
        );
        Self { policy, budget: Arc::new(Mutex::new(Budget::new(policy.budget_percent))) }
    }

    /// Runs `operation`, and repeats it while `classify` asks for that and the policy allows it.
    ///
    /// Returns the result of the last attempt.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future drops the current attempt and starts no other, so this method is as
    /// cancel safe as the operation.
    pub async fn run<F: Future>(
        &self,
        mut operation: impl FnMut() -> F,
        mut classify: impl FnMut(&F::Output) -> Next,
    ) -> F::Output {
        let mut call = self.start_call().await;
        loop {
            let result = operation().await;
            let Some(delay) = call.finish_attempt(classify(&result), None) else { return result };

            // The result may hold a connection, which other callers can use in the meantime.
            drop(result);
            sleep(delay).await;
        }
    }

    /// Like [`run`](Self::run), but with a timeout for all attempts together.
    ///
    /// Returns the result of the last attempt that finished, or `None` if the first one timed out.
    /// It returns early if the next delay would use up the remaining time. Each result is kept
    /// until the next attempt has finished, along with any connection that it holds.
    ///
    /// # Cancel safety
    ///
    /// This method is as cancel safe as the operation, which the timeout may also cancel.
    pub async fn run_within<F: Future>(
        &self,
        duration: Duration,
        mut operation: impl FnMut() -> F,
        mut classify: impl FnMut(&F::Output) -> Next,
    ) -> Option<F::Output> {
        let start = Instant::now();
        let mut last_result = None;

        let attempts = async {
            let mut call = self.start_call().await;
            loop {
                let result = operation().await;
                let next = classify(&result);
                last_result = Some(result);

                let time_left = duration.saturating_sub(start.elapsed());
                let Some(delay) = call.finish_attempt(next, Some(time_left)) else { return };
                sleep(delay).await;
            }
        };

        // Whether or not this times out, the last result is the one to return.
        let _ = timeout(duration, attempts).await;
        last_result
    }

    async fn start_call(&self) -> Call<'_> {
        // Lets other tasks run now and then, even if the operations never wait. (This is tokio's
        // scheduling budget, which has nothing to do with the retry budget.)
        consume_budget().await;

        Call {
            retry: self,
            retries_left: self.policy.max_retries,
            backoff: self.policy.initial_backoff,
        }
    }
}

impl Next {
    /// Interprets the HTTP header `Retry-After`, which holds either seconds or a date.
    ///
    /// Returns [`Next::Retry`] if the header is missing or invalid.
    pub fn from_header(retry_after: Option<impl AsRef<[u8]>>) -> Self {
        retry_after.and_then(parse_retry_after).map_or(Self::Retry, Self::RetryAfter)
    }
}

/// Returns the delay that the HTTP header `Retry-After` asks for, or `None` if it is invalid.
///
/// The server chooses the delay, so limit it before you pause a rate limiter for that long.
pub fn parse_retry_after(value: impl AsRef<[u8]>) -> Option<Duration> {
    let text = str::from_utf8(value.as_ref()).ok()?.trim();
    if let Ok(seconds) = text.parse() {
        return Some(Duration::from_secs(seconds));
    }

    let date = httpdate::parse_http_date(text).ok()?;
    Some(date.duration_since(SystemTime::now()).unwrap_or(Duration::ZERO))
}

/// The state of one call across its attempts.
struct Call<'a> {
    retry: &'a Retry,
    retries_left: u32,
    /// The upper bound of the next random delay.
    backoff: Duration,
}

impl Call<'_> {
    /// Counts a finished attempt, and returns the delay before the next one if there will be one.
    fn finish_attempt(&mut self, next: Next, time_left: Option<Duration>) -> Option<Duration> {
        self.retry.budget.lock().deposit();

        let max_backoff = self.retry.policy.max_backoff;
        let requested = match next {
            Next::Return => return None,
            Next::Retry => Duration::ZERO,
            Next::RetryAfter(requested) => requested,
        };
        if self.retries_left == 0 || requested > max_backoff {
            return None;
        }

        let jitter = self.backoff.mul_f64(fastrand::f64());
        let delay = requested.saturating_add(jitter);
        if time_left.is_some_and(|time_left| delay >= time_left) {
            return None;
        }

        // This check comes last, so that the budget is not spent on a retry that is ruled out.
        let is_allowed = self.retry.budget.lock().try_withdraw();
        if !is_allowed {
            return None;
        }

        self.retries_left -= 1;
        self.backoff = self.backoff.saturating_mul(2).min(max_backoff);
        Some(delay)
    }
}

#[derive(Debug)]
struct Budget {
    balance: u64,
    per_attempt: u64,
    next_free_retry: Instant,
}

impl Budget {
    fn new(percent: u32) -> Self {
        let per_attempt = u64::from(percent);
        Self {
            balance: per_attempt * BUDGET_ATTEMPTS,
            per_attempt,
            next_free_retry: Instant::now(),
        }
    }

    fn deposit(&mut self) {
        let capacity = self.per_attempt * BUDGET_ATTEMPTS;
        self.balance = u64::min(self.balance + self.per_attempt, capacity);
    }

    /// Pays for one retry. Returns whether that was possible.
    fn try_withdraw(&mut self) -> bool {
        if self.balance >= RETRY_COST {
            self.balance -= RETRY_COST;
            return true;
        }

        let now = Instant::now();
        if now < self.next_free_retry {
            return false;
        }
        self.next_free_retry = now + FREE_RETRY_INTERVAL;
        true
    }
}
