//! Tests of when a failure detector suspects a node, and when it must not.
//!
//! A detector takes the time as an argument, so the tests advance a counter in units of `STEP` and
//! never wait.

use std::time::Duration;

use failure_detector::Detector;

/// The tests check once per step.
const STEP: Duration = Duration::from_millis(100);
const TIMEOUT: Duration = STEP.saturating_mul(10);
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
        let mut observer = Self { detector: Detector::new(TIMEOUT), now: Duration::ZERO };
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
    let mut detector = Detector::new(TIMEOUT);
    let start = Duration::from_secs(1 << 40);

    for _ in 0..3 {
        let has_recovered = detector.heartbeat(1, start);
        assert!(!has_recovered);
        assert!(detector.check(start).is_empty());
    }
    assert!(detector.check(start + STEP).is_empty());
}

#[test]
#[should_panic(expected = "not zero")]
fn a_timeout_of_zero_is_rejected() {
    Detector::<u32>::new(Duration::ZERO);
}
