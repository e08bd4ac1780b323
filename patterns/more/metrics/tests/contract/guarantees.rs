//! One test per guarantee of the metrics registry.
//!
//! The tests update some series and then look at the exported text, which is in the Prometheus
//! format. A series is one counter, gauge or histogram with a particular name and labels.
//!
//! `main.rs` compiles this file once per variant, and provides that variant as `super::variant`.

use std::cell::OnceCell;
use std::collections::{BTreeSet, HashSet};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::thread;

use openmetrics_parser::PrometheusValue;
use openmetrics_parser::prometheus::parse_prometheus;

use super::variant::{Counter, Metrics};
use crate::{assert_has_line, set_thread_panic_hook, with_timeout};

/// Runs a call that must panic, and returns the message of its panic.
fn panic_message<T>(call: impl FnOnce() -> T) -> String {
    let payload = catch_unwind(AssertUnwindSafe(call)).err().expect("the call should panic");
    match payload.downcast::<String>() {
        Ok(message) => *message,
        Err(payload) => payload.downcast_ref::<&str>().unwrap().to_string(),
    }
}

#[test]
fn the_text_lists_every_series_sorted_by_kind_name_and_labels() {
    let metrics = Metrics::default();
    metrics.counter("requests_total", &[("path", "/b")]).add(2);
    metrics.counter("requests_total", &[("path", "/a")]).add(1);
    metrics.counter("errors_total", &[]);

    let connections = metrics.gauge("connections", &[]);
    connections.set(3.0);
    connections.add(-0.5);

    let latency = metrics.histogram("request_seconds", &[("path", "/a")], &[0.25, 1.0]);
    for seconds in [0.125, 0.25, 0.5, 7.0] {
        latency.observe(seconds);
    }

    let expected = r#"# TYPE errors_total counter
errors_total 0
# TYPE requests_total counter
requests_total{path="/a"} 1
requests_total{path="/b"} 2
# TYPE connections gauge
connections 2.5
# TYPE request_seconds histogram
request_seconds_bucket{path="/a",le="0.25"} 2
request_seconds_bucket{path="/a",le="1.0"} 3
request_seconds_bucket{path="/a",le="+Inf"} 4
request_seconds_sum{path="/a"} 7.875
request_seconds_count{path="/a"} 4
"#;
    assert_eq!(metrics.text(), expected);
}

#[test]
fn a_series_is_exported_before_its_first_update() {
    let metrics = Metrics::default();
    metrics.counter("errors_total", &[]);
    metrics.gauge("connections", &[]);
    metrics.histogram("request_seconds", &[], &[]);

    let text = metrics.text();
    assert_has_line(&text, "errors_total 0");
    assert_has_line(&text, "connections 0.0");
    assert_has_line(&text, "request_seconds_count 0");
}

