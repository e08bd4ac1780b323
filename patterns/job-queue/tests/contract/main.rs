//! Tests of the in-memory variants. The database variant is tested in `long-tests`.
//!
//! Every variant must pass the same tests, so each test file is compiled once per variant and
//! imports that variant as `super::variant`. (`#[path = "."]` finds the files in this folder.)

#![expect(clippy::duplicate_mod, reason = "the same tests run against every variant")]

use std::time::Duration;

use job_queue::lock::{JobQueue, Policy, Priority};
use tokio_test::{assert_pending, assert_ready, task::spawn};

#[path = "."]
mod channel {
    use job_queue::channel as variant;
    mod guarantees;
    mod stress;
}

#[path = "."]
mod lock {
    use job_queue::lock as variant;
    mod guarantees;
    mod stress;
}

mod mistakes;

#[test]
fn a_next_that_is_not_polled_holds_no_job_back_in_the_lock_variant() {
    let queue = JobQueue::new(Policy { capacity: 1, max_attempts: 1, retry_delay: Duration::ZERO });
    let mut forgotten = spawn(queue.next());
    let mut worker = spawn(queue.next());
    assert_pending!(forgotten.poll());
    assert_pending!(worker.poll());

    queue.try_push(Priority::High, 7).unwrap();
    assert!(worker.is_woken());
    assert_eq!(*assert_ready!(worker.poll()), 7);
}
