//! Solves the exercise `idle-worker`: two workers that run jobs from a shared queue.
//!
//! A worker takes its next job in a statement of its own, which releases the lock before the job
//! runs. The other worker can therefore take a job in the meantime.

use std::collections::VecDeque;
use std::sync::Mutex;
use std::thread;

pub type Job = Box<dyn FnOnce() + Send>;

/// Runs the jobs on two workers, and returns when all have finished.
pub fn run_all(jobs: Vec<Job>) {
    // A `VecDeque` is like a `Vec` that can also be popped at the front.
    let queue = Mutex::new(VecDeque::from(jobs));
    // Threads in a scope can borrow local variables. The scope waits for them at its end.
    thread::scope(|scope| {
        scope.spawn(|| work(&queue));
        scope.spawn(|| work(&queue));
    });
}

fn work(queue: &Mutex<VecDeque<Job>>) {
    loop {
        let next = queue.lock().unwrap().pop_front(); // The guard is dropped here.
        match next {
            Some(job) => job(),
            None => return,
        }
    }
}
