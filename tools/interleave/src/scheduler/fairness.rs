//! Keeps a thread from starving while others spin or hand work back and forth, as the time slices of
//! an operating system do.
//!
//! It counts the steps in which a thread was ready, not the steps since it last ran. A thread that
//! wants a mutex which another keeps taking is ready only now and then, and gets its turn at one of
//! those moments.

#[derive(Debug, Default)]
pub(super) struct Fairness {
    /// How often each thread was ready but not chosen since it last ran.
    passed_over: Vec<usize>,
    /// The number of steps since a starving thread was last given a turn.
    slice: usize,
}

impl Fairness {
    /// Returns the ready thread that was passed over most often, if that happened `time_slice` times.
    /// It then keeps running for a whole slice, even if others are starving too.
    pub(super) fn starving(&mut self, ready: &[usize], time_slice: usize) -> Option<usize> {
        if self.slice < time_slice {
            return None;
        }
        let count = |thread: &usize| self.passed_over.get(*thread).copied().unwrap_or(0);
        let thread = ready.iter().copied().filter(|thread| count(thread) >= time_slice);
        let thread = thread.max_by_key(count)?;
        self.slice = 0;
        Some(thread)
    }

    /// Counts a step in which `chosen` runs.
    pub(super) fn count(&mut self, ready: &[usize], chosen: usize) {
        self.slice += 1;
        for &thread in ready {
            if thread >= self.passed_over.len() {
                self.passed_over.resize(thread + 1, 0);
            }
            let count = &mut self.passed_over[thread];
            *count = if thread == chosen { 0 } else { *count + 1 };
        }
    }
}
