//! A metrics registry that is owned by one thread and updated by messages.
//!
//! Only the owner touches the series, so they are plain numbers. An export is a message as well.
//! It queues behind all earlier updates and therefore includes them.
//!
//! The channel is bounded, so every method blocks while the owner is too far behind. In async code,
//! use `lock.rs`.
//!
//! To copy this file, also copy `series.rs`.

use std::sync::Arc;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::thread;

use super::series::{Buckets, Key, Metric, Registry, Snapshot, Value, assert_valid_bounds};

const QUEUE_CAPACITY: usize = 1024;

/// A registry of counters, gauges and histograms. Clones share the same series.
///
/// `Metrics::default()` starts the owner thread, which exits when all clones and handles are gone.
#[derive(Clone, Debug)]
pub struct Metrics {
    messages: SyncSender<Message>,
}

/// A handle to a count that only goes up, such as the number of requests served.
#[derive(Clone, Debug)]
pub struct Counter {
    metrics: Metrics,
    key: Arc<Key>,
}

/// A handle to a value that goes up and down, such as the length of a queue.
#[derive(Clone, Debug)]
pub struct Gauge {
    metrics: Metrics,
    key: Arc<Key>,
}

/// A handle to a distribution of values, such as request latencies.
#[derive(Clone, Debug)]
pub struct Histogram {
    metrics: Metrics,
    key: Arc<Key>,
    bounds: &'static [f64],
}

#[derive(Debug)]
enum Message {
    AddToCounter { key: Arc<Key>, n: u64 },
    SetGauge { key: Arc<Key>, value: f64 },
    AddToGauge { key: Arc<Key>, delta: f64 },
    CreateHistogram { key: Arc<Key>, bounds: &'static [f64] },
    Observe { key: Arc<Key>, bounds: &'static [f64], value: f64 },
    Export { reply: SyncSender<Snapshot> },
}

impl Default for Metrics {
    fn default() -> Self {
        let (sender, receiver) = sync_channel(QUEUE_CAPACITY);
        thread::spawn(|| run_owner(receiver));
        Self { messages: sender }
    }
}

impl Metrics {
    /// Returns the counter with this name and these labels, creating it at zero if it is new.
    ///
    /// # Panics
    ///
    /// If a metric or label name does not match `[a-zA-Z_][a-zA-Z0-9_]*`, if a label is given
    /// twice, or if a label is called `le`, which Prometheus reserves for histogram buckets.
    pub fn counter(&self, name: &'static str, labels: &[(&str, &str)]) -> Counter {
        let key = Arc::new(Key::new(name, labels));

        self.send(Message::AddToCounter { key: Arc::clone(&key), n: 0 });
        Counter { metrics: self.clone(), key }
    }

    /// Returns the gauge with this name and these labels, creating it at zero if it is new.
    ///
    /// # Panics
    ///
    /// In the same cases as [`counter`](Self::counter).
    pub fn gauge(&self, name: &'static str, labels: &[(&str, &str)]) -> Gauge {
        let key = Arc::new(Key::new(name, labels));

        self.send(Message::AddToGauge { key: Arc::clone(&key), delta: 0.0 });
        Gauge { metrics: self.clone(), key }
    }

    /// Returns the histogram with this name and these labels, creating it if it is new.
    ///
    /// `bounds` are the inclusive upper bounds of the buckets. An existing histogram keeps its own.
    ///
    /// # Panics
    ///
    /// In the same cases as [`counter`](Self::counter), and if `bounds` is not strictly increasing
    /// or contains NaN.
    pub fn histogram(
        &self,
        name: &'static str,
        labels: &[(&str, &str)],
        bounds: &'static [f64],
    ) -> Histogram {
        let key = Arc::new(Key::new(name, labels));
        assert_valid_bounds(bounds);

        self.send(Message::CreateHistogram { key: Arc::clone(&key), bounds });
        Histogram { metrics: self.clone(), key, bounds }
    }

    /// Returns all series in the Prometheus text format, as the response to `GET /metrics`.
    pub fn text(&self) -> String {
        let (reply, response) = sync_channel(1);
        self.send(Message::Export { reply });

        // Formatting is slow, so it happens here rather than on the owner's thread.
        let snapshot = response.recv().expect("the owner answers every request");
        snapshot.to_text()
    }

    fn send(&self, message: Message) {
        self.messages.send(message).expect("the owner runs until all senders are dropped");
    }
}

impl Counter {
    /// Adds `n` to the counter, wrapping around on overflow.
    pub fn add(&self, n: u64) {
        self.metrics.send(Message::AddToCounter { key: Arc::clone(&self.key), n });
    }
}

impl Gauge {
    /// Sets the gauge to `value`.
    pub fn set(&self, value: f64) {
        self.metrics.send(Message::SetGauge { key: Arc::clone(&self.key), value });
    }

    /// Adds `delta`, which may be negative, to the gauge.
    pub fn add(&self, delta: f64) {
        self.metrics.send(Message::AddToGauge { key: Arc::clone(&self.key), delta });
    }
}

impl Histogram {
    /// Records one value. NaN is ignored.
    pub fn observe(&self, value: f64) {
        let key = Arc::clone(&self.key);
        self.metrics.send(Message::Observe { key, bounds: self.bounds, value });
    }
}

fn run_owner(messages: Receiver<Message>) {
    let mut registry = Registry::<u64, f64, Buckets>::default();

    for message in messages {
        match message {
            Message::AddToCounter { key, n } => {
                let count = registry.counters.get_or_insert_with(&key, || 0);
                *count = count.wrapping_add(n);
            }
            Message::SetGauge { key, value } => {
                *registry.gauges.get_or_insert_with(&key, || 0.0) = value;
            }
            Message::AddToGauge { key, delta } => {
                *registry.gauges.get_or_insert_with(&key, || 0.0) += delta;
            }
            Message::CreateHistogram { key, bounds } => {
                registry.histograms.get_or_insert_with(&key, || Buckets::new(bounds));
            }
            Message::Observe { key, bounds, value } => {
                let buckets = registry.histograms.get_or_insert_with(&key, || Buckets::new(bounds));
                buckets.observe(value);
            }
            Message::Export { reply } => {
                reply.send(registry.snapshot()).expect("the caller is waiting for the reply");
            }
        }
    }
}

impl Metric for u64 {
    fn value(&self) -> Value {
        Value::Counter(*self)
    }
}

impl Metric for f64 {
    fn value(&self) -> Value {
        Value::Gauge(*self)
    }
}

impl Metric for Buckets {
    fn value(&self) -> Value {
        Value::Histogram(self.clone())
    }
}
