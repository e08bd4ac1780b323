//! A failure detector that suspects a node after a fixed time without a heartbeat.
//!
//! The observer may be the one that was paused, and then it has missed heartbeats through no fault
//! of the nodes. It notices this from a long gap between checks, and does not count that time.

use std::collections::BTreeMap;
use std::time::Duration;

/// Tracks the heartbeats of nodes and reports the ones that have gone silent.
///
/// It has no clock. Pass the time of any monotonic clock as `now`, such as `start.elapsed()`.
#[derive(Clone, Debug)]
pub struct Detector<Id> {
    timeout: Duration,
    last_check: Duration,
    nodes: BTreeMap<Id, Status>,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Status {
    Alive { last_heartbeat: Duration },
    Suspected,
}

impl<Id: Ord + Clone> Detector<Id> {
    /// Creates a detector that suspects a node after `timeout` without a heartbeat.
    ///
    /// # Panics
    ///
    /// If `timeout` is zero.
    #[track_caller]
    pub fn new(timeout: Duration) -> Self {
        assert!(!timeout.is_zero(), "use a timeout of several heartbeat intervals, not zero");
        Self { timeout, last_check: Duration::ZERO, nodes: BTreeMap::new() }
    }

    /// Records a heartbeat, and returns `true` if the node was suspected until now.
    ///
    /// The first heartbeat of a node starts monitoring it.
    pub fn heartbeat(&mut self, id: Id, now: Duration) -> bool {
        let previous = self.nodes.insert(id, Status::Alive { last_heartbeat: now });
        previous == Some(Status::Suspected)
    }

    /// Returns the nodes that have become suspected since the previous check.
    ///
    /// Call this at least four times per timeout. Any longer gap counts as a pause of the observer,
    /// so checking less often delays detection.
    pub fn check(&mut self, now: Duration) -> Vec<Id> {
        let since_last_check = now.saturating_sub(self.last_check);
        let pause = since_last_check.saturating_sub(self.timeout / 4);
        self.last_check = now;

        let mut suspects = Vec::new();
        for (id, status) in &mut self.nodes {
            let Status::Alive { last_heartbeat } = status else { continue };
            // Moving the heartbeat forward takes the pause out of the node's silence.
            *last_heartbeat = last_heartbeat.saturating_add(pause).min(now);

            let silence = now.saturating_sub(*last_heartbeat);
            if silence > self.timeout {
                *status = Status::Suspected;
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
