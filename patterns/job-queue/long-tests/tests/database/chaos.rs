//! Two versions of a worker share a queue while processes and servers crash.
//!
//! `CHAOS_SECONDS=1800` runs each test for half an hour.

use std::collections::{BTreeMap, BTreeSet};
use std::env;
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

const OLD: Policy = Policy { lease: Duration::from_secs(3), max_attempts: u32::MAX, ..POLICY };
const NEW: Policy = Policy { lease: Duration::from_secs(6), ..OLD };

/// The old version only knows jobs that are numbers. The new one also knows `[number]`.
#[tokio::test]
#[ignore = "the tests below run this in separate processes"]
async fn worker() {
    if env::var("VERSION").unwrap() == "old" {
        work::<u32>(OLD).await;
    } else {
        work::<Value>(NEW).await;
    }
}

async fn work<T: Serialize + DeserializeOwned>(policy: Policy) {
    let queue = open_with_retries(async |url| JobQueue::<T>::open(url, "test", policy).await).await;

    let run_jobs = async || loop {
        let job = queue.next().await.inspect_err(|error| report(&error.to_string())).unwrap();
        let number: u32 = json!(*job).to_string().trim_matches(['[', ']']).parse().unwrap();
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
        if has_lost_the_lease || fastrand::u8(..20) == 0 {
            job.fail("an injected failure");
            continue;
        }
        let result = job.done().await;
        if let Ok(true) = result {
            report(&format!("done {name} 0"));
        }
    };
    tokio::join!(run_jobs(), run_jobs());
}

/// What the workers have reported about one job.
#[derive(Debug, Default)]
struct Job {
    ids: BTreeSet<u64>,
    /// The times at which it was being worked on, by attempt.
    times: BTreeMap<u64, Vec<u64>>,
    successful_attempt: Option<u64>,
}

fn record(jobs: &mut [Job], lines: Vec<String>) {
    for line in lines {
        let [event, number, id, attempt, time] = line.split(' ').collect::<Vec<_>>()[..] else {
            panic!("a worker has failed: {line}");
        };
        let [number, id, attempt, time] =
            [number, id, attempt, time].map(|word| word.parse().unwrap());
        let job = &mut jobs[number as usize];
        job.ids.insert(id);

        if event == "done" {
            assert_eq!(job.successful_attempt, None, "{number} was done twice");
            job.successful_attempt = Some(attempt);
        } else {
            job.times.entry(attempt).or_default().push(time);
        }
    }
}

fn ordering_key(number: usize) -> Option<String> {
    number.is_multiple_of(3).then(|| (number % 7).to_string())
}

fn check(jobs: &[Job]) {
    let mut finished_at = BTreeMap::new();
    for (number, job) in jobs.iter().enumerate() {
        assert_eq!(job.ids.len(), 1, "job {number} was lost or duplicated: {job:?}");
        let times: Vec<_> = job.times.values().flatten().collect();
        assert!(times.is_sorted(), "two workers had job {number} at once: {job:?}");

        if let Some(attempt) = &job.successful_attempt {
            assert_eq!(
                job.times.keys().last(),
                Some(attempt),
                "job {number} ran after it was done"
            );
        }
        if let Some(key) = ordering_key(number) {
            let previous = finished_at.insert(key, times[times.len() - 1]);
            assert!(previous < Some(times[0]), "job {number} ran out of order");
        }
    }
}

async fn run(mut deployment: Deployment) {
    let url = deployment.url();
    let queue = JobQueue::<Value>::open(&url, "test", OLD).await.unwrap();
    let start_worker = |index: usize| {
        let version = if index < 2 { "old" } else { "new" };
        Process::start("chaos::worker", &[("URL", &url), ("VERSION", version)])
    };
    let mut workers = [0, 1, 2, 3].map(start_worker);
    let mut jobs = Vec::new();
    let mut faults = 0;

    let end = Instant::now() + chaos_duration(5);
    while Instant::now() < end {
        let numbers = jobs.len()..jobs.len() + fastrand::usize(1..10);
        jobs.resize_with(numbers.end, Job::default);
        let push = async {
            for number in numbers {
                let options = Options {
                    priority: Normal,
                    delay: Duration::from_millis(fastrand::u64(..300)),
                    idempotency_key: Some(number.to_string()),
                    ordering_key: ordering_key(number),
                };
                let body = if number % 4 == 0 { json!([number]) } else { json!(number) };
                wait_until("it is pushed", async || {
                    queue.push(options.clone(), body.clone()).await.is_ok()
                })
                .await;
            }
        };

        // On SQLite, a worker that is paused during a transaction would block all others.
        let can_pause = !matches!(deployment, Deployment::Sqlite(_));
        let index = fastrand::usize(..workers.len());
        let mut lines = Vec::new();
        let inject_fault = async {
            match fastrand::u8(..20) {
                0 => deployment.inject_fault().await,
                1..6 => {
                    lines = workers[index].kill().await;
                    workers[index] = start_worker(index);
                }
                6..9 if can_pause => workers[index].pause(),
                _ => workers[index].resume(),
            }
        };
        tokio::join!(push, inject_fault);
        faults += 1;

        sleep(Duration::from_millis(fastrand::u64(..1_500))).await;
        lines.extend(workers.iter_mut().flat_map(Process::take_lines));
        record(&mut jobs, lines);
    }

    workers.iter().for_each(Process::resume);
    wait_until("the queue is empty", async || {
        record(&mut jobs, workers.iter_mut().flat_map(Process::take_lines).collect());
        queue.stats().await.is_ok_and(|stats| stats == Stats::default())
    })
    .await;
    for worker in &mut workers {
        record(&mut jobs, worker.kill().await);
    }

    check(&jobs);
    let retried = jobs.iter().filter(|job| job.times.len() > 1).count();
    let jobs = jobs.len();
    eprintln!("COUNT {jobs} jobs survived {faults} faults on {deployment}, {retried} were retried");
}

#[tokio::test]
#[ignore = "run by .ci/nightly sql-chaos"]
async fn no_job_is_lost_under_chaos_on_sqlite() {
    run(Deployment::sqlite()).await;
}

#[tokio::test]
async fn no_job_is_lost_under_chaos_on_one_server() {
    let Some(deployment) = Deployment::single("no_job_is_lost_under_chaos").await else { return };
    run(deployment).await;
}

#[tokio::test]
#[ignore = "needs a standby and pgbouncer, so `.ci/nightly sql-chaos` runs it"]
async fn no_job_is_lost_under_chaos_with_failovers() {
    run(Deployment::replicated().await).await;
}
