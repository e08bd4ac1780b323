//! What the benchmarks share: criterion's settings, the callers and their work.
//!
//! Each file in `benches` is an ordinary criterion target, and a pattern's has two groups. In
//! `alone`, one caller does no work, which shows the cost of the pattern itself. In `contended`,
//! several callers compete, and the work per call grows until it hides that cost. A [`Run`] creates
//! the groups, and afterwards puts criterion's estimates into words.
//!
//! In one iteration, every caller makes one call. Criterion therefore reports how long a call takes
//! for its caller, including the wait for the others, and even the smallest sample is contended.

use std::num::NonZeroUsize;
use std::sync::{Barrier, OnceLock};
use std::thread;
use std::time::{Duration, Instant};

use criterion::Criterion;
use tokio::runtime::Runtime;
use tokio::task::JoinSet;

mod print;
mod run;

pub use run::{Group, Run, Sweep};

/// The usual sweep: the microseconds that each call spends in [`work`].
pub const WORK: Sweep = Sweep { values: &[0.1, 1.0, 10.0, 100.0], unit: "us of work" };

/// The milliseconds that a disk takes to make a write durable.
pub const SAVE: Sweep = Sweep { values: &[0.1, 1.0, 10.0], unit: "ms per save" };

/// Returns criterion with short measurements, which the command line can override.
///
/// Do not set times or sample sizes on a [`Group`], because those override the command line.
pub fn criterion() -> Criterion {
    Criterion::default()
        .warm_up_time(Duration::from_millis(150))
        .measurement_time(Duration::from_millis(700))
        .sample_size(20)
        .nresamples(2_000)
        // Threads are scheduled differently in each run, so the default of 1% is always exceeded.
        .noise_threshold(0.1)
}

/// Returns criterion with fewer and longer samples, for calls that wait for a disk or a timeout.
pub fn criterion_for_slow_calls() -> Criterion {
    criterion().sample_size(10).measurement_time(Duration::from_millis(1_500))
}

/// Returns the number of cores that this process may use.
pub fn cores() -> usize {
    thread::available_parallelism().map_or(1, NonZeroUsize::get)
}

/// How many callers there are, and how long each of their calls works.
#[derive(Clone, Copy, Debug)]
pub struct Load {
    pub callers: usize,
    pub work_time: Duration,
}

impl Load {
    /// One caller that does no work.
    pub const ALONE: Self = Self { callers: 1, work_time: Duration::ZERO };

    /// Returns four callers per core, whose calls each work for this many microseconds.
    pub fn contended(micros: f64) -> Self {
        Self { callers: 4 * cores(), work_time: Duration::from_secs_f64(micros / 1e6) }
    }
}

/// Keeps the CPU busy for `duration`, plus the time that it takes to read the clock.
pub fn work(duration: Duration) {
    /// A longer step of the clock means that the thread was preempted, which is not work.
    const MAX_STEP: Duration = Duration::from_micros(2);

    if duration.is_zero() {
        return;
    }
    let mut done = Duration::ZERO;
    let mut previous = Instant::now();
    while done < duration {
        let now = Instant::now();
        done += MAX_STEP.min(now - previous);
        previous = now;
    }
}

/// How long some callers took together, and what they returned, in no particular order.
#[derive(Debug)]
pub struct Timed<T> {
    pub elapsed: Duration,
    pub results: Vec<T>,
}

/// Times threads that start together, and that each run `caller` with their index.
pub fn time_threads<T: Send>(threads: usize, caller: impl Fn(usize) -> T + Sync) -> Timed<T> {
    let ready = Barrier::new(threads);
    let start = OnceLock::new();
    let run = |index| {
        ready.wait();
        // The first thread to pass the barrier starts the clock.
        start.get_or_init(Instant::now);
        caller(index)
    };
    let results = thread::scope(|scope| {
        let mut handles = Vec::new();
        for index in 0..threads {
            handles.push(scope.spawn(move || run(index)));
        }
        handles.into_iter().map(|handle| handle.join().expect("no caller panics")).collect()
    });
    Timed { elapsed: start.get().expect("there is a thread").elapsed(), results }
}

/// Times futures that each run as a task on the runtime's worker threads, as they do in a server.
pub fn time_tasks<F>(runtime: &Runtime, callers: impl IntoIterator<Item = F>) -> Timed<F::Output>
where
    F: Future<Output: Send> + Send + 'static,
{
    let callers = Vec::from_iter(callers);
    runtime.block_on(async {
        let start = Instant::now();
        let results = JoinSet::from_iter(callers).join_all().await;
        Timed { elapsed: start.elapsed(), results }
    })
}
