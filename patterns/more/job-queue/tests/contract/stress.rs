//! A stress test of the in-memory job queue, on real threads.
//!
//! Producers and workers push, cancel, finish, fail and panic at random. The workers report every
//! attempt, and each job must end exactly once: either done or as a dead letter.
//! `STRESS_SECONDS=180` makes the run longer.

use std::ops::Range;
use std::time::{Duration, Instant};
use std::{env, panic};

use job_queue::{JobQueue, Policy, Priority};
use tokio::sync::mpsc;
use tokio::task::{JoinSet, yield_now};
use tokio::time::timeout;
use tokio_test::task::spawn;

const CAPACITY: usize = 3;
const JOBS: usize = 60;
const MAX_ATTEMPTS: u32 = 3;
const PRIORITIES: [Priority; 3] = [Priority::High, Priority::Normal, Priority::Low];

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn random_operations_end_every_job_exactly_once() {
    let seconds = env::var("STRESS_SECONDS").map_or(0.1, |text| text.parse().unwrap());
    let end = Instant::now() + Duration::from_secs_f64(seconds);

    // Short rounds, because a lost wakeup only shows once the other tasks have stopped.
    while Instant::now() < end {
        timeout(Duration::from_mins(1), run_round()).await.expect("a job or a wakeup was lost");
    }
}

struct Attempt {
    job: usize,
    succeeded: bool,
}

async fn run_round() {
    let retry_delay = Duration::from_micros(if fastrand::bool() { 100 } else { 0 });
    let policy = Policy { capacity: CAPACITY, max_attempts: MAX_ATTEMPTS, retry_delay };
    let queue = JobQueue::new(policy);
    let (report, mut attempts) = mpsc::channel(JOBS);

    let mut tasks = JoinSet::new();
    tasks.spawn(produce(queue.clone(), 0..JOBS / 2));
    tasks.spawn(produce(queue.clone(), JOBS / 2..JOBS));
    for _ in 0..fastrand::u8(1..=3) {
        tasks.spawn(work(queue.clone(), report.clone()));
    }

    let failures = count_failures(&mut attempts).await;
    tasks.shutdown().await;

    // Every slot becomes free again, and there are no more slots than before.
    for priority in PRIORITIES {
        for _ in 0..CAPACITY {
            queue.push(priority, JOBS).await;
        }
        assert!(queue.try_push(priority, JOBS).is_err());
    }

    let mut dead_letters = queue.take_dead_letters();
    dead_letters.sort_unstable();
    let expected: Vec<_> = (0..JOBS).filter(|job| failures[*job] == MAX_ATTEMPTS).collect();
    assert_eq!(dead_letters, expected);
}

/// Reads the workers' reports until every job has ended, and returns how often each one failed.
async fn count_failures(attempts: &mut mpsc::Receiver<Attempt>) -> [u32; JOBS] {
    let mut failures = [0; JOBS];
    let mut has_ended = [false; JOBS];
    while has_ended.contains(&false) {
        let Attempt { job, succeeded } = attempts.recv().await.unwrap();
        assert!(!has_ended[job], "job {job} ran again after it had ended");
        if !succeeded {
            failures[job] += 1;
        }
        has_ended[job] = succeeded || failures[job] == MAX_ATTEMPTS;
    }
    failures
}

/// Adds each job exactly once. It first tries a `try_push` or a `push` that is cancelled.
async fn produce(queue: JobQueue<usize>, jobs: Range<usize>) {
    for job in jobs {
        let priority = fastrand::choice(PRIORITIES).unwrap();
        let was_added = if fastrand::bool() {
            queue.try_push(priority, job).is_ok()
        } else {
            // This push is polled once, and dropped after other tasks have had a chance to run.
            let mut cancelled = spawn(queue.push(priority, job));
            let poll = cancelled.poll();
            yield_now().await;
            poll.is_ready()
        };

        if !was_added {
            queue.push(priority, job).await;
        }
    }
}

/// Takes jobs and fails half of the attempts. Some calls to `next` are cancelled on the way.
async fn work(queue: JobQueue<usize>, report: mpsc::Sender<Attempt>) {
    loop {
        let job = tokio::select! {
            job = queue.next() => job,
            () = yield_now(), if fastrand::bool() => continue,
        };

        // Reported while the job is still leased, so that its attempts arrive in order.
        let succeeded = fastrand::bool();
        report.send(Attempt { job: *job, succeeded }).await.unwrap();

        if succeeded {
            job.done();
        } else if fastrand::bool() {
            // This drops the lease during a panic, without printing a message.
            tokio::spawn(async move {
                let _job = job;
                panic::resume_unwind(Box::new(()));
            });
        }
    }
}
