//! The simulated network: which links are cut, and how the others delay, lose and duplicate.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::time::Duration;

use crate::clock::{Micros, micros};
use crate::process::NodeId;
use crate::rng::Rng;

/// The quality of the connection from one node to another.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Link {
    delay: RangeInclusive<Duration>,
    loss_permille: u32,
    duplication_permille: u32,
}

impl Link {
    /// Creates a link that delivers every message after a random delay from this range.
    ///
    /// Each message gets its own delay, so messages can be reordered.
    pub fn with_delay(delay: RangeInclusive<Duration>) -> Self {
        Self { delay, loss_permille: 0, duplication_permille: 0 }
    }

    /// Makes the link lose `permille` of every 1,000 messages.
    #[must_use]
    pub fn loss(self, permille: u32) -> Self {
        Self { loss_permille: permille, ..self }
    }

    /// Makes the link deliver `permille` of every 1,000 messages twice, with independent delays.
    #[must_use]
    pub fn duplication(self, permille: u32) -> Self {
        Self { duplication_permille: permille, ..self }
    }
}

impl Default for Link {
    /// Returns a healthy local network, with a delay of one to two milliseconds.
    fn default() -> Self {
        Self::with_delay(Duration::from_millis(1)..=Duration::from_millis(2))
    }
}

/// The arrival times of the copies of one message.
pub(crate) enum Delivery {
    Lost,
    Once(Micros),
    Twice(Micros, Micros),
}

/// All links. They are directed, and identified by their sender and their receiver.
#[derive(Debug, Default)]
pub(crate) struct Network {
    default_link: Link,
    overrides: BTreeMap<(NodeId, NodeId), Link>,
    cuts: BTreeSet<(NodeId, NodeId)>,
}

impl Network {
    pub(crate) fn set_all(&mut self, link: Link) {
        self.default_link = link;
        self.overrides.clear();
    }

    pub(crate) fn set(&mut self, from: NodeId, to: NodeId, link: Link) {
        self.overrides.insert((from, to), link);
    }

    pub(crate) fn cut(&mut self, from: NodeId, to: NodeId) {
        self.cuts.insert((from, to));
    }

    pub(crate) fn heal(&mut self) {
        self.cuts.clear();
    }

    pub(crate) fn is_cut(&self, from: NodeId, to: NodeId) -> bool {
        self.cuts.contains(&(from, to))
    }

    /// Decides whether and when a message that is sent at `now` arrives.
    pub(crate) fn route(&self, now: Micros, from: NodeId, to: NodeId, rng: &mut Rng) -> Delivery {
        let link = self.overrides.get(&(from, to)).unwrap_or(&self.default_link);

        // Every message draws four numbers, so changing one rate does not affect later messages.
        let is_lost = rng.chance(link.loss_permille);
        let is_duplicated = rng.chance(link.duplication_permille);
        let first = now + micros(rng.duration(&link.delay));
        let second = now + micros(rng.duration(&link.delay));

        if is_lost {
            Delivery::Lost
        } else if is_duplicated {
            Delivery::Twice(first, second)
        } else {
            Delivery::Once(first)
        }
    }
}
