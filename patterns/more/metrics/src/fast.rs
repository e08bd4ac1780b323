//! The registry of `lock.rs` with sharded counters, for counters that many cores update constantly.
//!
//! When two cores write to the same cache line, the line moves between them on every write. So a
//! counter here consists of several shards, each on its own cache line. A thread only adds to its
//! own shard, and an export sums them up. The price is memory: about 2 KB per counter, regardless
//! of the number of threads.
//!
//! This only pays off if you keep the handle, because a lookup costs far more than an update.
//! Gauges and histograms are those of `lock.rs`.
//!
//! To copy this file, also copy `lock.rs` and `series.rs`.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};

use crossbeam_utils::CachePadded;
use parking_lot::RwLock;

pub use super::lock::{Gauge, Histogram};
use super::series::{Key, Metric, Registry, Value, assert_valid_bounds};

/// With more threads than this, some share a shard, which is slower but still correct.
const SHARDS: usize = 16;

thread_local! {
    /// The shard that this thread uses in every counter. Shards are assigned round-robin.
    static SHARD: usize = {
        static THREADS: AtomicUsize = AtomicUsize::new(0);
        THREADS.fetch_add(1, Ordering::Relaxed) % SHARDS
    };
}

/// A registry of counters, gauges and histograms. Clones share the same series.
#[derive(Clone, Debug, Default)]
pub struct Metrics {
    registry: Arc<RwLock<Registry<Counter, Gauge, Histogram>>>,
}

/// A handle to a count that only goes up, such as the number of requests served.
#[derive(Clone, Debug, Default)]
pub struct Counter {
    shards: Arc<[CachePadded<AtomicU64>; SHARDS]>,
}

impl Metrics {
    /// Returns the counter with this name and these labels, creating it at zero if it is new.
    ///
    /// # Panics
    ///
    /// If a metric or label name does not match `[a-zA-Z_][a-zA-Z0-9_]*`, if a label is given
    /// twice, or if a label is called `le`, which Prometheus reserves for histogram buckets.
    #[track_caller]
    pub fn counter(&self, name: &'static str, labels: &[(&str, &str)]) -> Counter {
        let key = Key::new(name, labels);

        if let Some(counter) = self.registry.read().counters.get(&key) {
            return counter.clone();
        }
        self.registry.write().counters.get_or_insert_with(&key, Counter::default).clone()
    }

    /// Returns the gauge with this name and these labels, creating it at zero if it is new.
    ///
    /// # Panics
    ///
    /// In the same cases as [`counter`](Self::counter).
    #[track_caller]
    pub fn gauge(&self, name: &'static str, labels: &[(&str, &str)]) -> Gauge {
        let key = Key::new(name, labels);

        if let Some(gauge) = self.registry.read().gauges.get(&key) {
            return gauge.clone();
        }
        self.registry.write().gauges.get_or_insert_with(&key, Gauge::default).clone()
    }

    /// Returns the histogram with this name and these labels, creating it if it is new.
    ///
    /// `bounds` are the inclusive upper bounds of the buckets. An existing histogram keeps its own.
    ///
    /// # Panics
    ///
    /// In the same cases as [`counter`](Self::counter), and if `bounds` is not strictly increasing
    /// or contains NaN.
    #[track_caller]
    pub fn histogram(
        &self,
        name: &'static str,
        labels: &[(&str, &str)],
        bounds: &'static [f64],
    ) -> Histogram {
        let key = Key::new(name, labels);
        assert_valid_bounds(bounds);

        if let Some(histogram) = self.registry.read().histograms.get(&key) {
            return histogram.clone();
        }
        self.registry.write().histograms.get_or_insert_with(&key, || Histogram::new(bounds)).clone()
    }

    /// Returns all series in the Prometheus text format, as the response to `GET /metrics`.
    pub fn text(&self) -> String {
        // The lock is released at the end of this statement, before the slower formatting.
        let snapshot = self.registry.read().snapshot();
        snapshot.to_text()
    }
}

impl Counter {
    /// Adds `n` to the counter, wrapping around on overflow.
    pub fn add(&self, n: u64) {
        // Thread-locals may be unavailable while a thread exits. Any shard will do then.
        let shard = SHARD.try_with(|shard| *shard).unwrap_or(0);
        self.shards[shard].fetch_add(n, Ordering::Relaxed);
    }
}

impl Metric for Counter {
    fn value(&self) -> Value {
        let counts = self.shards.iter().map(|shard| shard.load(Ordering::Relaxed));
        Value::Counter(counts.fold(0, u64::wrapping_add))
    }
}
