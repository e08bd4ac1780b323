//! A stress test of the actor: callers on real threads send, call and cancel at random, and in some
//! rounds the actor panics.
//!
//! Rounds repeat for a tenth of a second. Set `STRESS_SECONDS=180` for a longer run.

use std::env;
use std::time::{Duration, Instant};

use actor::{Actor, Handle, Stopped, spawn};
use tokio::task::{JoinSet, yield_now};
use tokio::time::timeout;

const CAPACITY: usize = 2;
const CALLERS: usize = 4;
/// The number of random operations per caller. Their messages are numbered from 1.
const OPERATIONS: u32 = 20;
/// The number of each caller's final message, which is never cancelled.
const FINAL_NUMBER: u32 = OPERATIONS + 1;

/// Checks the order of each caller's messages, and that no handler was interrupted.
#[derive(Default)]
struct Checker {
    /// The number of the last message from each caller.
    last: [u32; CALLERS],
    /// Set while a handler runs, so it stays set if one is interrupted.
    is_half_changed: bool,
    /// Set once a message arrives out of order or finds the state half changed.
    is_broken: bool,
    /// The handler panics when it gets a message with this number.
    panics_at: Option<u32>,
}

struct Message {
    caller: usize,
    number: u32,
}

impl Actor for Checker {
    type Message = Message;
    type Reply = Message;

    async fn handle(&mut self, message: Message) -> Message {
        let is_out_of_order = message.number <= self.last[message.caller];
        self.is_broken |= self.is_half_changed || is_out_of_order;

        self.is_half_changed = true;
        if fastrand::bool() {
            yield_now().await;
        }
        if self.panics_at == Some(message.number) {
            // Unlike `panic!`, this prints nothing.
            std::panic::resume_unwind(Box::new("on purpose"));
        }
        self.last[message.caller] = message.number;
        self.is_half_changed = false;
        message
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn random_operations_keep_the_order_and_never_hang() {
    let seconds = env::var("STRESS_SECONDS").map_or(0.1, |text| text.parse().unwrap());
    let end = Instant::now() + Duration::from_secs_f64(seconds);

    // Short rounds, because the end of an actor is where callers can be left waiting.
    while Instant::now() < end {
        timeout(Duration::from_mins(1), run_round()).await.expect("a caller or the actor hangs");
    }
}

async fn run_round() {
    let panics_at = fastrand::bool().then(|| fastrand::u32(1..=OPERATIONS));
    let (checker, finished) = spawn(Checker { panics_at, ..Checker::default() }, CAPACITY);
    let mut callers = JoinSet::new();
    for caller in 0..CALLERS {
        callers.spawn(run_operations(checker.clone(), caller));
    }
    drop(checker);

    let results = callers.join_all().await;
    let Ok(checker) = finished.await else {
        assert!(panics_at.is_some(), "the actor stopped without a reason");
        return;
    };
    assert_eq!(results, [Ok(()); CALLERS]);
    assert!(!checker.is_broken, "a message was reordered, or a handler was interrupted");
    assert!(!checker.is_half_changed, "the last handler was interrupted");
    assert_eq!(checker.last, [FINAL_NUMBER; CALLERS], "the last messages were not handled");
}

async fn run_operations(checker: Handle<Checker>, caller: usize) -> Result<(), Stopped> {
    for number in 1..=OPERATIONS {
        let message = Message { caller, number };
        match fastrand::u8(0..4) {
            0 => checker.send(message).await.map_err(|_| Stopped)?,
            1 => {
                let reply = checker.call(message).await?;
                assert_eq!(reply.caller, caller);
                assert_eq!(reply.number, number);
            }
            2 => cancel_soon(checker.send(message)).await,
            _ => cancel_soon(checker.call(message)).await,
        }
    }
    checker.send(Message { caller, number: FINAL_NUMBER }).await.map_err(|_| Stopped)
}

/// Drops `operation` unless it completes within two polls.
async fn cancel_soon(operation: impl Future) {
    tokio::select! {
        biased;
        _ = operation => {}
        () = yield_now() => {}
    }
}
