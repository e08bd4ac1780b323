//! `holds(2, scenario)` runs a scenario under every schedule with up to two preemptions. It
//! returns the number of schedules, which each test checks to be sure that it explored something.

use std::pin::pin;
use std::task::{Context, Waker};
use std::thread;

use interleave::{block_on, holds};
use tokio::task::yield_now;

use super::spawn;
use super::variant::Actor;

/// Records each message before and after an await, and replies with the message.
struct Recorder(Vec<u32>);

impl Actor for Recorder {
    type Message = u32;
    type Reply = u32;

    async fn handle(&mut self, message: u32) -> u32 {
        self.0.push(message);
        yield_now().await;
        self.0.push(message);
        message
    }
}

#[test]
fn two_callers_take_turns_and_get_their_own_replies() {
    let schedules = holds(2, || {
        let (recorder, finished) = spawn(Recorder(Vec::new()));
        let shared = recorder.clone();
        let other = thread::spawn(move || assert_eq!(block_on(shared.call(1)), Ok(1)));
        assert_eq!(block_on(recorder.call(2)), Ok(2));

        drop(recorder);
        other.join().unwrap();
        let record = block_on(finished).unwrap().0;
        assert!(record == [1, 1, 2, 2] || record == [2, 2, 1, 1], "{record:?}");
    });
    assert!(schedules > 50);
}

#[test]
fn sent_messages_are_handled_in_order_before_the_actor_stops() {
    let schedules = holds(2, || {
        let (recorder, finished) = spawn(Recorder(Vec::new()));
        block_on(recorder.send(1)).unwrap();
        block_on(recorder.send(2)).unwrap();

        drop(recorder);
        assert_eq!(block_on(finished).unwrap().0, [1, 1, 2, 2]);
    });
    assert!(schedules > 3);
}

#[test]
fn a_cancelled_call_is_handled_completely_or_not_at_all() {
    let schedules = holds(2, || {
        let (recorder, finished) = spawn(Recorder(Vec::new()));
        let shared = recorder.clone();
        let cancelled = thread::spawn(move || {
            let call = pin!(shared.call(1));
            let _ = call.poll(&mut Context::from_waker(Waker::noop()));
        });
        block_on(recorder.send(2)).unwrap();

        drop(recorder);
        cancelled.join().unwrap();
        let record = block_on(finished).unwrap().0;
        assert!(matches!(record[..], [2, 2] | [1, 1, 2, 2] | [2, 2, 1, 1]), "{record:?}");
    });
    assert!(schedules > 10);
}
