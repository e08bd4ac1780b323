//! Tests of when a failure detector suspects a node, and when it must not.
//!
//! A detector takes the time as an argument, so the tests advance a counter in units of `STEP` and
//! never wait.
//!
//! `main.rs` compiles this file once per variant. It provides that variant as `super::variant`, and
//! `super::new_detector`, whose detector notices a crash within about ten steps.

use std::time::Duration;

use super::new_detector;
use super::variant::Detector;
use crate::STEP;

/// A silent node must be suspected by this step at the latest.
const LATEST_STEP: u32 = 11;

/// A node that the detector reported, and the step of `Observer::run` in which it did.
#[derive(Debug)]
struct Suspicion {
    node: u32,
    step: u32,
}

/// A detector and its clock.
struct Observer {
    detector: Detector<u32>,
    now: Duration,
}

impl Observer {
    /// Creates an observer that has received regular heartbeats from `nodes` for a while.
    fn monitoring(nodes: &[u32]) -> Self {
        let mut observer = Self { detector: new_detector(), now: Duration::ZERO };
        let suspicions = observer.run(100, nodes);
        assert!(suspicions.is_empty(), "{suspicions:?}");
        observer
    }

    /// In each step, receives a heartbeat from the `alive` nodes and then checks.
    fn run(&mut self, steps: u32, alive: &[u32]) -> Vec<Suspicion> {
        let mut suspicions = Vec::new();
        for step in 0..steps {
            for &node in alive {
                self.detector.heartbeat(node, self.now);
            }
            for node in self.detector.check(self.now) {
                suspicions.push(Suspicion { node, step });
            }
            self.now += STEP;
        }
        suspicions
    }
}

#[test]
fn a_silent_node_is_reported_once_and_so_is_its_recovery() {
    let mut observer = Observer::monitoring(&[1, 2]);
    let has_recovered = observer.detector.heartbeat(1, observer.now);
    assert!(!has_recovered, "node 1 was not suspected");

    let suspicions = observer.run(100, &[1]);
    assert!(
        matches!(suspicions[..], [Suspicion { node: 2, step: ..=LATEST_STEP }]),
        "{suspicions:?}"
    );

    let has_recovered = observer.detector.heartbeat(2, observer.now);
    assert!(has_recovered);
    let has_recovered_again = observer.detector.heartbeat(2, observer.now);
    assert!(!has_recovered_again);

    let suspicions = observer.run(10, &[1, 2]);
    assert!(suspicions.is_empty(), "{suspicions:?}");
}

#[test]
fn a_pause_of_the_observer_does_not_count_against_any_node() {
    let mut observer = Observer::monitoring(&[1, 2]);
    observer.now += 1_000 * STEP;
    let suspicions = observer.run(1, &[]);
    assert!(suspicions.is_empty(), "{suspicions:?}");

    // Node 2 has really crashed during the pause.
    let suspicions = observer.run(20, &[1]);
    assert!(matches!(suspicions[..], [Suspicion { node: 2, .. }]), "{suspicions:?}");
}

#[test]
fn a_burst_of_queued_heartbeats_does_not_change_the_detection_time() {
    let mut observer = Observer::monitoring(&[1]);

    // The observer is paused, and then receives all the heartbeats of that time almost at once.
    observer.now += 1_000 * STEP;
    for _ in 0..1_000 {
        observer.detector.heartbeat(1, observer.now);
        observer.now += STEP / 10_000;
    }

    let suspicions = observer.run(100, &[]);
    assert!(
        matches!(suspicions[..], [Suspicion { node: 1, step: 2..=LATEST_STEP }]),
        "{suspicions:?}"
    );
}

#[test]
fn a_node_that_slows_down_causes_few_false_alarms() {
    let mut observer = Observer::monitoring(&[1]);

    // The node now sends a heartbeat in only one step out of five.
    let mut false_alarms = 0;
    for _ in 0..200 {
        false_alarms += observer.run(1, &[1]).len();
        false_alarms += observer.run(4, &[]).len();
    }
    assert!(false_alarms < 10, "{false_alarms} false alarms");
}

#[test]
fn a_removed_node_is_not_reported() {
    let mut observer = Observer::monitoring(&[1]);
    observer.detector.remove(&1);

    let suspicions = observer.run(100, &[]);
    assert!(suspicions.is_empty(), "{suspicions:?}");
    let has_recovered = observer.detector.heartbeat(1, observer.now);
    assert!(!has_recovered, "node 1 was not suspected");
}

#[test]
fn the_clock_may_start_anywhere_and_repeat_a_value() {
    let mut detector = new_detector();
    let start = Duration::from_secs(1 << 40);

    for _ in 0..3 {
        let has_recovered = detector.heartbeat(1, start);
        assert!(!has_recovered);
        assert!(detector.check(start).is_empty());
    }
    assert!(detector.check(start + STEP).is_empty());
}
