//! A supervisor that restarts tasks with exponential backoff.
//!
//! A supervised task is a loop: it runs the work, reports how it ended, waits, and runs it again.
//! The loop remembers only its recent failures, which determine how long it waits and when it gives
//! up. Tasks share no mutable state, so there is nothing for a channel or a lock to protect.

use std::any::Any;
use std::fmt::{self, Debug, Display, Formatter};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt;
use tokio::time::{Instant, sleep};

use crate::shutdown::Shutdown;

/// Restarts tasks that end, until the program shuts down.
#[derive(Clone)]
pub struct Supervisor {
    shutdown: Shutdown,
    on_failure: Arc<dyn Fn(Failure) + Send + Sync>,
}

/// Says how soon a task is restarted, and how often it may fail.
#[derive(Clone, Copy, Debug)]
pub struct Policy {
    /// The delay before the first restart. Every delay is shortened at random by up to half.
    ///
    /// The delay doubles with every further failure within `window`, and is at most `window`.
    pub backoff: Duration,
    /// The number of restarts allowed within `window`. Use `usize::MAX` to never give up.
    pub max_restarts: usize,
    /// How far back failures are counted.
    ///
    /// Only the time spent running counts. Otherwise long delays would spread the failures out, and
    /// a task that always fails would never reach the limit.
    pub window: Duration,
}

impl Default for Policy {
    /// A backoff of 100 ms, and at most ten restarts within a minute.
    fn default() -> Self {
        Self {
            backoff: Duration::from_millis(100),
            max_restarts: 10,
            window: Duration::from_mins(1),
        }
    }
}

/// A report that a supervised task has panicked, or has returned before the shutdown.
#[derive(Clone, Debug)]
pub struct Failure {
    /// The name of the task.
    pub name: String,
    /// What the task returned, or its panic message.
    pub reason: String,
    /// The delay before the restart, or `None` if the task will not be restarted.
    pub restart_in: Option<Duration>,
}

impl Supervisor {
    /// Creates a supervisor that calls `on_failure` for every failure, for example to log it.
    pub fn new(shutdown: &Shutdown, on_failure: impl Fn(Failure) + Send + Sync + 'static) -> Self {
        Self { shutdown: shutdown.clone(), on_failure: Arc::new(on_failure) }
    }

    /// Spawns a task that runs `work`, and runs it again whenever it returns or panics.
    ///
    /// If the work fails more often than `policy` allows, the supervisor calls [`Shutdown::stop`].
    /// The work is never aborted, so it should watch the [`Shutdown`] that it is given.
    ///
    /// # Panics
    ///
    /// If `policy.backoff` is zero or longer than `policy.window`, or if called outside a tokio
    /// runtime.
    #[track_caller]
    pub fn spawn<Run>(
        &self,
        name: impl Into<String>,
        policy: Policy,
        work: impl FnMut(Shutdown) -> Run + Send + 'static,
    ) where
        Run: Future<Output: Debug> + Send + 'static,
    {
        assert!(!policy.backoff.is_zero(), "`backoff` must be greater than zero");
        assert!(policy.backoff <= policy.window, "`window` must be at least as long as `backoff`");

        let name = name.into();
        self.shutdown.spawn(name.clone(), self.clone().supervise(name, policy, work));
    }

    async fn supervise<Run: Future<Output: Debug>>(
        self,
        name: String,
        policy: Policy,
        mut work: impl FnMut(Shutdown) -> Run,
    ) {
        let mut history = History::default();
        while !self.shutdown.is_stopping() {
            let start = Instant::now();
            let run = async {
                let output = work(self.shutdown.clone()).await;
                format!("returned {output:?}")
            };
            let result = AssertUnwindSafe(run).catch_unwind().await;

            let is_stopping = self.shutdown.is_stopping();
            let reason = match result {
                Ok(_) if is_stopping => return,
                Ok(returned) => returned,
                Err(payload) => format!("panicked: {}", panic_message(&*payload)),
            };
            let restart_in =
                if is_stopping { None } else { history.record_failure(start.elapsed(), policy) };
            self.report(Failure { name: name.clone(), reason, restart_in });

            let Some(delay) = restart_in else {
                self.shutdown.stop();
                return;
            };
            self.shutdown.run(sleep(delay)).await;
        }
    }

    fn report(&self, failure: Failure) {
        // A panic in the callback must not end the supervision.
        let _ = catch_unwind(AssertUnwindSafe(|| (self.on_failure)(failure)));
    }
}

impl Debug for Supervisor {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.debug_struct("Supervisor").finish_non_exhaustive()
    }
}

impl Display for Failure {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}; ", self.name, self.reason)?;
        match self.restart_in {
            Some(delay) => write!(f, "restarting in {delay:.1?}"),
            None => f.write_str("not restarting"),
        }
    }
}

/// The recent failures of one task.
#[derive(Default)]
struct History {
    /// The total time that the task has spent running.
    uptime: Duration,
    /// The uptime at each failure within the window.
    failures: Vec<Duration>,
}

impl History {
    /// Returns the delay before the restart, or `None` if the task has failed too often.
    fn record_failure(&mut self, run_time: Duration, policy: Policy) -> Option<Duration> {
        self.uptime += run_time;
        self.failures.retain(|failure| failure.saturating_add(policy.window) > self.uptime);
        self.failures.push(self.uptime);
        if self.failures.len() > policy.max_restarts {
            return None;
        }

        let mut backoff = policy.backoff;
        for _ in 1..self.failures.len() {
            backoff = backoff.saturating_mul(2).min(policy.window);
        }
        // Without jitter, all the clients that lost the same server would reconnect together.
        let jitter = 0.5 + fastrand::f64() / 2.0;
        Some(backoff.mul_f64(jitter))
    }
}

fn panic_message(payload: &dyn Any) -> &str {
    if let Some(message) = payload.downcast_ref::<&str>() {
        message
    } else if let Some(message) = payload.downcast_ref::<String>() {
        message
    } else {
        "(no message)"
    }
}
