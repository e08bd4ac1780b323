//! Checks the keyed queue for race conditions. In most tests, one thread finishes a job by dropping
//! it while another calls the queue.
//!
//! `holds(n, scenario)` runs a scenario under every schedule with up to `n` preemptions, and fails
//! on a panic or a deadlock. It returns the number of schedules, which the tests check to be sure
//! that it explored something. `calm` runs a set-up step without preemptions, which keeps that
//! number small.

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::task::{Context, Poll, Waker};
use std::thread;

use interleave::{assert_explored, block_on, calm, holds};

use crate::lock::{JobGuard, KeyedQueue, Limits};

/// Creates a queue for `total` jobs, in which job 1 of key 'a' is running.
fn queue_with_running_job(total: usize) -> (KeyedQueue<char, u32>, JobGuard<char, u32>) {
    calm(|| {
        let queue = KeyedQueue::new(Limits { total, per_key: total });
        block_on(queue.push('a', 1)).unwrap();
        let running = block_on(queue.next()).unwrap();
        (queue, running)
    })
}

/// A job that sets a flag when it is dropped.
struct SetOnDrop(Arc<AtomicBool>);

impl Drop for SetOnDrop {
    fn drop(&mut self) {
        self.0.store(true, SeqCst);
    }
}

#[test]
fn a_job_that_arrives_while_its_key_becomes_idle_starts_after_the_previous_one_is_dropped() {
    let schedules = holds(2, || {
        let was_dropped = Arc::new(AtomicBool::new(false));
        let queue = calm(|| KeyedQueue::new(Limits::default()));
        let first = SetOnDrop(Arc::clone(&was_dropped));
        calm(|| block_on(queue.push('a', Some(first)))).unwrap();
        let running = calm(|| block_on(queue.next())).unwrap();
        let worker = thread::spawn(move || drop(running));

        block_on(queue.push('a', None)).unwrap();
        let _second = block_on(queue.next()).unwrap();
        assert!(was_dropped.load(SeqCst));
        worker.join().unwrap();
    });
    assert_explored(schedules, 11..);
}

/// The push waits for the only slot. By the time it gets the slot, the key must have free space
/// too.
#[test]
fn a_key_is_never_full_if_its_limit_equals_the_total() {
    let schedules = holds(2, || {
        let (queue, running) = queue_with_running_job(1);
        let worker = thread::spawn(move || drop(running));
        block_on(queue.push('a', 2)).unwrap();
        worker.join().unwrap();
    });
    assert_explored(schedules, 4..);
}

#[test]
fn a_push_that_races_with_close_is_either_rejected_or_runs() {
    let schedules = holds(2, || {
        let queue = KeyedQueue::new(Limits { total: 1, per_key: 1 });
        let shared = queue.clone();
        let producer = thread::spawn(move || block_on(shared.push('a', 1)).is_ok());

        queue.close();
        let ran = block_on(queue.next()).is_some();
        let accepted = producer.join().unwrap();
        assert_eq!(ran, accepted);
    });
    assert_explored(schedules, 11..);
}

#[test]
fn a_worker_stops_when_close_races_with_the_last_job() {
    let schedules = holds(2, || {
        let (queue, running) = queue_with_running_job(1);
        let worker = thread::spawn(move || drop(running));
        queue.close();
        assert!(block_on(queue.next()).is_none());
        worker.join().unwrap();
    });
    assert_explored(schedules, 11..);
}

#[test]
fn a_cancelled_worker_leaves_the_job_to_another() {
    let schedules = holds(2, || {
        let (queue, running) = queue_with_running_job(2);
        calm(|| block_on(queue.push('a', 2))).unwrap();
        let worker = thread::spawn(move || drop(running));

        // The first call to `next` is polled once and then dropped.
        let first_attempt = pin!(queue.next()).poll(&mut Context::from_waker(Waker::noop()));
        let job = match first_attempt {
            Poll::Ready(job) => job,
            Poll::Pending => block_on(queue.next()),
        };
        assert_eq!(*job.unwrap(), 2);
        worker.join().unwrap();
    });
    assert_explored(schedules, 11..);
}