#[test]
fn labels_identify_a_series_regardless_of_their_order() {
    let metrics = Metrics::default();
    metrics.counter("hits_total", &[("a", "1"), ("b", "2")]).add(1);
    metrics.counter("hits_total", &[("b", "2"), ("a", "1")]).add(1);
    metrics.counter("hits_total", &[("a", "2"), ("b", "1")]).add(1);
    metrics.counter("hits_total", &[("a", r#"1",b="2"#)]).add(1);

    let expected = r#"# TYPE hits_total counter
hits_total{a="1",b="2"} 2
hits_total{a="1\",b=\"2"} 1
hits_total{a="2",b="1"} 1
"#;
    assert_eq!(metrics.text(), expected);
}

#[test]
fn any_label_value_survives_a_strict_parser() {
    let values = BTreeSet::from(["", "\\", "\"", "\n", "\\n", "}", "a=\"b\",", "\u{1f980} \t\0"]);
    let metrics = Metrics::default();
    for value in &values {
        metrics.counter("odd_total", &[("value", value), ("_2", "")]).add(1);
    }

    let families = parse_prometheus(&metrics.text()).unwrap().families;
    let mut parsed = BTreeSet::new();
    for sample in families["odd_total"].iter_samples() {
        let labels = sample.get_labelset().unwrap();
        parsed.insert(labels.get_label_value("value").unwrap().to_owned());
    }
    assert_eq!(Vec::from_iter(parsed), Vec::from_iter(values));
}

#[test]
fn any_number_survives_a_strict_parser() {
    let metrics = Metrics::default();
    for value in [f64::INFINITY, f64::NEG_INFINITY, f64::NAN, f64::MAX, f64::MIN_POSITIVE, -0.0] {
        metrics.gauge("odd", &[("value", &value.to_string())]).set(value);
    }
    let sizes = metrics.histogram("sizes", &[], &[1.0, 1e300, f64::INFINITY]);
    for size in [f64::NAN, 0.5, f64::MAX] {
        sizes.observe(size);
    }

    let families = parse_prometheus(&metrics.text()).unwrap().families;
    assert_eq!(families["odd"].iter_samples().count(), 6);

    let sample = families["sizes"].iter_samples().next().unwrap();
    let PrometheusValue::Histogram(sizes) = &sample.value else { panic!("not a histogram") };
    // The buckets are cumulative, and NaN is in none of them.
    let counts: Vec<_> = sizes.buckets.iter().map(|bucket| bucket.count.as_i64()).collect();
    assert_eq!(counts, [Some(1), Some(1), Some(2)]);
}

#[test]
fn a_name_that_is_used_for_two_kinds_gets_a_suffix() {
    let metrics = Metrics::default();
    metrics.counter("size", &[]).add(1);
    metrics.gauge("size", &[]).set(2.0);
    metrics.gauge("size_gauge", &[]).set(4.0);
    metrics.histogram("size", &[], &[]).observe(3.0);

    let text = metrics.text();
    assert_has_line(&text, "size 1");
    assert_has_line(&text, "size_gauge 2.0");
    assert_has_line(&text, "size_gauge_gauge 4.0");
    assert_has_line(&text, "size_histogram_sum 3.0");
    parse_prometheus(&text).unwrap();
}

#[test]
fn the_lines_of_a_histogram_do_not_clash_with_other_names() {
    let metrics = Metrics::default();
    metrics.counter("latency_count", &[]).add(5);
    metrics.histogram("latency", &[], &[1.0]).observe(1.0);
    metrics.histogram("latency_histogram_sum", &[], &[1.0]).observe(1.0);

    let text = metrics.text();
    let mut names = HashSet::new();
    for line in text.lines() {
        let (name, _value) = line.rsplit_once(' ').unwrap();
        let is_new = names.insert(name);
        assert!(is_new, "`{name}` occurs twice in:\n{text}");
    }
    parse_prometheus(&text).unwrap();
}

#[test]
fn label_sets_beyond_the_limit_share_an_overflow_series() {
    const MAX_SERIES_PER_NAME: usize = 10_000;

    let metrics = Metrics::default();
    for user in 0..MAX_SERIES_PER_NAME + 100 {
        metrics.counter("visits_total", &[("user", &user.to_string())]).add(1);
    }

    // An existing series and another name are not affected by the limit.
    metrics.counter("visits_total", &[("user", "7")]).add(1);
    metrics.counter("orders_total", &[("shop", "7")]).add(1);

    let text = metrics.text();
    assert_eq!(text.matches("visits_total{user=").count(), MAX_SERIES_PER_NAME);
    assert_has_line(&text, r#"visits_total{overflow="true"} 100"#);
    assert_has_line(&text, r#"visits_total{user="7"} 2"#);
    assert_has_line(&text, r#"orders_total{shop="7"} 1"#);
}

#[test]
fn a_counter_wraps_around_on_overflow() {
    let metrics = Metrics::default();
    let hits = metrics.counter("hits_total", &[]);
    hits.add(u64::MAX);
    // In the sharded variant, another thread can use another shard, so that their sum overflows.
    thread::spawn(move || hits.add(3)).join().unwrap();

    assert_has_line(&metrics.text(), "hits_total 2");
}

#[test]
fn invalid_arguments_panic_and_create_no_series() {
    let metrics = Metrics::default();

    for name in ["", "http.requests", "2xx", "a b", "\u{e9}t\u{e9}"] {
        assert!(panic_message(|| metrics.counter(name, &[])).contains("invalid metric name"));
    }

    let with_labels = |labels| panic_message(|| metrics.counter("hits_total", labels));
    assert!(with_labels(&[("a-b", "")]).contains("invalid label `a-b`"));
    assert!(with_labels(&[("le", "")]).contains("reserved"));
    assert!(with_labels(&[("a", "1"), ("b", "1"), ("a", "2")]).contains("duplicate label `a`"));

    let with_bounds = |bounds| panic_message(|| metrics.histogram("sizes", &[], bounds));
    assert!(with_bounds(&[1.0, 1.0]).contains("strictly increasing"));
    assert!(with_bounds(&[f64::NAN]).contains("NaN"));

    assert_eq!(metrics.text(), "");
}

/// A panic hook runs before any guard is dropped, so this would deadlock if labels were validated
/// under the registry's lock.
#[test]
fn a_panic_hook_can_count_the_panic_that_an_invalid_label_causes() {
    with_timeout(|| {
        let metrics = Metrics::default();
        let shared = metrics.clone();
        set_thread_panic_hook(move || shared.counter("panics_total", &[]).add(1));

        let duplicate = [("path", "/"), ("path", "/a")];
        panic_message(|| metrics.counter("requests_total", &duplicate));
        panic_message(|| metrics.gauge("connections", &duplicate));
        panic_message(|| metrics.histogram("sizes", &duplicate, &[]));

        assert_has_line(&metrics.text(), "panics_total 3");
    });
}

#[test]
fn a_counter_works_in_the_destructor_of_a_thread_local() {
    struct CountOnDrop(Counter);

    impl Drop for CountOnDrop {
        fn drop(&mut self) {
            self.0.add(1);
        }
    }

    thread_local! {
        static LOCAL: OnceCell<CountOnDrop> = const { OnceCell::new() };
    }

    let metrics = Metrics::default();
    let counter = metrics.counter("hits_total", &[]);
    let exiting = thread::spawn(move || {
        // `LOCAL` is created before any thread-local of the counter, and so is destroyed after it.
        LOCAL.with(|local| {
            local.get_or_init(|| CountOnDrop(counter.clone()));
        });
        counter.add(1);
    });

    exiting.join().unwrap();
    assert_has_line(&metrics.text(), "hits_total 2");
}
