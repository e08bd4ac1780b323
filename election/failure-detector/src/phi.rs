//! The phi accrual failure detector (Hayashibara et al., 2004), which adapts to each node.
//!
//! It estimates the mean and variance of the intervals between a node's heartbeats. Phi says how
//! unusual the current silence is: if the intervals are normally distributed, one in ten is long
//! enough to reach phi 1, one in a hundred reaches phi 2, and so on.
//!
//! The observer may be the one that was paused. It notices this from a long gap between checks, and
//! does not count that time.

use std::collections::BTreeMap;
use std::time::Duration;

/// The weight of the newest interval in the moving mean and variance.
const SMOOTHING: f64 = 0.05;

/// Tracks the heartbeats of nodes and reports the ones that have gone silent.
///
/// It has no clock. Pass the time of any monotonic clock as `now`, such as `start.elapsed()`.
#[derive(Clone, Debug)]
pub struct Detector<Id> {
    threshold: f64,
    heartbeat_interval: Duration,
    last_check: Duration,
    nodes: BTreeMap<Id, Node>,
}

#[derive(Clone, Copy, Debug)]
struct Node {
    last_heartbeat: Duration,
    is_suspected: bool,
    intervals: Intervals,
}

/// Moving statistics of the time between heartbeats, in seconds.
#[derive(Clone, Copy, Debug)]
struct Intervals {
    mean: f64,
    variance: f64,
}

impl<Id: Ord + Clone> Detector<Id> {
    /// Creates a detector that suspects a node once its phi exceeds `threshold`, commonly 8.
    ///
    /// `heartbeat_interval` is how often nodes are meant to send a heartbeat.
    ///
    /// # Panics
    ///
    /// If `threshold` is not a positive, finite number, or if `heartbeat_interval` is zero.
    pub fn new(threshold: f64, heartbeat_interval: Duration) -> Self {
        assert!(threshold.is_finite() && threshold > 0.0, "use a positive threshold, such as 8");
        assert!(!heartbeat_interval.is_zero(), "use a heartbeat interval greater than zero");
        Self { threshold, heartbeat_interval, last_check: Duration::ZERO, nodes: BTreeMap::new() }
    }

    /// Records a heartbeat, and returns `true` if the node was suspected until now.
    ///
    /// The first heartbeat of a node starts monitoring it.
    pub fn heartbeat(&mut self, id: Id, now: Duration) -> bool {
        let node = self.nodes.entry(id).or_insert(Node {
            last_heartbeat: now,
            is_suspected: false,
            intervals: Intervals::initial_guess(self.heartbeat_interval),
        });

        // Several heartbeats between two checks were queued somewhere and have arrived in a burst.
        // The gaps between them say nothing about the node.
        let is_first_since_check = node.last_heartbeat < self.last_check;
        if is_first_since_check {
            node.intervals.record(now.saturating_sub(node.last_heartbeat));
        }

        let was_suspected = node.is_suspected;
        node.is_suspected = false;
        node.last_heartbeat = now;
        was_suspected
    }

    /// Returns the nodes that have become suspected since the previous check.
    ///
    /// Call this at least twice per heartbeat interval. Any longer gap counts as a pause of the
    /// observer, so checking less often delays detection.
    pub fn check(&mut self, now: Duration) -> Vec<Id> {
        let since_last_check = now.saturating_sub(self.last_check);
        let pause = since_last_check.saturating_sub(self.heartbeat_interval / 2);
        self.last_check = now;

        let mut suspects = Vec::new();
        for (id, node) in &mut self.nodes {
            if node.is_suspected {
                continue;
            }
            // Moving the heartbeat forward takes the pause out of the node's silence.
            node.last_heartbeat = node.last_heartbeat.saturating_add(pause).min(now);

            let silence = now.saturating_sub(node.last_heartbeat);
            if node.intervals.phi(silence) > self.threshold {
                node.is_suspected = true;
                suspects.push(id.clone());
            }
        }
        suspects
    }

    /// Stops monitoring a node, for example because it has left the cluster.
    pub fn remove(&mut self, id: &Id) {
        self.nodes.remove(id);
    }
}

impl Intervals {
    fn initial_guess(heartbeat_interval: Duration) -> Self {
        let mean = heartbeat_interval.as_secs_f64();
        Self { mean, variance: (mean / 2.0).powi(2) }
    }

    fn record(&mut self, interval: Duration) {
        // The cap keeps one long outage from making the detector slow afterwards.
        let difference = (interval.as_secs_f64() - self.mean).min(4.0 * self.standard_deviation());
        self.mean += SMOOTHING * difference;
        self.variance = (1.0 - SMOOTHING) * (self.variance + SMOOTHING * difference * difference);
    }

    /// Returns `-log10(p)`, where `p` is the probability that an interval is longer than `silence`.
    fn phi(&self, silence: Duration) -> f64 {
        let z_score = (silence.as_secs_f64() - self.mean) / self.standard_deviation();
        // This is the logistic approximation of the normal distribution: p = 1 / (1 + odds).
        let odds = (z_score * (1.5976 + 0.070_566 * z_score * z_score)).exp();
        (1.0 + odds).log10()
    }

    fn standard_deviation(&self) -> f64 {
        // Without a floor, a perfectly regular node would be suspected at its first small delay.
        self.variance.sqrt().max(self.mean / 4.0)
    }
}
