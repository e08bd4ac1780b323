//! Two versions of a worker share a queue while processes and servers crash.
//!
//! The test pushes numbered jobs, and the workers report every moment at which they work on one.
//! All processes share a clock, so the reports show whether a job was lost, or had two workers at
//! once.
//!
//! `CHAOS_SECONDS=1800` runs each test for half an hour.

use std::collections::{BTreeMap, BTreeSet};
use std::env;
use std::ops::Range;
use std::time::Duration;

use job_queue::database::Priority::Normal;
use job_queue::database::{JobQueue, Options, Policy, Stats};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use test_support::sql::Deployment;
use test_support::{
    Process, chaos_duration, open_with_retries, report, sleep, unix_time, wait_until,
};
use tokio::time::Instant;

use super::{POLICY, SECOND};

/// The version that each of the workers runs.
const VERSIONS: [&str; 4] = ["old", "old", "new", "new"];
/// The versions differ in the length of their leases. Neither ever gives up on a job.
const OLD: Policy = Policy { lease: Duration::from_secs(3), max_attempts: u32::MAX, ..POLICY };
const NEW: Policy = Policy { lease: Duration::from_secs(6), ..OLD };

#[tokio::test]
#[ignore = "run by .ci/nightly sql-chaos"]
async fn no_job_is_lost_under_chaos_on_sqlite() {
    run_chaos_test(Deployment::sqlite()).await;
}

#[tokio::test]
async fn no_job_is_lost_under_chaos_on_one_server() {
    let Some(deployment) = Deployment::single("no_job_is_lost_under_chaos").await else { return };
    run_chaos_test(deployment).await;
}

#[tokio::test]
#[ignore = "needs a standby and pgbouncer, so `.ci/nightly sql-chaos` runs it"]
async fn no_job_is_lost_under_chaos_with_failovers() {
    run_chaos_test(Deployment::replicated().await).await;
}

/// Pushes jobs and injects faults for a while, lets the workers drain the queue, and checks them.
async fn run_chaos_test(mut deployment: Deployment) {
    let url = deployment.url();
    let queue = JobQueue::<Value>::open(&url, "test", OLD).await.unwrap();
    let mut workers: Vec<_> = (0..VERSIONS.len()).map(|index| start_worker(&url, index)).collect();
    let mut jobs = Vec::new();
    let mut injector = FaultInjector::default();

    let end = Instant::now() + chaos_duration(5);
    while Instant::now() < end {
        let numbers = jobs.len()..jobs.len() + fastrand::usize(1..10);
        jobs.resize_with(numbers.end, Job::default);
        let ((), mut lines) =
            tokio::join!(push_jobs(&queue, numbers), injector.step(&mut deployment, &mut workers));

        sleep(Duration::from_millis(fastrand::u64(..1_500))).await;
        lines.extend(take_reports(&mut workers));
        record(&mut jobs, lines);
    }

    drain_queue(&queue, &mut workers, &mut jobs).await;
    assert_guarantees_held(&jobs);

    let faults = injector.faults;
    let retried = jobs.iter().filter(|job| job.times.len() > 1).count();
    let jobs = jobs.len();
    eprintln!("COUNT {jobs} jobs survived {faults} faults on {deployment}, {retried} were retried");
}

/// Pushes a job for each number. An idempotency key makes it safe to retry a push that has failed.
async fn push_jobs(queue: &JobQueue<Value>, numbers: Range<usize>) {
    for number in numbers {
        let options = Options {
            priority: Normal,
            delay: Duration::from_millis(fastrand::u64(..300)),
            idempotency_key: Some(number.to_string()),
        };
        let needs_new_version = number.is_multiple_of(4);
        let body = if needs_new_version { json!([number]) } else { json!(number) };
        let try_push = async || queue.push(options.clone(), body.clone()).await.is_ok();
        wait_until("it is pushed", try_push).await;
    }
}

/// Injects random faults, and counts only the steps that really disturb something.
#[derive(Debug, Default)]
struct FaultInjector {
    faults: usize,
    /// The indices of the workers that are paused. Pausing them again is not another fault.
    paused: BTreeSet<usize>,
}

impl FaultInjector {
    /// Disturbs the database, or restarts, pauses or resumes a random worker.
    ///
    /// Returns the unread reports of the worker if it was killed.
    async fn step(&mut self, deployment: &mut Deployment, workers: &mut [Process]) -> Vec<String> {
        let target = fastrand::usize(..workers.len());
        let is_sqlite = matches!(deployment, Deployment::Sqlite(_));

        match fastrand::u8(..20) {
            // SQLite has no server that could be disturbed.
            0 if is_sqlite => {}
            0 => {
                deployment.inject_fault().await;
                self.faults += 1;
            }
            1..6 => {
                let unread = workers[target].kill().await;
                workers[target] = start_worker(&deployment.url(), target);
                self.paused.remove(&target);
                self.faults += 1;
                return unread;
            }
            // On SQLite, a worker that is paused during a transaction would block all others.
            6..9 if !is_sqlite => {
                workers[target].pause();
                let was_running = self.paused.insert(target);
                if was_running {
                    self.faults += 1;
                }
            }
            // Resuming is not a fault: it either ends a pause or does nothing.
            _ => {
                workers[target].resume();
                self.paused.remove(&target);
            }
        }
        Vec::new()
    }
}

