//! One test per guarantee. Time is just a number here, so nothing waits.

use std::time::Duration;

use super::new_detector;
use super::variant::Detector;
use crate::STEP;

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
    assert!(!observer.detector.heartbeat(1, observer.now));

    let suspicions = observer.run(100, &[1]);
    assert!(matches!(suspicions[..], [Suspicion { node: 2, step: ..=11 }]), "{suspicions:?}");

    assert!(observer.detector.heartbeat(2, observer.now));
    assert!(!observer.detector.heartbeat(2, observer.now));
    assert!(observer.run(10, &[1, 2]).is_empty());
}

#[test]
fn a_pause_of_the_observer_does_not_count_against_any_node() {
    let mut observer = Observer::monitoring(&[1, 2]);
    observer.now += 1_000 * STEP;
    assert!(observer.run(1, &[]).is_empty());

    // Node 2 has really crashed during the pause.
    let suspicions = observer.run(20, &[1]);
    assert!(matches!(suspicions[..], [Suspicion { node: 2, .. }]), "{suspicions:?}");
}

#[test]
fn a_burst_of_queued_heartbeats_does_not_change_the_detection_time() {
    let mut observer = Observer::monitoring(&[1]);
    observer.now += 1_000 * STEP;
    for _ in 0..1_000 {
        observer.detector.heartbeat(1, observer.now);
        observer.now += STEP / 10_000;
    }

    let suspicions = observer.run(100, &[]);
    assert!(matches!(suspicions[..], [Suspicion { node: 1, step: 2..=11 }]), "{suspicions:?}");
}

#[test]
fn a_node_that_slows_down_causes_few_false_alarms() {
    let mut observer = Observer::monitoring(&[1]);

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

    assert!(observer.run(100, &[]).is_empty());
    assert!(!observer.detector.heartbeat(1, observer.now));
}

#[test]
fn the_clock_may_start_anywhere_and_repeat_a_value() {
    let mut detector = new_detector();
    let start = Duration::from_secs(1 << 40);

    for _ in 0..3 {
        assert!(!detector.heartbeat(1, start));
        assert!(detector.check(start).is_empty());
    }
    assert!(detector.check(start + STEP).is_empty());
}
