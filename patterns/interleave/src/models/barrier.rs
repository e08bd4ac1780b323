//! `std::sync::Barrier`.

use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use super::waiters::{Waiters, step};

/// The checker's [`std::sync::Barrier`].
#[derive(Debug)]
pub struct Barrier {
    threads: usize,
    /// The number of calls of `wait` so far, in all rounds.
    arrivals: AtomicUsize,
    waiters: Waiters,
}

impl Barrier {
    pub const fn new(threads: usize) -> Self {
        Self { threads, arrivals: AtomicUsize::new(0), waiters: Waiters::new() }
    }

    pub fn wait(&self) -> BarrierWaitResult {
        step();
        let arrival = self.arrivals.fetch_add(1, Relaxed) + 1;
        let last_of_round = arrival.next_multiple_of(self.threads.max(1));
        if arrival == last_of_round {
            self.waiters.wake_all();
        }
        self.waiters.wait(|| (self.arrivals.load(Relaxed) >= last_of_round).then_some(()));
        BarrierWaitResult(arrival == last_of_round)
    }
}

/// The checker's [`std::sync::BarrierWaitResult`].
#[derive(Debug)]
pub struct BarrierWaitResult(bool);

impl BarrierWaitResult {
    pub fn is_leader(&self) -> bool {
        self.0
    }
}
