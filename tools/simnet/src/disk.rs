//! A simulated disk. It completes one write at a time, in order, each after a random delay.

use std::collections::VecDeque;
use std::ops::RangeInclusive;
use std::time::Duration;

use crate::clock::{Micros, micros};
use crate::process::Process;
use crate::rng::Rng;

pub(crate) struct Disk<P: Process> {
    /// The contents that survive a crash.
    pub(crate) durable: P::Disk,
    /// The writes that are not durable yet, oldest first.
    pending: VecDeque<P::Write>,
    /// When the last pending write completes.
    busy_until: Micros,
    /// How long one write takes.
    pub(crate) delay: RangeInclusive<Duration>,
}

impl<P: Process> Disk<P> {
    pub(crate) fn new() -> Self {
        Self {
            durable: P::Disk::default(),
            pending: VecDeque::new(),
            busy_until: 0,
            delay: Duration::ZERO..=Duration::ZERO,
        }
    }

    /// Queues a write, and returns the time at which it becomes durable.
    pub(crate) fn write(&mut self, now: Micros, write: P::Write, rng: &mut Rng) -> Micros {
        self.pending.push_back(write);
        self.busy_until = self.busy_until.max(now) + micros(rng.duration(&self.delay));
        self.busy_until
    }

    /// Makes the oldest pending write durable.
    pub(crate) fn complete_write(&mut self) {
        if let Some(write) = self.pending.pop_front() {
            P::persist(&mut self.durable, write);
        }
    }

    /// Keeps a random prefix of the pending writes, and returns the number of writes that are lost.
    pub(crate) fn crash(&mut self, rng: &mut Rng) -> usize {
        let survivors = rng.below(self.pending.len() as u64 + 1);
        for _ in 0..survivors {
            self.complete_write();
        }
        self.busy_until = 0;
        let lost = self.pending.len();
        self.pending.clear();
        lost
    }
}
