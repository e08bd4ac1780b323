//! A stress test of the keyed queue, on real threads.
//!
//! Producers push numbered jobs with random keys, and workers log when they start and finish each
//! one. For every key, the log must show exactly the accepted jobs, in order and without overlap.
//! `STRESS_SECONDS=180` makes the run longer.

use std::env;
use std::sync::Arc;
use std::time::{Duration, Instant};

use keyed_queue::{KeyedQueue, Limits};
use parking_lot::Mutex;
use tokio::task::{JoinSet, yield_now};
use tokio::time::timeout;

/// Each producer has its own keys, so it knows the order in which their jobs must run.
const KEYS: [[char; 2]; 2] = [['a', 'b'], ['c', 'd']];

#[derive(Clone, Debug, PartialEq)]
struct Event {
    key: char,
    job: u32,
    step: Step,
}

#[derive(Clone, Debug, PartialEq)]
enum Step {
    Started,
    Finished,
}

type Log = Arc<Mutex<Vec<Event>>>;

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn random_operations_run_each_accepted_job_once_and_in_order() {
    let seconds = env::var("STRESS_SECONDS").map_or(0.1, |text| text.parse().unwrap());
    let end = Instant::now() + Duration::from_secs_f64(seconds);

    // Short rounds, because a lost wakeup only shows once the other tasks have stopped.
    while Instant::now() < end {
        timeout(Duration::from_mins(1), run_round()).await.expect("a task hangs");
    }
}

async fn run_round() {
    let total = fastrand::usize(1..6);
    let queue = KeyedQueue::new(Limits { total, per_key: fastrand::usize(1..=total) });
    let log = Log::default();

    let mut workers = JoinSet::new();
    for _ in 0..3 {
        workers.spawn(work(queue.clone(), Arc::clone(&log)));
    }
    let mut producers = JoinSet::new();
    for keys in KEYS {
        producers.spawn(produce(queue.clone(), keys));
    }

    let expected = producers.join_all().await.concat();
    workers.join_all().await;

    let log = log.lock();
    for key in KEYS.concat() {
        let actual: Vec<_> = log.iter().filter(|event| event.key == key).collect();
        let expected: Vec<_> = expected.iter().filter(|event| event.key == key).collect();
        assert_eq!(actual, expected);
    }
}

/// Returns the events that the accepted jobs must cause. The first producer to end closes the queue.
async fn produce(queue: KeyedQueue<char, u32>, keys: [char; 2]) -> Vec<Event> {
    let mut expected = Vec::new();
    for number in 0..50 {
        let key = keys[fastrand::usize(..keys.len())];
        let result = queue.push(key, number).await;
        if result.is_ok() {
            expected.push(Event { key, job: number, step: Step::Started });
            expected.push(Event { key, job: number, step: Step::Finished });
        }
        if fastrand::bool() {
            yield_now().await;
        }
    }
    queue.close();
    expected
}

/// Runs and logs jobs until the queue is drained. Some calls to `next` are cancelled on the way.
async fn work(queue: KeyedQueue<char, u32>, log: Log) {
    loop {
        let next = tokio::select! {
            next = queue.next() => next,
            () = yield_now(), if fastrand::bool() => continue,
        };
        let Some(job) = next else { return };

        log.lock().push(Event { key: *job.key(), job: *job, step: Step::Started });
        if fastrand::bool() {
            yield_now().await;
        }
        log.lock().push(Event { key: *job.key(), job: *job, step: Step::Finished });
    }
}
