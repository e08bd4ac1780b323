//! What the benchmarks share: criterion's settings, scenarios with several contenders, threads that
//! start together, and the final summary.
//!
//! `cargo run --release -- report NAME` runs a benchmark several times and passes the number of the
//! round in `COOKBOOK_ROUND`. Samples are then shorter, and the order of the contenders rotates.

use std::cell::Cell;
use std::env;
use std::time::Duration;

use criterion::measurement::WallTime;
use criterion::{BenchmarkGroup, BenchmarkId, Criterion, SamplingMode};

mod figure;
mod race;
pub mod summary;

pub use figure::{Figure, figure, figures, is_test};
pub use race::{Race, race};

/// One variant or crate that is measured in a scenario.
#[expect(missing_debug_implementations, reason = "it holds a closure")]
pub struct Contender<'a> {
    name: &'static str,
    time: Box<dyn Fn(u64) -> Duration + 'a>,
    /// The number of operations in criterion's last sample. It stays 0 if a filter skips this one.
    sample_size: Cell<u64>,
}

impl<'a> Contender<'a> {
    /// `time` performs a number of operations, checks their result and returns how long they took.
    pub fn new(name: &'static str, time: impl Fn(u64) -> Duration + 'a) -> Self {
        Self { name, time: Box::new(time), sample_size: Cell::new(0) }
    }

    fn sample(&self, operations: u64) -> Duration {
        self.sample_size.set(operations);
        (self.time)(operations)
    }

    /// Takes one more sample of the size that criterion chose.
    fn nanoseconds_per_operation(&self) -> f64 {
        let operations = self.sample_size.get();
        self.sample(operations).as_nanos() as f64 / operations as f64
    }
}

/// Returns criterion with short samples.
pub fn settings() -> Criterion {
    let criterion = Criterion::default().nresamples(2_000);
    let ms = Duration::from_millis;
    match round() {
        Some(_) => criterion.sample_size(10).warm_up_time(ms(100)).measurement_time(ms(300)),
        None => criterion.sample_size(20).warm_up_time(ms(300)).measurement_time(ms(1000)),
    }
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
    /// `id` has the form `recipe/scenario`.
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
        let shift = round().unwrap_or(0) % contenders.len();
        contenders.rotate_left(shift);
        for contender in &contenders {
            self.group.bench_function(BenchmarkId::new(contender.name, parameter), |bencher| {
                bencher.iter_custom(|operations| contender.sample(operations));
            });
        }

        if is_test() || round().is_some() {
            return;
        }
        contenders.retain(|contender| contender.sample_size.get() > 0);
        let named = |name| contenders.iter().find(|contender| contender.name == name);
        if let Some(channel) = named("channel")
            && let Some(lock) = named("lock")
        {
            summary::add_row(
                &self.id,
                parameter,
                || channel.nanoseconds_per_operation(),
                || lock.nanoseconds_per_operation(),
            );
        }
    }
}
