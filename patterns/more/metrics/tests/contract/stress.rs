//! A stress test of the metrics registry, on real threads.
//!
//! Threads create, update and export series at random, and count their updates separately.
//! Every export must include the updates that finished before it. `STRESS_SECONDS=180` makes the
//! run longer.
//!
//! `main.rs` compiles this file once per variant, and provides that variant as `super::variant`.

use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use std::time::{Duration, Instant};
use std::{env, thread};

use super::variant::Metrics;
use crate::{assert_has_line, with_timeout};

#[test]
fn random_operations_lose_no_update() {
    let seconds = env::var("STRESS_SECONDS").map_or(0.1, |text| text.parse().unwrap());
    let end = Instant::now() + Duration::from_secs_f64(seconds);

    // Short rounds, because threads only race to create a series in a new registry.
    while Instant::now() < end {
        with_timeout(run_round);
    }
}

fn run_round() {
    let metrics = Metrics::default();
    let updates = AtomicU64::new(0);

    thread::scope(|scope| {
        for _ in 0..4 {
            scope.spawn(|| run_operations(&metrics, &updates));
        }
    });

    let updates = updates.into_inner();
    let text = metrics.text();
    assert_has_line(&text, &format!(r#"hits_total{{a="1",b="2"}} {updates}"#));
    assert_has_line(&text, &format!("level {updates}.0"));
    assert_has_line(&text, &format!("sizes_count {updates}"));
}

fn run_operations(metrics: &Metrics, updates: &AtomicU64) {
    // This makes sure that `hits_total` exists before the first export.
    update(metrics, updates);

    for _ in 0..100 {
        match fastrand::u8(0..10) {
            0 => {
                let finished = updates.load(SeqCst);
                let exported = exported_hits(&metrics.text());
                assert!(exported >= finished, "an export missed an earlier update");
            }
            1 | 2 => {
                let client = fastrand::u8(0..4).to_string();
                metrics.counter("visits_total", &[("client", &client)]).add(1);
            }
            _ => update(metrics, updates),
        }
    }
}

/// Updates one series of each kind.
fn update(metrics: &Metrics, updates: &AtomicU64) {
    let mut labels = [("a", "1"), ("b", "2")];
    fastrand::shuffle(&mut labels);

    metrics.counter("hits_total", &labels).add(1);
    metrics.gauge("level", &[]).add(1.0);
    metrics.histogram("sizes", &[], &[1.0]).observe(1.0);
    updates.fetch_add(1, SeqCst);
}

fn exported_hits(text: &str) -> u64 {
    let line = text.lines().find(|line| line.starts_with("hits_total")).unwrap();
    let (_, count) = line.rsplit_once(' ').unwrap();
    count.parse().unwrap()
}
