//! Measurements that are not times, such as a number of messages. Each is made once and passed to
//! criterion, which filters, prints and stores it like any other result.

use std::cell::OnceCell;
use std::env;
use std::time::Duration;

use criterion::measurement::{Measurement, ValueFormatter};
use criterion::{BenchmarkId, Criterion, SamplingMode, Throughput};

/// A criterion measurement that counts something in the given unit, such as `messages`.
#[derive(Debug)]
pub struct Figure(pub &'static str);

impl Measurement for Figure {
    type Intermediate = ();
    type Value = f64;

    fn start(&self) {}

    fn end(&self, (): ()) -> f64 {
        f64::NAN // This is never called, because figures are reported through `iter_custom`.
    }

    fn add(&self, one: &f64, other: &f64) -> f64 {
        one + other
    }

    fn zero(&self) -> f64 {
        0.0
    }

    fn to_f64(&self, value: &f64) -> f64 {
        *value
    }

    fn formatter(&self) -> &dyn ValueFormatter {
        self
    }
}

impl ValueFormatter for Figure {
    fn scale_values(&self, _: f64, _: &mut [f64]) -> &'static str {
        self.0
    }

    fn scale_throughputs(&self, _: f64, _: &Throughput, _: &mut [f64]) -> &'static str {
        self.0
    }

    fn scale_for_machines(&self, _: &mut [f64]) -> &'static str {
        self.0
    }
}

/// Returns criterion set up for figures in this unit.
pub fn figures(unit: &'static str) -> Criterion<Figure> {
    let criterion = Criterion::default().sample_size(10).nresamples(1_001);
    let criterion = criterion.warm_up_time(Duration::from_nanos(1)).without_plots();
    criterion.measurement_time(Duration::from_mins(1)).with_measurement(Figure(unit))
}

/// Returns whether the benchmarks are only being run once, as a test.
pub fn is_test() -> bool {
    let has_flag = |flag: &str| env::args().any(|arg| arg == flag);
    !has_flag("--bench") || has_flag("--test")
}

/// Calls `measure` once, and reports its result under `scenario`, such as `bully/messages`.
///
/// Criterion requires the result to be above zero.
pub fn figure(
    criterion: &mut Criterion<Figure>,
    scenario: &str,
    contender: &str,
    parameter: usize,
    measure: impl Fn() -> f64,
) {
    let mut group = criterion.benchmark_group(scenario);
    group.sampling_mode(SamplingMode::Flat);
    let result = OnceCell::new();
    group.bench_function(BenchmarkId::new(contender, parameter), |bencher| {
        bencher.iter_custom(|iterations| result.get_or_init(&measure) * iterations as f64);
    });
    group.finish();
}
