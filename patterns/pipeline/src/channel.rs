//! A pipeline stage built on channels.
//!
//! A feeder thread owns the input. For each item it creates a one-shot channel for the result,
//! which has a capacity of one so that sending never blocks. The sending half goes to a worker
//! along with the item, and the receiving half goes to the consumer through a *channel of
//! channels*. Workers finish in any order, but the consumer reads the receivers one after another,
//! so it sees the results in input order.
//!
//! The channel of channels is bounded, and the feeder sends into it before it reads an item. That
//! limits how far the stage can run ahead of the consumer (backpressure).

use std::any::Any;
use std::convert::Infallible;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use std::thread::{self, JoinHandle};

use flume::{Receiver, Sender, bounded};

/// An iterator over the results of a stage, in the order of its input.
///
/// Dropping it does not wait for the stage's threads. They exit once their current calls to `work`
/// or to the input return. The input is then dropped, which stops an earlier stage in the same way.
#[derive(Debug)]
#[must_use = "the stage stops as soon as it is dropped"]
pub struct Stage<T, E> {
    /// One receiver per item, in input order. `None` once the stage is closed.
    pending: Option<Receiver<Receiver<Outcome<T, E>>>>,
    cutoff: Arc<Cutoff>,
    threads: Vec<JoinHandle<()>>,
}

/// The size of a stage. The default is [`Limits::with_workers`] with one worker per core.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// The number of threads, and so of items that can be worked on at once.
    pub workers: usize,
    /// The number of items that the stage can hold in addition to one per worker.
    pub capacity: usize,
}

impl Limits {
    /// Returns limits with a capacity of 8 items per worker.
    ///
    /// Results wait in the stage until all earlier ones are done. Unless the capacity grows with
    /// the workers, they soon fill it behind one slow item, and then have nothing to do.
    #[must_use]
    pub fn with_workers(workers: usize) -> Self {
        Self { workers, capacity: 8 * workers }
    }
}

impl Default for Limits {
    fn default() -> Self {
        let cores = thread::available_parallelism().map_or(1, usize::from);
        Self::with_workers(cores)
    }
}

/// Starts threads that apply `work` to each item of `input`.
///
/// The stage holds at most `workers + capacity` items in total, finished or not, and stops reading
/// the input while it is full.
///
/// The first error, from `input` or from `work`, is the last result. If either of them panics, the
/// panic resumes in the call to `next` that would have returned that item's result. In both cases,
/// `work` may already have run on later items, and may still be running.
///
/// # Panics
///
/// If `workers` or `capacity` is 0, or the operating system refuses to start a thread.
///
/// # Examples
///
/// ```
/// use pipeline::channel::{Limits, stage};
///
/// let lines = ["1", "two", "3"].map(Ok);
/// let mut numbers = stage(lines, Limits::default(), str::parse::<u32>);
///
/// assert_eq!(numbers.next(), Some(Ok(1)));
/// assert!(numbers.next().unwrap().is_err());
/// assert_eq!(numbers.next(), None);
/// ```
pub fn stage<A, B, E>(
    input: impl IntoIterator<Item = Result<A, E>, IntoIter: Send + 'static>,
    limits: Limits,
    work: impl Fn(A) -> Result<B, E> + Send + Sync + 'static,
) -> Stage<B, E>
where
    A: Send + 'static,
    B: Send + 'static,
    E: Send + 'static,
{
    let Limits { workers, capacity } = limits;
    assert!(workers > 0, "a stage needs at least one worker");
    assert!(capacity > 0, "a stage needs a capacity of at least one result");

    let limit = workers.saturating_add(capacity);
    // The consumer holds one more receiver, outside the channel, while it waits for that result.
    let (pending_sender, pending) = bounded(limit - 1);
    let (job_sender, jobs) = bounded(limit);
    let cutoff = Arc::new(Cutoff::new());
    let work = Arc::new(work);

    let mut threads = Vec::new();
    for _ in 0..workers {
        let jobs = jobs.clone();
        let work = Arc::clone(&work);
        let cutoff = Arc::clone(&cutoff);
        let worker = thread::spawn(move || run_worker(&jobs, &*work, &cutoff));
        threads.push(worker);
    }

    let input = input.into_iter();
    let feeder_cutoff = Arc::clone(&cutoff);
    let feeder = thread::spawn(move || feed(input, &job_sender, &pending_sender, &feeder_cutoff));
    threads.push(feeder);

    Stage { pending: Some(pending), cutoff, threads }
}