/// Lets the workers finish all jobs without further faults, and then stops them.
async fn drain_queue(queue: &JobQueue<Value>, workers: &mut [Process], jobs: &mut [Job]) {
    for worker in &*workers {
        worker.resume();
    }
    wait_until("the queue is empty", async || {
        // A worker blocks if its reports are not read.
        record(jobs, take_reports(workers));
        queue.stats().await.is_ok_and(|stats| stats == Stats::default())
    })
    .await;

    for worker in workers {
        record(jobs, worker.kill().await);
    }
}

fn start_worker(url: &str, index: usize) -> Process {
    Process::start("job_queue::chaos::worker", &[("URL", url), ("VERSION", VERSIONS[index])])
}

fn take_reports(workers: &mut [Process]) -> Vec<String> {
    let mut lines = Vec::new();
    for worker in workers {
        lines.extend(worker.take_lines());
    }
    lines
}

/// The main function of a worker process, and not a test of its own.
///
/// The old version only knows jobs that are numbers. The new one also knows `[number]`.
#[tokio::test]
#[ignore = "the tests above run this in separate processes"]
async fn worker() {
    if env::var("VERSION").unwrap() == "old" {
        work::<u32>(OLD).await;
    } else {
        work::<Value>(NEW).await;
    }
}

/// Runs two jobs at a time, and reports `working` or `done`, followed by `NUMBER ID ATTEMPT TIME`.
async fn work<T: Serialize + DeserializeOwned>(policy: Policy) {
    let queue = open_with_retries(async |url| JobQueue::<T>::open(url, "test", policy).await).await;

    let run_jobs = async || loop {
        let job = queue.next().await.inspect_err(|error| report(&error.to_string())).unwrap();
        let body = json!(*job).to_string();
        let number: u32 = body.trim_matches(['[', ']']).parse().unwrap();
        let name = format!("{number} {} {}", job.id(), job.attempt());

        // A few jobs take longer than the old version's lease.
        let steps = if number % 200 == 1 { 200 } else { 2 };
        let work = async {
            for _ in 0..steps {
                // The time is read first, so the lease was still held at the time that is reported.
                let now = unix_time().as_micros();
                job.run(async { report(&format!("working {name} {now}")) }).await?;
                sleep(SECOND / 50).await;
            }
            Some(())
        };
        let has_lost_the_lease = work.await.is_none();
        // One in twenty of the other attempts fails too.
        if has_lost_the_lease || fastrand::u8(..20) == 0 {
            job.fail("an injected failure");
            continue;
        }
        let result = job.done().await;
        if let Ok(true) = result {
            // Only the times of `working` reports are checked.
            report(&format!("done {name} 0"));
        }
    };
    tokio::join!(run_jobs(), run_jobs());
}

/// What the workers have reported about one job.
#[derive(Debug, Default)]
struct Job {
    /// The IDs that the queue has given it. There must be exactly one.
    ids: BTreeSet<u64>,
    /// The times at which it was being worked on, by attempt.
    times: BTreeMap<u64, Vec<u64>>,
    successful_attempt: Option<u64>,
}

/// Adds the workers' reports to `jobs`, which is indexed by the jobs' numbers.
fn record(jobs: &mut [Job], lines: Vec<String>) {
    for line in lines {
        let words: Vec<_> = line.split(' ').collect();
        let [event, number, id, attempt, time] = words[..] else {
            panic!("a worker has failed: {line}");
        };
        let number: usize = number.parse().unwrap();
        let attempt: u64 = attempt.parse().unwrap();
        let time: u64 = time.parse().unwrap();

        let job = &mut jobs[number];
        job.ids.insert(id.parse().unwrap());
        if event == "done" {
            assert_eq!(job.successful_attempt, None, "{number} was done twice");
            job.successful_attempt = Some(attempt);
        } else {
            job.times.entry(attempt).or_default().push(time);
        }
    }
}

/// Checks that every job ran, with one worker at a time.
fn assert_guarantees_held(jobs: &[Job]) {
    for (number, job) in jobs.iter().enumerate() {
        assert_eq!(job.ids.len(), 1, "job {number} was lost or duplicated: {job:?}");

        // The times are listed attempt by attempt, so they are sorted unless two attempts overlap.
        let times: Vec<_> = job.times.values().flatten().collect();
        assert!(times.is_sorted(), "two workers had job {number} at once: {job:?}");

        if let Some(attempt) = &job.successful_attempt {
            let last_attempt = job.times.keys().last();
            assert_eq!(last_attempt, Some(attempt), "job {number} ran after it was done");
        }
    }
}
