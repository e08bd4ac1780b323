//! Measures throughput under contention: threads or tasks repeat a call for a fixed time.
//!
//! Such a run is called a race here, which has nothing to do with race conditions. It lasts for a
//! fixed time because, with a fixed number of calls, the first thread could finish before the last
//! one starts, and they would never contend.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Barrier, Mutex};
use std::thread;
use std::time::{Duration, Instant};

use tokio::runtime::Runtime;

/// Whether callers time each call. This is normally off, because reading the clock can cost more
/// than the call itself.
static TIME_EACH_CALL: AtomicBool = AtomicBool::new(false);

/// The statistics of the latest race. [`Race::finish`] stores them, and [`observe`] takes them.
static CONTENTION: Mutex<Option<Contention>> = Mutex::new(None);

/// The fairness and tail latency of a race with several callers.
#[derive(Debug)]
pub(crate) struct Contention {
    /// The calls of the slowest caller, as a fraction of an equal share.
    pub(crate) slowest_share: f64,
    /// The 99th percentile of a call's duration in nanoseconds, if each call was timed.
    pub(crate) p99: Option<f64>,
}

/// What a race measures. Timing each call is needed for the p99, but distorts the total.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Timing {
    TotalOnly,
    EachCall,
}

/// Runs `sample`, and returns its result with the [`Contention`] of the race that it ran, if any.
pub(crate) fn observe<T>(timing: Timing, sample: impl FnOnce() -> T) -> (T, Option<Contention>) {
    *CONTENTION.lock().unwrap() = None;
    TIME_EACH_CALL.store(timing == Timing::EachCall, Relaxed);
    let result = sample();
    TIME_EACH_CALL.store(false, Relaxed);
    (result, CONTENTION.lock().unwrap().take())
}

/// One thread or task of a race. It counts its calls and knows when to stop.
#[derive(Debug)]
#[repr(align(128))] // Two callers must not share a cache line.
pub struct Caller {
    stop: Arc<AtomicBool>,
    calls: u64,
    /// When each call started, if calls are timed.
    call_starts: Option<Vec<Instant>>,
}

impl Caller {
    fn new(stop: &Arc<AtomicBool>) -> Self {
        let call_starts = TIME_EACH_CALL.load(Relaxed).then(Vec::new);
        Self { stop: Arc::clone(stop), calls: 0, call_starts }
    }

    /// Returns whether to make another call, and counts it.
    #[inline]
    pub fn next_call(&mut self) -> bool {
        if let Some(starts) = &mut self.call_starts {
            starts.push(Instant::now());
        }
        self.next_calls(1)
    }

    /// Returns whether to make `count` more calls, which are too short to be timed one by one.
    #[inline]
    pub fn next_calls(&mut self, count: u64) -> bool {
        if self.stop.load(Relaxed) {
            return false;
        }
        self.calls += count;
        true
    }

    /// Returns the number of calls so far, including the current one.
    #[inline]
    pub fn calls(&self) -> u64 {
        self.calls
    }
}

/// The result of a race.
#[derive(Debug)]
pub struct Race {
    pub calls: u64,
    time: Duration,
}

impl Race {
    /// Returns the time that this number of calls takes at the pace of the race.
    pub fn time_of(&self, calls: u64) -> Duration {
        self.time.mul_f64(calls as f64 / self.calls.max(1) as f64)
    }

    /// Adds up the calls. With several callers, it also stores their [`Contention`].
    fn finish(callers: &[Caller], time: Duration) -> Self {
        let calls: u64 = callers.iter().map(Caller::calls).sum();
        if callers.len() > 1 {
            let fewest = callers.iter().map(Caller::calls).min().unwrap_or(0);
            let slowest_share = fewest as f64 * callers.len() as f64 / calls.max(1) as f64;
            *CONTENTION.lock().unwrap() = Some(Contention { slowest_share, p99: p99(callers) });
        }
        Self { calls, time }
    }
}

/// Returns the p99 in nanoseconds, if calls were timed. A call lasts until the next one starts.
fn p99(callers: &[Caller]) -> Option<f64> {
    let starts = callers.iter().filter_map(|caller| caller.call_starts.as_ref());
    let pairs = starts.flat_map(|starts| starts.windows(2));
    let mut durations: Vec<_> = pairs.map(|pair| pair[1] - pair[0]).collect();
    durations.sort_unstable();
    let p99 = durations.get(durations.len() * 99 / 100)?;
    Some(p99.as_nanos() as f64)
}

/// Runs `work` on several threads that start together, and tells them to stop after `duration`.
pub fn race(threads: usize, duration: Duration, work: impl Fn(&mut Caller) + Sync) -> Race {
    let ready = Barrier::new(threads + 1);
    let stop = Arc::default();
    let start = Mutex::new(None);
    let run = || {
        let mut caller = Caller::new(&stop);
        ready.wait();
        // The first thread to pass the barrier starts the clock.
        start.lock().unwrap().get_or_insert_with(Instant::now);
        work(&mut caller);
        (caller, Instant::now())
    };

    let (callers, ends): (Vec<_>, Vec<_>) = thread::scope(|scope| {
        let handles: Vec<_> = (0..threads).map(|_| scope.spawn(run)).collect();
        ready.wait();
        stop_after(duration, &stop);
        handles.into_iter().map(|handle| handle.join().expect("the work does not panic")).unzip()
    });

    let start = start.into_inner().unwrap().expect("there is at least one thread");
    let end = ends.into_iter().max().unwrap_or(start);
    Race::finish(&callers, end - start)
}

/// Runs `work` in several tasks, and tells them to stop after `duration`.
///
/// Each task must return the [`Caller`] that it was given, which holds its number of calls.
pub fn race_tasks<F>(
    runtime: &Runtime,
    tasks: usize,
    duration: Duration,
    work: impl Fn(Caller) -> F,
) -> Race
where
    F: Future<Output = Caller> + Send + 'static,
{
    let stop = Arc::default();
    let start = Instant::now();
    let handles: Vec<_> = (0..tasks).map(|_| runtime.spawn(work(Caller::new(&stop)))).collect();
    stop_after(duration, &stop);

    let join = |handle| runtime.block_on(handle);
    let callers: Result<Vec<Caller>, _> = handles.into_iter().map(join).collect();
    Race::finish(&callers.expect("the work does not panic"), start.elapsed())
}

#[expect(clippy::disallowed_methods, reason = "a race lasts for a fixed time")]
fn stop_after(duration: Duration, stop: &AtomicBool) {
    thread::sleep(duration);
    stop.store(true, Relaxed);
}
