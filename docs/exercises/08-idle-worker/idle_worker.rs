//! Two workers take jobs from one queue. There is enough to do, and yet only one job runs at a
//! time.
//!
//! Fix it, so that a worker that is free starts the next job.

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
    while let Some(job) = queue.lock().unwrap().pop_front() {
        job();
    }
}
