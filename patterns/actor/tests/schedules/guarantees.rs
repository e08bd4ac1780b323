//! Checks the actor's guarantees with the `interleave` model checker.
//!
//! `holds(PREEMPTIONS, scenario)` runs a scenario under every schedule with up to that many
//! preemptions, and fails on a panic or a deadlock. It returns the number of schedules, which the
//! tests check to be sure that they explored something.
//!
//! `main.rs` compiles this file once per variant. It provides `variant` and its `spawn`, and
//! replaces `std` and `tokio` with the checker's versions.

use std::pin::pin;
use std::task::{Context, Waker};
use std::thread;

use interleave::{block_on, holds};
use tokio::task::yield_now;

use super::spawn;
use super::variant::Actor;

const PREEMPTIONS: usize = 2;

/// Records each message before and after an await, and replies with the message.
#[derive(Default)]
struct Recorder {
    record: Vec<u32>,
}

impl Actor for Recorder {
    type Message = u32;
    type Reply = u32;

    async fn handle(&mut self, message: u32) -> u32 {
        self.record.push(message);
        yield_now().await;
        self.record.push(message);
        message
    }
}

#[test]
fn two_callers_take_turns_and_get_their_own_replies() {
    let schedules = holds(PREEMPTIONS, || {
        let (recorder, finished) = spawn(Recorder::default());
        let shared = recorder.clone();
        let other = thread::spawn(move || assert_eq!(block_on(shared.call(1)), Ok(1)));
        assert_eq!(block_on(recorder.call(2)), Ok(2));

        drop(recorder);
        other.join().unwrap();
        let record = block_on(finished).unwrap().record;
        assert!(record == [1, 1, 2, 2] || record == [2, 2, 1, 1], "{record:?}");
    });
    assert!(schedules > 50);
}

#[test]
fn sent_messages_are_handled_in_order_before_the_actor_stops() {
    let schedules = holds(PREEMPTIONS, || {
        let (recorder, finished) = spawn(Recorder::default());
        block_on(recorder.send(1)).unwrap();
        block_on(recorder.send(2)).unwrap();

        drop(recorder);
        assert_eq!(block_on(finished).unwrap().record, [1, 1, 2, 2]);
    });
    assert!(schedules > 1);
}

#[test]
fn a_cancelled_call_is_handled_completely_or_not_at_all() {
    let schedules = holds(PREEMPTIONS, || {
        let (recorder, finished) = spawn(Recorder::default());
        let shared = recorder.clone();
        let cancelled = thread::spawn(move || {
            // The call is polled once and then dropped.
            let call = pin!(shared.call(1));
            let _ = call.poll(&mut Context::from_waker(Waker::noop()));
        });
        block_on(recorder.send(2)).unwrap();

        drop(recorder);
        cancelled.join().unwrap();
        let record = block_on(finished).unwrap().record;
        assert!(matches!(record[..], [2, 2] | [1, 1, 2, 2] | [2, 2, 1, 1]), "{record:?}");
    });
    assert!(schedules > 10);
}
