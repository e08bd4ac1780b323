//! Checks the actor's guarantees with the `interleave` model checker.
//!
//! `holds(PREEMPTIONS, scenario)` runs a scenario under every schedule with up to that many
//! preemptions, and fails on a panic or a deadlock. It returns the number of schedules, which the
//! tests check to be sure that they explored something.

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::task::{Context, Waker};
use std::thread;

use interleave::{assert_explored, block_on, holds};
use tokio::task::yield_now;

use crate::channel::{Actor, spawn};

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
        let (recorder, finished) = spawn(Recorder::default(), 1);
        let shared = recorder.clone();
        let other = thread::spawn(move || assert_eq!(block_on(shared.call(1)), Ok(1)));
        assert_eq!(block_on(recorder.call(2)), Ok(2));

        drop(recorder);
        other.join().unwrap();
        let record = block_on(finished).unwrap().record;
        assert!(record == [1, 1, 2, 2] || record == [2, 2, 1, 1], "{record:?}");
    });
    assert_explored(schedules, 51..);
}

#[test]
fn sent_messages_are_handled_in_order_before_the_actor_stops() {
    let schedules = holds(PREEMPTIONS, || {
        let (recorder, finished) = spawn(Recorder::default(), 1);
        block_on(recorder.send(1)).unwrap();
        block_on(recorder.send(2)).unwrap();

        drop(recorder);
        assert_eq!(block_on(finished).unwrap().record, [1, 1, 2, 2]);
    });
    assert_explored(schedules, 2..);
}

#[test]
fn a_cancelled_call_is_handled_completely_or_not_at_all() {
    let schedules = holds(PREEMPTIONS, || {
        let (recorder, finished) = spawn(Recorder::default(), 1);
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
    assert_explored(schedules, 11..);
}

/// The actor stops during a call, which must return `Ok` exactly if its message was handled.
///
/// The checker treats a panic in a task as a failure, so this test aborts the task instead. Either
/// one drops the mailbox.
#[test]
fn a_call_that_races_with_the_end_of_the_actor_returns() {
    struct Flag {
        was_handled: Arc<AtomicBool>,
    }

    impl Actor for Flag {
        type Message = ();
        type Reply = ();

        async fn handle(&mut self, (): ()) {
            self.was_handled.store(true, SeqCst);
        }
    }

    let schedules = holds(PREEMPTIONS, || {
        let was_handled = Arc::new(AtomicBool::new(false));
        let actor = Flag { was_handled: Arc::clone(&was_handled) };
        let (flag, task) = spawn(actor, 1);
        let aborter = thread::spawn(move || task.abort());

        let reply = block_on(flag.call(()));
        assert_eq!(reply.is_ok(), was_handled.load(SeqCst));
        aborter.join().unwrap();
    });
    assert_explored(schedules, 51..);
}
