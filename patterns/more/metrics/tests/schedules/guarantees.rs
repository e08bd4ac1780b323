//! Checks the metrics registry for race conditions between lookups, updates and exports.
//!
//! `holds(n, scenario)` runs a scenario under every schedule with up to `n` preemptions, and fails
//! on a panic or a deadlock. It returns the number of schedules, which the tests check to be sure
//! that it explored something.
//!
//! `main.rs` compiles this file once per variant, and provides that variant as `super::variant`.

use std::thread::{self, JoinHandle};

use interleave::{assert_explored, holds};

use super::variant::Metrics;
use crate::write_locks;

/// Calls `run` on another thread, with a clone of the registry.
fn spawn(metrics: &Metrics, run: fn(&Metrics)) -> JoinHandle<()> {
    let metrics = metrics.clone();
    thread::spawn(move || run(&metrics))
}

#[test]
fn two_threads_that_create_the_same_counter_share_it() {
    let schedules = holds(2, || {
        let metrics = Metrics::default();
        let other = spawn(&metrics, |metrics| metrics.counter("hits_total", &[]).add(1));
        metrics.counter("hits_total", &[]).add(2);
        // This export can overlap with the other thread's lookup and update.
        metrics.text();

        other.join().unwrap();
        assert!(metrics.text().contains("hits_total 3"));
    });
    assert_explored(schedules, 11..);
}

#[test]
fn concurrent_additions_to_a_gauge_are_not_lost() {
    let schedules = holds(2, || {
        let metrics = Metrics::default();
        let other = spawn(&metrics, |metrics| metrics.gauge("level", &[]).add(1.0));
        metrics.gauge("level", &[]).add(2.0);

        other.join().unwrap();
        assert!(metrics.text().contains("level 3.0"));
    });
    assert_explored(schedules, 11..);
}

#[test]
fn looking_up_an_existing_series_takes_no_write_lock_in_any_label_order() {
    // This scenario has one caller, so it needs no preemptions.
    holds(0, || {
        let metrics = Metrics::default();
        let look_up = |labels: &[(&str, &str)]| {
            metrics.counter("requests_total", labels);
            metrics.gauge("connections", labels);
            metrics.histogram("request_seconds", labels, &[]);
        };
        look_up(&[("path", "/"), ("status", "200")]);

        let before = write_locks::count();
        look_up(&[("path", "/"), ("status", "200")]);
        look_up(&[("status", "200"), ("path", "/")]);
        assert_eq!(write_locks::count(), before);
    });
}
