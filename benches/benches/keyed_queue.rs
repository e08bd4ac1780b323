//! Compares the keyed queue's variants with two simpler designs. Hashing keys onto workers has
//! head-of-line blocking. The map of mutexes does not keep the order and never removes a key.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use benches::{Contender, Scenario};
use criterion::Criterion;
use tokio::runtime::Runtime;
use tokio::sync::{Mutex, Semaphore, mpsc};
use tokio::task::JoinSet;

const WORKERS: usize = 8;
const CAPACITY: usize = 1024;

/// The jobs that one producer pushes. Job `n` has the key `n % keys`.
struct Workload {
    keys: usize,
    jobs: usize,
    /// Returns how long the jobs of a key wait.
    duration: fn(usize) -> Duration,
}

pub(crate) fn run(criterion: &mut Criterion) {
    empty_jobs(criterion);
    uneven(criterion);
}

/// `keyed-queue/empty-jobs` by keys: one task pushes jobs that do nothing to eight workers; the map
/// of mutexes does not keep their order.
fn empty_jobs(criterion: &mut Criterion) {
    let mut scenario = Scenario::new(criterion, "keyed-queue/empty-jobs");
    for keys in [1, 1000] {
        let workload = Workload { keys, jobs: 5000, duration: |_| Duration::ZERO };
        scenario.compare(keys, contenders(workload));
    }
}

/// `keyed-queue/uneven` by keys: eight workers run jobs that wait 1 ms, except for four slow keys
/// that wait 10 ms and hash to the same worker.
fn uneven(criterion: &mut Criterion) {
    // Every sixteenth key is slow, and `hashing` gives all of those to worker 0.
    let duration = |key| Duration::from_millis(if key % 16 == 0 { 10 } else { 1 });
    let keys = 64;
    let workload = Workload { keys, jobs: 128, duration };
    Scenario::new(criterion, "keyed-queue/uneven").compare(keys, contenders(workload));
}

/// Runs the workload on a variant. This is a macro because the variants share no trait.
macro_rules! keyed_queue {
    ($variant:ident) => {
        |workload: Arc<Workload>| async move {
            use keyed_queue::$variant::{KeyedQueue, Limits};

            let queue = KeyedQueue::new(Limits { total: CAPACITY, per_key: CAPACITY });
            let mut workers = JoinSet::new();
            for _ in 0..WORKERS {
                let queue = queue.clone();
                workers.spawn(async move {
                    let mut done = 0;
                    while let Some(job) = queue.next().await {
                        work(*job).await;
                        done += 1;
                    }
                    done
                });
            }
            for key in workload.job_keys() {
                let pushed = queue.push(key, (workload.duration)(key)).await;
                pushed.expect("the queue is open, and a key may fill it");
            }
            queue.close();
            workers.join_all().await.into_iter().sum()
        }
    };
}

fn contenders(workload: Workload) -> Vec<Contender<'static>> {
    let workload = Arc::new(workload);
    vec![
        contender("lock", &workload, keyed_queue!(lock)),
        contender("channel", &workload, keyed_queue!(channel)),
        contender("hashing", &workload, hashing),
        contender("mutex-map", &workload, mutex_map),
    ]
}

/// Times `run`, which executes the whole workload and returns the number of jobs that it ran.
fn contender<F: Future<Output = usize> + Send + 'static>(
    name: &'static str,
    workload: &Arc<Workload>,
    run: fn(Arc<Workload>) -> F,
) -> Contender<'static> {
    let workload = Arc::clone(workload);
    Contender::new(name, move |operations| {
        let runtime = Runtime::new().expect("a runtime");
        let rounds = operations.div_ceil(workload.jobs as u64);

        let start = Instant::now();
        for _ in 0..rounds {
            let producer = runtime.spawn(run(Arc::clone(&workload)));
            let done = runtime.block_on(producer).expect("no task panics");
            assert_eq!(done, workload.jobs);
        }
        start.elapsed().mul_f64(operations as f64 / (rounds * workload.jobs as u64) as f64)
    })
}

/// Gives each worker its own channel, and each key a fixed worker.
async fn hashing(workload: Arc<Workload>) -> usize {
    let mut senders = Vec::new();
    let mut workers = JoinSet::new();
    for _ in 0..WORKERS {
        let (sender, mut jobs) = mpsc::channel(CAPACITY / WORKERS);
        senders.push(sender);
        workers.spawn(async move {
            let mut done = 0;
            while let Some(duration) = jobs.recv().await {
                work(duration).await;
                done += 1;
            }
            done
        });
    }
    for key in workload.job_keys() {
        let sent = senders[key % WORKERS].send((workload.duration)(key)).await;
        sent.expect("the worker runs until its channel is closed");
    }
    drop(senders);
    workers.join_all().await.into_iter().sum()
}

/// Spawns a task per job, which takes its key's mutex and then one of the workers' permits.
async fn mutex_map(workload: Arc<Workload>) -> usize {
    let mut mutexes: HashMap<usize, Arc<Mutex<()>>> = HashMap::new();
    let slots = Arc::new(Semaphore::new(CAPACITY));
    let workers = Arc::new(Semaphore::new(WORKERS));
    let mut tasks = JoinSet::new();
    for key in workload.job_keys() {
        let slot = Arc::clone(&slots).acquire_owned().await;
        let mutex = Arc::clone(mutexes.entry(key).or_default());
        let workers = Arc::clone(&workers);
        let duration = (workload.duration)(key);
        tasks.spawn(async move {
            let _key = mutex.lock().await;
            let _worker = workers.acquire().await;
            work(duration).await;
            drop(slot);
        });
    }
    tasks.join_all().await.len()
}

async fn work(duration: Duration) {
    if !duration.is_zero() {
        #[expect(clippy::disallowed_methods, reason = "simulates a request")]
        tokio::time::sleep(duration).await;
    }
}

impl Workload {
    /// Returns each job's key.
    fn job_keys(&self) -> impl Iterator<Item = usize> + use<> {
        (0..self.keys).cycle().take(self.jobs)
    }
}
