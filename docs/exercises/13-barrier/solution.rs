//! Solves the exercise `barrier`: a barrier that can be reused.
//!
//! A worker waits for the round number to change. Unlike the count of arrivals, that number never
//! returns to an earlier value, so a slow waiter cannot miss the end of its round.

use std::sync::{Condvar, Mutex};

pub struct Barrier {
    workers: usize,
    state: Mutex<State>,
    all_arrived: Condvar,
}

#[derive(Default)]
struct State {
    arrived: usize,
    round: u64,
}

impl Barrier {
    pub fn new(workers: usize) -> Self {
        Self { workers, state: Mutex::default(), all_arrived: Condvar::new() }
    }

    /// Blocks until all workers have called it.
    pub fn wait(&self) {
        let mut state = self.state.lock().unwrap();
        let round = state.round;
        state.arrived += 1;
        if state.arrived == self.workers {
            state.arrived = 0;
            state.round += 1;
            self.all_arrived.notify_all();
        }
        while state.round == round {
            state = self.all_arrived.wait(state).unwrap();
        }
    }
}
