//! The checker's replacement for `std::sync::Barrier`.
//!
//! Arrivals are numbered across all rounds, so the barrier never needs a reset. A thread waits until the
//! count reaches the next multiple of the number of threads. Only one thread runs at a time, so the
//! counter is atomic only to make the barrier `Sync`.

use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use super::switch_point;
use super::waiters::Waiters;

/// The checker's [`std::sync::Barrier`].
#[derive(Debug)]
pub struct Barrier {
    threads: usize,
    /// The number of calls of `wait` so far, in all rounds.
    arrivals: AtomicUsize,
    waiters: Waiters,
}

impl Barrier {
    /// Creates a barrier that blocks until this number of threads have arrived.
    pub const fn new(threads: usize) -> Self {
        Self { threads, arrivals: AtomicUsize::new(0), waiters: Waiters::new() }
    }

    /// Blocks until all threads of this round have arrived. The last one is the leader.
    pub fn wait(&self) -> BarrierWaitResult {
        switch_point(); // The checker may run other threads here.
        let arrival = self.arrivals.fetch_add(1, Relaxed) + 1;
        let last_of_round = arrival.next_multiple_of(self.threads.max(1));
        let is_leader = arrival == last_of_round;
        if is_leader {
            self.waiters.wake_all();
        }

        self.waiters.wait(|| (self.arrivals.load(Relaxed) >= last_of_round).then_some(()));
        BarrierWaitResult(is_leader)
    }
}

/// The checker's [`std::sync::BarrierWaitResult`].
#[derive(Debug)]
pub struct BarrierWaitResult(bool);

impl BarrierWaitResult {
    /// Returns true for exactly one thread of each round.
    pub fn is_leader(&self) -> bool {
        self.0
    }
}
