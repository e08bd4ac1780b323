//! The workers of a simulation wait for each other after every round. The first round goes well,
//! but then they sometimes hang.
//!
//! Fix the barrier, so that it can be used again and again.

use std::sync::{Condvar, Mutex};

pub struct Barrier {
    workers: usize,
    state: Mutex<State>,
    all_arrived: Condvar,
}

#[derive(Default)]
struct State {
    arrived: usize,
}

impl Barrier {
    pub fn new(workers: usize) -> Self {
        Self { workers, state: Mutex::default(), all_arrived: Condvar::new() }
    }

    /// Blocks until all workers have called it.
    pub fn wait(&self) {
        let mut state = self.state.lock().unwrap();
        state.arrived += 1;
        if state.arrived == self.workers {
            state.arrived = 0;
            self.all_arrived.notify_all();
        }
        while state.arrived != 0 {
            state = self.all_arrived.wait(state).unwrap();
        }
    }
}
