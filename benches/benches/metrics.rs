//! Measures the cost of false sharing, which the metrics recipe's `fast.rs` avoids.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use benches::{Group, Run, Sweep, time_threads};
use criterion::{Bencher, BenchmarkId};

const DISTANCE: Sweep = Sweep { values: &[8.0, 16.0, 32.0, 64.0, 128.0], unit: "bytes apart" };

fn main() {
    let mut run = Run::start("metrics", "update");
    run.sweep("contended", CONTENDED, DISTANCE, contended);
    run.finish();
}

const CONTENDED: &str = "Two threads each add to a counter of their own.";

fn contended(group: &mut Group<'_>, bytes: f64) {
    let id = BenchmarkId::new("atomic", bytes);
    group.bench_function(id, |bencher| update(bencher, bytes as usize));
}

/// Counters whose first is at the start of a cache line.
#[derive(Default)]
#[repr(align(128))]
struct Counters([AtomicU64; 32]);

fn update(bencher: &mut Bencher<'_>, bytes_apart: usize) {
    bencher.iter_custom(|updates| {
        let memory = Counters::default();
        let counters = [&memory.0[0], &memory.0[bytes_apart / size_of::<AtomicU64>()]];
        let timed = time_threads(counters.len(), |index| {
            let counter = counters[index];
            for _ in 0..updates {
                counter.fetch_add(1, Relaxed);
            }
        });
        for counter in counters {
            assert_eq!(counter.load(Relaxed), updates, "the threads shared a counter");
        }
        timed.per_caller()
    });
}
