//! Compares the metrics variants with other crates, and measures the cost of false sharing.

use std::hint::black_box;
use std::time::Duration;

use benches::{Caller, Contender, Scenario, race};
use criterion::Criterion;
use metrics::{SECONDS, channel, fast, lock};
#[cfg(feature = "competitors")]
use prometheus_client::metrics::{counter::Counter, family::Family, histogram::Histogram};

const PATHS: [&str; 4] = ["/", "/users", "/orders", "/orders/items"];

/// How long the threads run for one sample.
const SAMPLE_TIME: Duration = Duration::from_millis(20);

/// The number of calls between two checks for the end of a sample.
const BATCH_SIZE: u64 = 100;

pub(crate) fn run(criterion: &mut Criterion) {
    #[cfg(feature = "competitors")]
    install_recorder();

    count(criterion);
    labels(criterion);
    observe(criterion);
    #[cfg(feature = "competitors")]
    false_sharing(criterion);
}

/// `metrics/count` by threads: all threads add to one counter through a handle.
fn count(criterion: &mut Criterion) {
    let lock = lock::Metrics::default().counter("hits_total", &[]);
    let fast = fast::Metrics::default().counter("hits_total", &[]);
    let channel = channel::Metrics::default().counter("hits_total", &[]);
    #[cfg(feature = "competitors")]
    let metrics_rs = metrics_rs::counter!("hits_total");
    #[cfg(feature = "competitors")]
    let client = Counter::<u64>::default();

    let mut scenario = Scenario::new(criterion, "metrics/count");
    for threads in [1, 2] {
        let contenders = vec![
            contender("lock", threads, |_| lock.add(1)),
            contender("fast", threads, |_| fast.add(1)),
            contender("channel", threads, |_| channel.add(1)),
            #[cfg(feature = "competitors")]
            contender("metrics-rs", threads, |_| metrics_rs.increment(1)),
            #[cfg(feature = "competitors")]
            contender("prometheus-client", threads, |_| {
                client.inc();
            }),
        ];
        scenario.compare(threads, contenders);
    }
}

/// `metrics/labels` by threads: each call looks up one of four counters by name and two labels.
fn labels(criterion: &mut Criterion) {
    let lock = lock::Metrics::default();
    let fast = fast::Metrics::default();
    let channel = channel::Metrics::default();
    #[cfg(feature = "competitors")]
    let family = Family::<[(&str, String); 2], Counter>::default();

    let mut scenario = Scenario::new(criterion, "metrics/labels");
    for threads in [1, 2] {
        let contenders = vec![
            contender("lock", threads, |call| {
                lock.counter("requests_total", &[("path", path(call)), ("status", "200")]).add(1);
            }),
            contender("fast", threads, |call| {
                fast.counter("requests_total", &[("path", path(call)), ("status", "200")]).add(1);
            }),
            contender("channel", threads, |call| {
                channel
                    .counter("requests_total", &[("path", path(call)), ("status", "200")])
                    .add(1);
            }),
            #[cfg(feature = "competitors")]
            contender("metrics-rs", threads, |call| {
                let path = path(call).to_owned();
                metrics_rs::counter!("requests_total", "path" => path, "status" => "200")
                    .increment(1);
            }),
            #[cfg(feature = "competitors")]
            contender("prometheus-client", threads, |call| {
                let labels = [("path", path(call).to_owned()), ("status", "200".to_owned())];
                family.get_or_create(&labels).inc();
            }),
        ];
        scenario.compare(threads, contenders);
    }
}

/// Returns a path that the compiler cannot predict.
fn path(call: u64) -> &'static str {
    black_box(PATHS[call as usize % PATHS.len()])
}

/// `metrics/observe` by threads: all threads record values in one histogram with 11 buckets.
fn observe(criterion: &mut Criterion) {
    let lock = lock::Metrics::default().histogram("request_seconds", &[], &SECONDS);
    let channel = channel::Metrics::default().histogram("request_seconds", &[], &SECONDS);
    #[cfg(feature = "competitors")]
    let client = Histogram::new(SECONDS);

    let mut scenario = Scenario::new(criterion, "metrics/observe");
    for threads in [1, 2] {
        let contenders = vec![
            contender("lock", threads, |call| lock.observe(seconds(call))),
            contender("channel", threads, |call| channel.observe(seconds(call))),
            #[cfg(feature = "competitors")]
            contender("prometheus-client", threads, |call| client.observe(seconds(call))),
        ];
        scenario.compare(threads, contenders);
    }
}

/// Spreads the calls of a batch over one second, so that they fall into different buckets.
fn seconds(call: u64) -> f64 {
    call as f64 / BATCH_SIZE as f64
}

/// `metrics/lines` by bytes: two threads update separate counters that are this far apart.
#[cfg(feature = "competitors")]
fn false_sharing(criterion: &mut Criterion) {
    use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed};

    #[repr(align(128))]
    struct Counters([AtomicU64; 32]);
    let counters = Counters([const { AtomicU64::new(0) }; 32]);

    let mut scenario = Scenario::new(criterion, "metrics/lines");
    for bytes in [8, 64, 128] {
        let threads_started = AtomicUsize::new(0);
        let time = |operations| {
            let result = race(2, SAMPLE_TIME, |caller| {
                let thread = threads_started.fetch_add(1, Relaxed) % 2;
                let counter = &counters.0[thread * bytes / size_of::<AtomicU64>()];
                count_in_batches(caller, |_| {
                    counter.fetch_add(1, Relaxed);
                });
            });
            result.time_of(operations)
        };
        scenario.compare(bytes, vec![Contender::new("apart", time)]);
    }
}

/// Times threads that repeat `count`, which gets the index of the call within its batch.
fn contender<'a>(
    name: &'static str,
    threads: usize,
    count: impl Fn(u64) + Sync + 'a,
) -> Contender<'a> {
    Contender::new(name, move |operations| {
        let result = race(threads, SAMPLE_TIME, |caller| count_in_batches(caller, &count));
        result.time_of(operations)
    })
}

fn count_in_batches(caller: &mut Caller, count: impl Fn(u64)) {
    while caller.next_calls(BATCH_SIZE) {
        for call in 0..BATCH_SIZE {
            count(call);
        }
    }
}

/// Installs the global recorder that the `metrics` crate from crates.io reports to.
#[cfg(feature = "competitors")]
fn install_recorder() {
    let recorder = metrics_exporter_prometheus::PrometheusBuilder::new().build_recorder();
    metrics_rs::set_global_recorder(recorder).expect("no recorder is installed yet");
}
