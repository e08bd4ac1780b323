//! A metrics registry behind a readers-writer lock.
//!
//! A lookup returns a handle that shares the value with the registry, so updates do not need the
//! registry's lock. An export and the lookup of an existing series take the read lock. Only a new
//! series takes the write lock.
//!
//! Arguments are validated before the lock is taken. A panic hook runs before any guard is dropped,
//! so a hook that counts panics would otherwise deadlock.
//!
//! To copy this file, also copy `series.rs`.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::{Mutex, RwLock};

use super::series::{Buckets, Key, Metric, Registry, Value, assert_valid_bounds};

/// A registry of counters, gauges and histograms. Clones share the same series.
#[derive(Clone, Debug, Default)]
pub struct Metrics {
    registry: Arc<RwLock<Registry<Counter, Gauge, Histogram>>>,
}

/// A handle to a count that only goes up, such as the number of requests served.
#[derive(Clone, Debug, Default)]
pub struct Counter {
    count: Arc<AtomicU64>,
}

/// A handle to a value that goes up and down, such as the length of a queue.
#[derive(Clone, Debug, Default)]
pub struct Gauge {
    value: Arc<Mutex<f64>>,
}

/// A handle to a distribution of values, such as request latencies.
#[derive(Clone, Debug)]
pub struct Histogram {
    buckets: Arc<Mutex<Buckets>>,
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
        self.count.fetch_add(n, Ordering::Relaxed);
    }
}

impl Gauge {
    /// Sets the gauge to `value`.
    pub fn set(&self, value: f64) {
        *self.value.lock() = value;
    }

    /// Adds `delta`, which may be negative, to the gauge.
    pub fn add(&self, delta: f64) {
        *self.value.lock() += delta;
    }
}

impl Histogram {
    pub(crate) fn new(bounds: &'static [f64]) -> Self {
        Self { buckets: Arc::new(Mutex::new(Buckets::new(bounds))) }
    }

    /// Records one value. NaN is ignored.
    pub fn observe(&self, value: f64) {
        self.buckets.lock().observe(value);
    }
}

impl Metric for Counter {
    fn value(&self) -> Value {
        Value::Counter(self.count.load(Ordering::Relaxed))
    }
}

impl Metric for Gauge {
    fn value(&self) -> Value {
        Value::Gauge(*self.value.lock())
    }
}

impl Metric for Histogram {
    fn value(&self) -> Value {
        Value::Histogram(self.buckets.lock().clone())
    }
}
