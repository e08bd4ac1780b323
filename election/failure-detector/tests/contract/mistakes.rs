//! Well-known bugs in failure detectors. Each test passes by showing the wrong outcome.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use failure_detector::Detector;

/// A monitor as it is often written at first. Nodes send a heartbeat every second, and any node
/// that has been silent for more than a second has failed. Times are in milliseconds.
#[derive(Default)]
struct NaiveMonitor {
    last_heartbeat: BTreeMap<&'static str, u64>,
    failure_counts: BTreeMap<&'static str, u32>,
}

impl NaiveMonitor {
    fn heartbeat(&mut self, node: &'static str, now: u64) {
        self.last_heartbeat.insert(node, now);
    }

    fn check(&mut self, now: u64) -> Vec<&'static str> {
        let mut failed = Vec::new();
        for (&node, &last_heartbeat) in &self.last_heartbeat {
            if now - last_heartbeat > 1_000 {
                *self.failure_counts.entry(node).or_default() += 1;
                failed.push(node);
            }
        }
        failed
    }
}

/// The monitor does not remember what it has reported, so the failure handler runs on every check.
/// Report only the change from alive to suspected.
#[test]
fn a_dead_node_is_reported_on_every_check() {
    let mut monitor = NaiveMonitor::default();
    monitor.heartbeat("db-1", 0);

    let mut reports = 0;
    for second in 1..=60 {
        reports += monitor.check(second * 1_000).len();
    }
    assert_eq!(reports, 59, "every check but the first reports the node");
}

/// The timeout equals the heartbeat interval, so a heartbeat that is 10 ms late looks like a crash.
/// Use a timeout of several intervals.
#[test]
fn a_slightly_late_heartbeat_counts_as_a_failure() {
    let mut monitor = NaiveMonitor::default();
    monitor.heartbeat("db-1", 0);

    let failed = monitor.check(1_005);
    monitor.heartbeat("db-1", 1_010);
    assert_eq!(failed, ["db-1"]);
}

/// The failure count is never reset, so a healthy node with three late heartbeats in a year reaches
/// a limit of three failures. Reset the count on every heartbeat.
#[test]
fn failures_that_are_never_reset_add_up_on_a_healthy_node() {
    const MONTH: u64 = 30 * 24 * 60 * 60 * 1_000;

    let mut monitor = NaiveMonitor::default();
    for month in [1, 5, 9] {
        monitor.heartbeat("db-1", month * MONTH);
        monitor.check(month * MONTH + 1_005);
        monitor.heartbeat("db-1", month * MONTH + 1_010);
    }
    assert_eq!(monitor.failure_counts["db-1"], 3);
}

/// A temporary in the head of a `for` loop lives until the loop ends, and so does this mutex guard.
/// A handler that locks the detector deadlocks. Store the result of `check` in a variable first.
#[test]
fn the_failure_handler_runs_while_the_detector_is_locked() {
    let mut detector = Detector::new(Duration::from_secs(4));
    detector.heartbeat("db-1", Duration::ZERO);
    let detector = Mutex::new(detector);

    let mut handler_would_deadlock = false;
    for second in 1..=5 {
        for _node in detector.lock().unwrap().check(Duration::from_secs(second)) {
            handler_would_deadlock = detector.try_lock().is_err();
        }
    }
    assert!(handler_would_deadlock);
}
