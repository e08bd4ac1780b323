//! A scheduler with one timer task and a queue of jobs behind a mutex.
//!
//! The queue is ordered by the time at which each job is due. The timer task sleeps until the
//! first one is, takes it out and spawns a task to run it. That task puts the job back when it is
//! done, so the next run cannot start before this one has ended.

use std::collections::BTreeMap;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Duration;
use std::{fmt, mem};

use chrono::{DateTime, TimeZone};
use croner::errors::CronError;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::task::coop::consume_budget;
use tokio::task::{JoinSet, yield_now};
use tokio::time::{Instant, timeout};

use super::trigger::{CronTrigger, IntervalTrigger, Next, Trigger};

/// A job that has longer to wait is checked again after this long, so that no `Instant` overflows.
const LONGEST_WAIT: Duration = Duration::from_hours(24);

/// Runs jobs at intervals or on a cron schedule.
///
/// Dropping the scheduler aborts its jobs. To let their runs finish, call [`stop`](Self::stop).
#[derive(Debug, Default)]
pub struct Scheduler {
    queue: Arc<Queue>,
    /// Holds the timer task once there is a job. A `JoinSet` aborts its tasks when dropped.
    timer: JoinSet<()>,
}

impl Scheduler {
    /// Creates a scheduler that has no jobs.
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds a job that runs `work` at once, and then every `interval`.
    ///
    /// # Panics
    ///
    /// If `interval` is zero, or if called outside a tokio runtime.
    pub fn every<Run>(&mut self, interval: Duration, work: impl FnMut() -> Run + Send + 'static)
    where
        Run: Future<Output = ()> + Send + 'static,
    {
        self.add(IntervalTrigger::new(interval), work);
    }

    /// Adds a job that runs `work` at the times that match a cron expression.
    ///
    /// For example, `"30 2 * * *"` is every night at 2:30. `clock` returns the current time in the
    /// job's time zone, as `chrono::Local::now` does. If `clock` panics, the job ends.
    ///
    /// # Errors
    ///
    /// If the expression is invalid, or if no future time matches it.
    ///
    /// # Panics
    ///
    /// If called outside a tokio runtime.
    pub fn cron<Zone, Run>(
        &mut self,
        expression: &str,
        clock: impl Fn() -> DateTime<Zone> + Send + 'static,
        work: impl FnMut() -> Run + Send + 'static,
    ) -> Result<(), CronError>
    where
        Zone: TimeZone<Offset: Send> + 'static,
        Run: Future<Output = ()> + Send + 'static,
    {
        self.add(CronTrigger::new(expression, clock)?, work);
        Ok(())
    }

    /// Starts no more runs, and waits for the runs in progress to finish.
    ///
    /// # Cancel safety
    ///
    /// Cancelling this method drops the scheduler, which aborts the runs in progress. So
    /// `timeout(grace_period, scheduler.stop())` limits how long they may take.
    pub async fn stop(mut self) {
        self.queue.close();
        self.timer.join_next().await;
    }

    fn add<Run>(&mut self, trigger: impl Trigger, mut work: impl FnMut() -> Run + Send + 'static)
    where
        Run: Future<Output = ()> + Send + 'static,
    {
        let job = Job { trigger: Box::new(trigger), work: Box::new(move || work().boxed()) };
        self.queue.push(job, Duration::ZERO);

        if self.timer.is_empty() {
            self.timer.spawn(run_timer(Arc::clone(&self.queue)));
        }
    }
}

/// Starts the jobs that are due until the queue is closed, and then waits for their runs.
async fn run_timer(queue: Arc<Queue>) {
    let mut runs = JoinSet::new();
    while !queue.is_closed() {
        for job in queue.take_due() {
            runs.spawn(run_job(job, Arc::clone(&queue)));
        }
        // Finished tasks stay in a `JoinSet` until they are joined.
        while let Some(_ended) = runs.try_join_next() {}

        // `notify_one` is remembered if it comes before this wait, so no change is missed.
        let _ = timeout(queue.time_until_due(), queue.changed.notified()).await;

        // Yield now and then, in case the wait above keeps ending at once.
        consume_budget().await;
    }
    while let Some(_ended) = runs.join_next().await {}
}

/// Runs a job for as long as it is due, and then puts it back into the queue.
async fn run_job(mut job: Job, queue: Arc<Queue>) {
    while !queue.is_closed() {
        match job.trigger.check() {
            Next::Wait(duration) => {
                queue.push(job, duration);
                return;
            }
            Next::Run => {
                // A panic ends only this run. The panic hook has already reported it.
                let run = AssertUnwindSafe(async { (job.work)().await });
                let _ = run.catch_unwind().await;

                // Without this, a job that is always due would starve other tasks.
                yield_now().await;
            }
        }
    }
}

struct Job {
    trigger: Box<dyn Trigger>,
    work: Box<dyn FnMut() -> BoxFuture<'static, ()> + Send>,
}

impl fmt::Debug for Job {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Job").finish_non_exhaustive()
    }
}

#[derive(Debug, Default)]
struct Queue {
    state: Mutex<State>,
    /// Wakes the timer task when the queue is closed or has a new first job.
    changed: Notify,
}

#[derive(Debug, Default)]
struct State {
    /// The jobs that are not running, by the time at which they are due.
    waiting: BTreeMap<Instant, Vec<Job>>,
    is_closed: bool,
}

impl Queue {
    /// Queues a job that is due after `wait`, or drops it if the queue is closed.
    fn push(&self, job: Job, wait: Duration) {
        let due = Instant::now() + wait.min(LONGEST_WAIT);

        let mut state = self.state.lock();
        if state.is_closed {
            // The job is dropped after the lock is released, because parameters are dropped last.
            return;
        }
        let is_first = state.waiting.keys().next().is_none_or(|&first| due < first);
        state.waiting.entry(due).or_default().push(job);
        drop(state);

        if is_first {
            self.changed.notify_one();
        }
    }

    fn take_due(&self) -> Vec<Job> {
        let now = Instant::now();
        let mut state = self.state.lock();
        state.waiting.extract_if(..=now, |_, _| true).flat_map(|(_, jobs)| jobs).collect()
    }

    fn time_until_due(&self) -> Duration {
        match self.state.lock().waiting.keys().next() {
            Some(first) => first.saturating_duration_since(Instant::now()),
            None => Duration::MAX,
        }
    }

    fn is_closed(&self) -> bool {
        self.state.lock().is_closed
    }

    fn close(&self) {
        let mut state = self.state.lock();
        state.is_closed = true;
        let waiting = mem::take(&mut state.waiting);
        drop(state);

        self.changed.notify_one();
        // Dropping a job runs the user's code, which must not happen under the lock.
        drop(waiting);
    }
}