/// Starts a [`stage`] whose input and work cannot fail, so its items are not wrapped in `Result`.
///
/// # Panics
///
/// In the same cases as [`stage`].
///
/// # Examples
///
/// ```
/// use pipeline::channel::{Limits, map};
///
/// let lengths = map(["one", "three"], Limits::default(), str::len);
/// assert_eq!(lengths.collect::<Vec<_>>(), [3, 5]);
/// ```
pub fn map<A: Send + 'static, B: Send + 'static>(
    input: impl IntoIterator<Item = A, IntoIter: Send + 'static>,
    limits: Limits,
    work: impl Fn(A) -> B + Send + Sync + 'static,
) -> impl Iterator<Item = B> {
    let input = input.into_iter().map(Ok::<A, Infallible>);
    stage(input, limits, move |item| Ok(work(item))).map(|Ok(result)| result)
}

impl<T, E> Iterator for Stage<T, E> {
    type Item = Result<T, E>;

    fn next(&mut self) -> Option<Self::Item> {
        let pending = self.pending.as_ref()?;
        let result = pending.recv().expect("the feeder runs until the last outcome");
        let outcome = result.recv().expect("every item before the cutoff gets an outcome");
        if !matches!(outcome, Outcome::Value(_)) {
            self.close();
        }

        match outcome {
            Outcome::Value(value) => Some(Ok(value)),
            Outcome::Error(error) => Some(Err(error)),
            Outcome::Panic(payload) => resume_unwind(payload),
            Outcome::End => {
                // Only join here. After a failure, the feeder may be blocked in the input.
                for thread in self.threads.drain(..) {
                    let _ = thread.join();
                }
                None
            }
        }
    }
}

impl<T, E> Stage<T, E> {
    /// Stops the stage and drops all unread results.
    ///
    /// They must be dropped right away, because the input may be blocked until one of them releases
    /// a permit or a buffer. A result that is sent later finds no receiver, and is dropped too.
    ///
    /// A flume channel keeps its message until both halves are gone. That is soon enough, because
    /// each sender is dropped right after it has sent its result.
    fn close(&mut self) {
        self.cutoff.lower_to(0);
        if let Some(pending) = self.pending.take() {
            pending.try_iter().for_each(drop);
        }
    }
}

impl<T, E> Drop for Stage<T, E> {
    fn drop(&mut self) {
        self.close();
    }
}

/// What the consumer finds at one position of the output.
#[derive(Debug)]
enum Outcome<T, E> {
    Value(T),
    Error(E),
    Panic(Box<dyn Any + Send>),
    End,
}

struct Job<A, B, E> {
    index: u64,
    item: A,
    result: Sender<Outcome<B, E>>,
}

/// Turns the input into jobs. Returning drops the job sender, which makes the workers exit.
fn feed<A, B, E>(
    mut input: impl Iterator<Item = Result<A, E>>,
    jobs: &Sender<Job<A, B, E>>,
    pending: &Sender<Receiver<Outcome<B, E>>>,
    cutoff: &Cutoff,
) {
    for index in 0.. {
        let (result, receiver) = bounded(1);
        let queued = pending.send(receiver);
        // Checked after sending, so that a receiver which `close` has missed never gets a result.
        if queued.is_err() || cutoff.excludes(index) {
            return;
        }

        let last = match catch_unwind(AssertUnwindSafe(|| input.next())) {
            Ok(Some(Ok(item))) => {
                jobs.send(Job { index, item, result }).expect("workers outlive the feeder");
                continue;
            }
            Ok(Some(Err(error))) => Outcome::Error(error),
            Ok(None) => Outcome::End,
            Err(payload) => Outcome::Panic(payload),
        };
        let _ = result.send(last);
        return;
    }
}

fn run_worker<A, B, E>(
    jobs: &Receiver<Job<A, B, E>>,
    work: impl Fn(A) -> Result<B, E>,
    cutoff: &Cutoff,
) {
    for Job { index, item, result } in jobs {
        // Unwanted jobs are still received, so that their items are dropped.
        if cutoff.excludes(index) {
            continue;
        }

        let outcome = match catch_unwind(AssertUnwindSafe(|| work(item))) {
            Ok(Ok(value)) => Outcome::Value(value),
            Ok(Err(error)) => Outcome::Error(error),
            Err(payload) => Outcome::Panic(payload),
        };
        if !matches!(outcome, Outcome::Value(_)) {
            cutoff.lower_to(index + 1);
        }
        // Sending fails if the stage was closed, in which case the result is not needed.
        let _ = result.send(outcome);
    }
}

/// The index of the first item that is not needed.
///
/// A stop flag would not do. When one item fails, another worker may have received an earlier item
/// and not started it yet, and the consumer is still owed that result.
#[derive(Debug)]
struct Cutoff(AtomicU64);

impl Cutoff {
    fn new() -> Self {
        Self(AtomicU64::new(u64::MAX))
    }

    fn lower_to(&self, index: u64) {
        self.0.fetch_min(index, SeqCst);
    }

    fn excludes(&self, index: u64) -> bool {
        index >= self.0.load(SeqCst)
    }
}
