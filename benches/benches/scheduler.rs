//! Compares the scheduler with tokio's `interval` and with tokio-cron-scheduler: what a
//! run costs, and how late it starts.

use std::future::{Ready, ready};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};

use benches::{Contender, Scenario, record_path};
use chrono::Utc;
use criterion::Criterion;
use scheduler::Scheduler;
use tokio::runtime::{Builder, Runtime};
use tokio::sync::{Notify, mpsc};

const MILLISECOND: Duration = Duration::from_millis(1);
const JOBS: usize = 10_000;
const EVERY_SECOND: &str = "* * * * * *";

pub(crate) fn run(criterion: &mut Criterion) {
    runs(criterion);
    // Lateness is not a cost per operation, so it has no place in the chapter "Channel or lock?".
    if record_path().is_none() {
        late(criterion);
    }
}

/// `scheduler/runs` by jobs: the time per run when more jobs are due than one thread can run.
fn runs(criterion: &mut Criterion) {
    let contenders = vec![
        time_per_run("scheduler", |counter| {
            let mut jobs = Scheduler::new();
            for _ in 0..JOBS {
                let counter = Arc::clone(counter);
                jobs.every(MILLISECOND, move || counter.count_run());
            }
            jobs
        }),
        #[cfg(feature = "competitors")]
        time_per_run("tokio interval", competitors::start_intervals),
    ];
    Scenario::new(criterion, "scheduler/runs").compare(JOBS, contenders);
}

/// Counts the runs of all jobs, and wakes the benchmark once there have been enough.
#[derive(Default)]
struct Counter {
    runs_left: AtomicU64,
    done: Notify,
}

impl Counter {
    fn count_run(&self) -> Ready<()> {
        let runs_left = self.runs_left.fetch_sub(1, Relaxed);
        if runs_left == 1 {
            self.done.notify_one();
        }
        ready(())
    }

    async fn wait_for(&self, runs: u64) {
        self.runs_left.store(runs, Relaxed);
        self.done.notified().await;
    }
}

/// Times the runs of the jobs that `start_jobs` starts. Its result keeps them alive.
fn time_per_run<'a, Jobs>(
    name: &'static str,
    start_jobs: impl Fn(&Arc<Counter>) -> Jobs + 'a,
) -> Contender<'a> {
    Contender::new(name, move |operations| {
        // A shorter sample could fall into a moment in which all the jobs are asleep.
        let runs = operations.max(10 * JOBS as u64);
        let runtime = Builder::new_current_thread().enable_time().build();
        runtime.expect("failed to build a runtime").block_on(async {
            let counter = Arc::default();
            let _jobs = start_jobs(&counter);
            let warm_up = 2 * JOBS as u64;
            counter.wait_for(warm_up).await;

            let start = Instant::now();
            counter.wait_for(runs).await;
            start.elapsed().mul_f64(operations as f64 / runs as f64)
        })
    })
}

/// `scheduler/late` by jobs: how late a job starts that is due every second.
fn late(criterion: &mut Criterion) {
    let mut contenders = vec![
        lateness("scheduler", async |sender| {
            let mut jobs = Scheduler::new();
            let work = move || send_lateness(sender.clone());
            jobs.cron(EVERY_SECOND, Utc::now, work).expect("the expression is valid");
            jobs
        }),
        #[cfg(feature = "competitors")]
        lateness("tokio-cron-scheduler", competitors::start_cron_job),
    ];
    Scenario::new(criterion, "scheduler/late").measure(1, &mut contenders);
}

/// Sends the time since the current second began.
async fn send_lateness(sender: mpsc::Sender<Duration>) {
    let lateness = Duration::from_nanos(Utc::now().timestamp_subsec_nanos().into());
    let _ = sender.send(lateness).await;
}

/// Reports the lateness that a job sends as if it were the time of an operation.
fn lateness<'a, Jobs>(
    name: &'static str,
    start_job: impl AsyncFn(mpsc::Sender<Duration>) -> Jobs + 'a,
) -> Contender<'a> {
    Contender::new(name, move |operations| {
        Runtime::new().expect("failed to build a runtime").block_on(async {
            let (sender, mut receiver) = mpsc::channel(1);
            let _jobs = start_job(sender).await;

            let mut total = Duration::ZERO;
            for _ in 0..operations {
                total += receiver.recv().await.expect("the job keeps running");
            }
            total
        })
    })
}

#[cfg(feature = "competitors")]
mod competitors {
    use std::sync::Arc;
    use std::time::Duration;

    use tokio::sync::mpsc;
    use tokio::task::JoinSet;
    use tokio::time::{MissedTickBehavior, interval};
    use tokio_cron_scheduler::{Job, JobScheduler};

    use super::{Counter, EVERY_SECOND, JOBS, MILLISECOND, send_lateness};

    pub(super) fn start_intervals(counter: &Arc<Counter>) -> JoinSet<()> {
        let mut jobs = JoinSet::new();
        for _ in 0..JOBS {
            let counter = Arc::clone(counter);
            jobs.spawn(async move {
                let mut ticks = interval(MILLISECOND);
                ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
                loop {
                    ticks.tick().await;
                    counter.count_run().await;
                }
            });
        }
        jobs
    }

    pub(super) async fn start_cron_job(sender: mpsc::Sender<Duration>) -> JobScheduler {
        let jobs = JobScheduler::new().await.expect("failed to create the scheduler");
        let job = Job::new_async(EVERY_SECOND, move |_, _| Box::pin(send_lateness(sender.clone())));
        jobs.add(job.expect("the expression is valid")).await.expect("failed to add the job");
        jobs.start().await.expect("failed to start the scheduler");
        jobs
    }
}
