//! Judges the exercise `busy-server`: a busy server must leave requests in the queue, run exactly
//! two at a time, and drop none, even if some of them panic.
//!
//! The runner compiles this file with the reader's `busy_server.rs`. Each scenario runs under many
//! thread schedules, and fails if one of them panics or deadlocks.

use std::sync::{Arc, Mutex};

use exercises::{Judge, Tally, block_on, handler_panics, note, role, together, until_tasks_wait};
use tokio::sync::{Semaphore, mpsc, oneshot};

use super::busy_server::serve;
use crate::require_send;

const LIMIT: usize = 2;

/// The requests that run, one in the queue, and one that the server may hold ready.
const MAX_ACCEPTED: usize = LIMIT + 2;

/// The number of requests that arrive at once.
const BURST: usize = 5;

pub(crate) fn scenarios(judge: &mut Judge) {
    judge.spawned_threads = "task";
    judge.preemptions = 0;
    judge
        .check("The queue holds one request. A client sends slow ones until it is full.", overload);
    judge.check(
        "Five requests arrive at once, and then the queue closes. Newer requests end sooner.",
        || burst(|| {}),
    );
    judge.check("Five requests arrive at once, and each ends with a panic.", || {
        burst(|| handler_panics("the request"));
    });
}

/// Fills the server, and then lets the requests end one at a time.
fn overload() {
    let (sender, queue) = mpsc::channel(1);
    let may_end = Arc::new(Semaphore::new(0));
    let started = Arc::new(Tally::default());
    let request = || {
        let may_end = Arc::clone(&may_end);
        let started = Arc::clone(&started);
        async move {
            note!("starts request {}", started.increment());
            may_end.acquire().await.unwrap().forget();
        }
    };
    let client = || {
        let mut accepted = 0;
        while sender.try_send(request()).is_ok() {
            accepted += 1;
            note!("sends request {accepted}");
            assert!(accepted <= MAX_ACCEPTED, "{accepted} requests are in, and no client waits");
            until_tasks_wait();
        }
        for ended in 0..accepted {
            let running = started.get() - ended;
            let expected = LIMIT.min(accepted - ended);
            assert!(running == expected, "{running} requests run instead of {expected}");
            note!("a request ends");
            may_end.add_permits(1);
            until_tasks_wait();
        }
        drop(sender);
    };
    together([role("client", client), role("server", || block_on(require_send(serve(queue))))]);
}

/// Queues all requests before the server starts. Each calls `finish` as its last step.
fn burst(finish: fn()) {
    let (sender, queue) = mpsc::channel(BURST);
    // Each running request has a sender here, which ends it.
    let running = Arc::new(Mutex::new(Vec::new()));
    for number in 1..=BURST {
        let running = Arc::clone(&running);
        let request = async move {
            note!("starts request {number}");
            let (end, may_end) = oneshot::channel();
            running.lock().unwrap().push((number, end));
            if may_end.await.is_ok() {
                finish();
            }
        };
        sender.try_send(request).unwrap();
    }
    let client = || {
        until_tasks_wait();
        let taken = sender.capacity();
        assert!(taken <= LIMIT + 1, "the server takes {taken} requests from the queue");
        note!("closes the queue");
        drop(sender);
        for left in (1..=BURST).rev() {
            until_tasks_wait();
            let mut running = running.lock().unwrap();
            let expected = LIMIT.min(left);
            assert!(
                running.len() == expected,
                "{} requests run instead of {expected}",
                running.len()
            );
            let (number, end) = running.pop().unwrap();
            assert!(end.send(()).is_ok(), "request {number} is cancelled before its end");
            note!("request {number} ends");
        }
    };
    together([role("client", client), role("server", || block_on(serve(queue)))]);
}
