//! One test for each guarantee of the actor.
//!
//! The clock is paused and jumps ahead whenever all tasks are waiting, so times are exact.

use std::time::Duration;

use actor::{Actor, SendError, Stopped, spawn};
use tokio::runtime::Builder;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

const CAPACITY: usize = 2;
const SECOND: Duration = Duration::from_secs(1);

/// Takes one second per message, and replies with the number of messages that it has handled.
#[derive(Debug, Default)]
struct Recorder {
    handled: Vec<u32>,
}

/// The message that makes a recorder panic halfway.
const POISON: u32 = u32::MAX;

impl Actor for Recorder {
    type Message = u32;
    type Reply = usize;

    async fn handle(&mut self, message: u32) -> usize {
        sleep(SECOND).await;
        assert_ne!(message, POISON);
        self.handled.push(message);
        self.handled.len()
    }
}

async fn without_hanging<T>(future: impl Future<Output = T>) -> T {
    timeout(Duration::from_hours(1), future).await.expect("the future hangs")
}

#[tokio::test(start_paused = true)]
async fn messages_are_handled_one_at_a_time() {
    let (recorder, _finished) = spawn(Recorder::default(), CAPACITY);
    let start = Instant::now();

    let calls = async { tokio::join!(biased; recorder.call(1), recorder.call(2)) };
    let replies = without_hanging(calls).await;

    assert_eq!(replies, (Ok(1), Ok(2)));
    assert_eq!(start.elapsed(), 2 * SECOND);
}

#[tokio::test(start_paused = true)]
async fn the_messages_of_one_caller_are_handled_in_order() {
    let (recorder, finished) = spawn(Recorder::default(), CAPACITY);
    for message in 1..=5 {
        without_hanging(recorder.send(message)).await.unwrap();
    }
    assert_eq!(without_hanging(recorder.call(6)).await, Ok(6));

    drop(recorder);
    assert_eq!(without_hanging(finished).await.unwrap().handled, [1, 2, 3, 4, 5, 6]);
}

#[tokio::test(start_paused = true)]
async fn send_waits_while_the_mailbox_is_full() {
    let (recorder, _finished) = spawn(Recorder::default(), CAPACITY);
    let start = Instant::now();

    // One message is being handled, and the others fill the mailbox.
    for _ in 0..=CAPACITY {
        without_hanging(recorder.send(0)).await.unwrap();
    }
    assert_eq!(start.elapsed(), Duration::ZERO);

    without_hanging(recorder.send(0)).await.unwrap();
    assert_eq!(start.elapsed(), SECOND);
}

#[tokio::test(start_paused = true)]
async fn the_actor_drains_and_stops_when_the_last_handle_is_dropped() {
    let (recorder, mut finished) = spawn(Recorder::default(), CAPACITY);
    let last_handle = recorder.clone();
    drop(recorder);
    assert!(timeout(SECOND, &mut finished).await.is_err(), "one handle is left");

    for message in 1..=3 {
        without_hanging(last_handle.send(message)).await.unwrap();
    }
    drop(last_handle);
    assert_eq!(without_hanging(finished).await.unwrap().handled, [1, 2, 3]);
}

#[tokio::test(start_paused = true)]
async fn after_a_panic_every_caller_gets_an_error() {
    let (recorder, finished) = spawn(Recorder::default(), CAPACITY);

    // When it panics, some callers are in the mailbox and some are waiting for space.
    let mut callers = JoinSet::new();
    for message in [POISON, 1, 2, 3, 4] {
        let recorder = recorder.clone();
        callers.spawn(async move { recorder.call(message).await });
    }
    assert_eq!(without_hanging(callers.join_all()).await, [Err(Stopped); 5]);

    without_hanging(finished).await.expect_err("the panic is reported although a handle is left");
    assert_eq!(without_hanging(recorder.call(5)).await, Err(Stopped));
    assert_eq!(without_hanging(recorder.send(6)).await, Err(SendError(6)));
}

#[tokio::test(start_paused = true)]
async fn a_reply_from_before_a_panic_is_delivered() {
    let (recorder, finished) = spawn(Recorder::default(), CAPACITY);
    let mut call = Box::pin(recorder.call(1));
    timeout(SECOND / 2, &mut call).await.expect_err("the handler is only halfway");

    // The call is not polled again until the actor has replied to it and then panicked.
    without_hanging(recorder.send(POISON)).await.unwrap();
    without_hanging(finished).await.unwrap_err();
    assert_eq!(without_hanging(call).await, Ok(1));
}

#[tokio::test(start_paused = true)]
async fn a_caller_that_times_out_does_not_interrupt_the_handler() {
    let (recorder, _finished) = spawn(Recorder::default(), CAPACITY);

    timeout(SECOND / 2, recorder.call(1)).await.expect_err("the handler is only halfway");

    // A reply of 2 means that the first message was handled to its end.
    assert_eq!(without_hanging(recorder.call(2)).await, Ok(2));
}

#[test]
fn a_handler_outlives_the_runtime_of_its_caller() {
    let runtime = || Builder::new_current_thread().enable_time().start_paused(true).build();
    let actor_runtime = runtime().unwrap();
    let (recorder, _finished) =
        actor_runtime.block_on(async { spawn(Recorder::default(), CAPACITY) });

    let caller_runtime = runtime().unwrap();
    caller_runtime.block_on(without_hanging(recorder.send(1))).unwrap();
    drop(caller_runtime);

    assert_eq!(actor_runtime.block_on(without_hanging(recorder.call(2))), Ok(2));
}
