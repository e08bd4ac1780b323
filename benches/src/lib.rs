//! The benchmark harness, built on criterion.
//!
//! A [`Scenario`] is a workload, and a [`Contender`] is an implementation that runs it: a variant
//! of a recipe, or another crate. [`race()`] runs a contender on several threads at once, and
//! [`summary`] prints whether the channel or the lock variant was faster.
//!
//! `cargo run --release -- report NAME` runs a benchmark several times and passes the number of the
//! round in `COOKBOOK_ROUND`. Samples are then shorter, and the order of the contenders rotates.
//! `report channel-or-lock` and `report study` name a file in `COOKBOOK_RECORD`, to which each
//! comparison is appended. Criterion does not measure those.

use std::cell::Cell;
use std::env;
use std::ffi::OsString;
use std::time::{Duration, Instant};

use criterion::measurement::WallTime;
use criterion::{BenchmarkGroup, BenchmarkId, Criterion, SamplingMode};

mod compare;
mod figure;
mod race;
pub mod summary;
mod usage;

pub use compare::compare;
pub use figure::{Figure, figure, figures, is_test};
pub use race::{Caller, Race, race, race_tasks};

/// When measuring for the book, a contender warms up for this long.
const SHORT_WARM_UP: Duration = Duration::from_millis(100);

/// When measuring for the book, one sample takes about this long.
const SHORT_SAMPLE: Duration = Duration::from_millis(30);

/// One variant or crate that is measured in a scenario.
#[expect(missing_debug_implementations, reason = "it holds a closure")]
pub struct Contender<'a> {
    name: &'static str,
    time: Box<dyn Fn(u64) -> Duration + 'a>,
    /// The number of operations in the last sample, unless a filter skipped this contender.
    sample_size: Cell<Option<u64>>,
}

impl<'a> Contender<'a> {
    /// Creates a contender that is measured by calling `time`.
    ///
    /// `time` performs a number of operations, checks their result and returns how long they took.
    pub fn new(name: &'static str, time: impl Fn(u64) -> Duration + 'a) -> Self {
        Self { name, time: Box::new(time), sample_size: Cell::new(None) }
    }

    fn sample(&self, operations: u64) -> Duration {
        self.sample_size.set(Some(operations));
        (self.time)(operations)
    }

    /// Warms up and chooses the size of a sample in the way that criterion does.
    fn calibrate(&self) {
        let start = Instant::now();
        let mut total = 0;
        while start.elapsed() < SHORT_WARM_UP {
            let operations = total + 1;
            (self.time)(operations);
            total += operations;
        }
        let size = total as f64 * SHORT_SAMPLE.div_duration_f64(start.elapsed());
        self.sample_size.set(Some(size.ceil() as u64));
    }

    fn was_measured(&self) -> bool {
        self.sample_size.get().is_some()
    }

    /// Takes one more sample of the same size.
    fn nanoseconds_per_operation(&self) -> f64 {
        // The benchmark in `benches/study` does not use criterion, so it has no sample size. Any
        // number will do there, because its contenders run for a fixed time and scale the result.
        let operations = self.sample_size.get().unwrap_or(1_000);
        (self.time)(operations).as_nanos() as f64 / operations as f64
    }
}

/// Returns `true` for `percent` of every hundred consecutive calls, spread out among them.
#[inline]
pub fn is_in_percent(call: u64, percent: usize) -> bool {
    // 37 and 100 are coprime, so a hundred consecutive calls give each remainder once.
    call * 37 % 100 < percent as u64
}

/// Returns criterion with short samples.
pub fn settings() -> Criterion {
    let criterion = Criterion::default().nresamples(2_000);
    let ms = Duration::from_millis;
    if round().is_some() || record_path().is_some() {
        criterion.sample_size(10).warm_up_time(SHORT_WARM_UP).measurement_time(10 * SHORT_SAMPLE)
    } else {
        criterion.sample_size(20).warm_up_time(ms(300)).measurement_time(ms(1000))
    }
}

/// Returns the file to which comparisons are appended, if they are being recorded for the book.
pub fn record_path() -> Option<OsString> {
    env::var_os("COOKBOOK_RECORD")
}

fn round() -> Option<usize> {
    env::var("COOKBOOK_ROUND").ok()?.parse().ok()
}

/// A workload that several contenders run, as one criterion group.
#[expect(missing_debug_implementations, reason = "criterion's group has none")]
pub struct Scenario<'c> {
    id: String,
    group: BenchmarkGroup<'c, WallTime>,
}

impl<'c> Scenario<'c> {
    /// Starts a scenario whose `id` has the form `recipe/scenario`.
    pub fn new(criterion: &'c mut Criterion, id: &str) -> Self {
        let mut group = criterion.benchmark_group(id);
        // All samples get the same size, so that none is too short for threads to contend.
        group.sampling_mode(SamplingMode::Flat);
        Self { id: id.to_owned(), group }
    }

    /// Measures the contenders at one `parameter`, such as a number of threads.
    ///
    /// If two of them are named `channel` and `lock`, this also adds a row to the [`summary`].
    pub fn compare(&mut self, parameter: usize, mut contenders: Vec<Contender<'_>>) {
        // The record needs only the alternating rounds of the channel and lock variants.
        if record_path().is_some() {
            contenders.retain(|contender| matches!(contender.name, "channel" | "lock"));
            if contenders.len() == 2 {
                contenders.iter().for_each(Contender::calibrate);
                self.add_to_summary(parameter, &contenders);
            }
            return;
        }

        self.measure(parameter, &mut contenders);

        if !is_test() && round().is_none() {
            contenders.retain(Contender::was_measured);
            self.add_to_summary(parameter, &contenders);
        }
    }

    /// Measures the contenders without adding a row to the [`summary`].
    fn measure(&mut self, parameter: usize, contenders: &mut [Contender<'_>]) {
        // Each round starts with another contender, so that none always runs first.
        let shift = round().unwrap_or(0) % contenders.len();
        contenders.rotate_left(shift);
        for contender in contenders {
            self.group.bench_function(BenchmarkId::new(contender.name, parameter), |bencher| {
                bencher.iter_custom(|operations| contender.sample(operations));
            });
        }
    }

    /// Compares the two variants with each other, if both are among the contenders.
    fn add_to_summary(&self, parameter: usize, contenders: &[Contender<'_>]) {
        let named = |name| contenders.iter().find(|contender| contender.name == name);
        if let Some(channel) = named("channel")
            && let Some(lock) = named("lock")
        {
            summary::add_row(&self.id, parameter, lock, channel);
        }
    }
}
