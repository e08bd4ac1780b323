//! Compares the worker pool's variants with bare workers on a crossbeam channel and with rayon.

use std::hint::black_box;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::thread;
use std::time::Instant;

use benches::{Contender, Suite};
use worker_pool::{channel, lock};

/// The capacity of the bounded queues, and the number of results that are requested at once.
const CAPACITY: usize = 1_000;

/// To see this, compare a run under `taskset -c 0` with an ordinary one.
const NOTE: &str =
    "empty jobs are far cheaper while the OS keeps the threads on one core, so runs differ.";

pub(crate) fn run(suite: &mut Suite) {
    jobs(suite);
    results(suite);
}

/// Instantiates a generic benchmark function for every pool.
macro_rules! contenders {
    ($benchmark:ident, $workers:expr) => {
        vec![
            $benchmark::<channel::Pool>("channel", $workers),
            $benchmark::<lock::Pool>("lock", $workers),
            #[cfg(feature = "competitors")]
            $benchmark::<competitors::BareWorkers>("crossbeam", $workers),
            #[cfg(feature = "competitors")]
            $benchmark::<rayon::ThreadPool>("rayon", $workers),
        ]
    };
}

fn jobs(suite: &mut Suite) {
    let about = "one thread queues empty jobs that have no result, and waits until all have \
                 run; rayon's queue is unbounded.";
    let mut scenario = suite.scenario("worker-pool/jobs", "workers", about).note(NOTE);
    for workers in scenario.with_cores(&[1]) {
        scenario.compare(workers, contenders!(run_jobs, workers));
    }
}

fn results(suite: &mut Suite) {
    let about = "one thread repeatedly submits a thousand jobs and adds up their results; pools \
                 that have no handles get a channel for each result.";
    let mut scenario = suite.scenario("worker-pool/results", "workers", about).note(NOTE);
    for workers in scenario.with_cores(&[1]) {
        scenario.compare(workers, contenders!(sum_results, workers));
    }
}

fn run_jobs<P: Pool>(name: &'static str, workers: usize) -> Contender<'static> {
    static DONE: AtomicU64 = AtomicU64::new(0);

    Contender::new(name, move |operations| {
        let pool = P::start(workers);
        let target = DONE.load(Relaxed) + operations;
        // The jobs capture a value, as real ones do. Boxing an empty closure would not allocate.
        let one = black_box(1);

        let start = Instant::now();
        for _ in 0..operations {
            pool.run(move || {
                DONE.fetch_add(one, Relaxed);
            });
        }
        while DONE.load(Relaxed) < target {
            thread::yield_now();
        }
        start.elapsed()
    })
}

fn sum_results<P: Pool>(name: &'static str, workers: usize) -> Contender<'static> {
    Contender::new(name, move |operations| {
        let pool = P::start(workers);
        let mut pending = Vec::with_capacity(CAPACITY);
        let mut sum = 0;

        let start = Instant::now();
        for first in (0..operations).step_by(CAPACITY) {
            let end = operations.min(first + CAPACITY as u64);
            for number in first..end {
                pending.push(pool.run_with_result(move || number));
            }
            for wait_for_result in pending.drain(..) {
                sum += wait_for_result();
            }
        }
        let elapsed = start.elapsed();

        assert_eq!(sum, (0..operations).sum::<u64>());
        elapsed
    })
}

/// What the benchmarks need from a pool.
trait Pool {
    fn start(workers: usize) -> Self;

    fn run(&self, job: impl FnOnce() + Send + 'static);

    /// Queues a job, and returns a function that waits for its result.
    fn run_with_result(&self, job: impl FnOnce() -> u64 + Send + 'static) -> impl FnOnce() -> u64 {
        let (sender, receiver) = crossbeam_channel::bounded(1);
        self.run(move || sender.send(job()).expect("the caller waits for the result"));
        move || receiver.recv().expect("the job sends its result")
    }
}

macro_rules! impl_pool_for_variant {
    ($variant:ident) => {
        impl Pool for $variant::Pool {
            fn start(workers: usize) -> Self {
                let limits = $variant::Limits { workers, capacity: CAPACITY };
                Self::new(limits).expect("the threads start")
            }

            fn run(&self, job: impl FnOnce() + Send + 'static) {
                self.execute(job);
            }

            fn run_with_result(
                &self,
                job: impl FnOnce() -> u64 + Send + 'static,
            ) -> impl FnOnce() -> u64 {
                let handle = self.submit(job);
                || handle.join().expect("the job does not panic")
            }
        }
    };
}

impl_pool_for_variant!(channel);
impl_pool_for_variant!(lock);

#[cfg(feature = "competitors")]
mod competitors {
    use std::thread;

    use crossbeam_channel::{Sender, bounded};

    use super::{CAPACITY, Pool};

    type Job = Box<dyn FnOnce() + Send>;

    /// The sketch from the recipe's page: workers that receive from one channel until it is closed.
    pub(super) type BareWorkers = Sender<Job>;

    impl Pool for BareWorkers {
        fn start(workers: usize) -> Self {
            let (sender, receiver) = bounded::<Job>(CAPACITY);
            for _ in 0..workers {
                let jobs = receiver.clone();
                thread::spawn(move || {
                    for job in jobs {
                        job();
                    }
                });
            }
            sender
        }

        fn run(&self, job: impl FnOnce() + Send + 'static) {
            self.send(Box::new(job)).expect("workers outlive the sender");
        }
    }

    impl Pool for rayon::ThreadPool {
        fn start(workers: usize) -> Self {
            rayon::ThreadPoolBuilder::new().num_threads(workers).build().expect("the threads start")
        }

        fn run(&self, job: impl FnOnce() + Send + 'static) {
            self.spawn(job);
        }
    }
}
