// Scenarios that must behave the same with the real primitives and with the checker's models.
//
// `models.rs` compiles this file twice with `include!`, and its tests call both copies. Each
// including module provides these names:
//
// - `channels`: `crossbeam_channel` or its model,
// - `locks`: `parking_lot` or its model,
// - `spawn` and `yield_now`: those of `std::thread` or their models,
// - `advance`: moves the simulated clock forward, and does nothing in real time.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::Duration;

use channels::{Receiver, RecvTimeoutError, SendError, Sender, bounded};
use locks::{Condvar, Mutex, MutexGuard};

const SHORT_TIMEOUT: Duration = Duration::from_millis(1);
const LONG_TIMEOUT: Duration = Duration::from_secs(1000);

/// The capacity of the channel in `random_channel_calls`.
const CAPACITY: usize = 2;
const CALLS_PER_SEED: usize = 60;

/// Makes random calls on one channel, and returns their results for the caller to compare.
pub(super) fn random_channel_calls(seed: u64) -> Vec<Option<String>> {
    let (sender, receiver) = bounded(CAPACITY);
    let mut channel = Channel { receivers: vec![receiver], senders: vec![sender] };
    let mut random_state = seed;

    let mut results = Vec::new();
    for message in 0..CALLS_PER_SEED {
        let call = Call::random(&mut random_state);
        let result = channel.apply(call, message);
        results.push(result);
    }
    results
}

#[derive(Clone, Copy)]
enum Call {
    TrySend,
    Send,
    TryRecv,
    Recv,
    RecvTimeout,
    TryIter,
    Len,
    CloneSender,
    CloneReceiver,
    DropSender,
    DropReceiver,
}

impl Call {
    /// Picks a call. Drops are rare, so that the channel stays connected for a while.
    fn random(state: &mut u64) -> Self {
        // A linear congruential generator, of which only the high bits are random enough.
        const MULTIPLIER: u64 = 6_364_136_223_846_793_005;
        *state = state.wrapping_mul(MULTIPLIER).wrapping_add(1);
        let high_bits = *state >> 33;

        match high_bits % 24 {
            0..5 => Self::TrySend,
            5..8 => Self::Send,
            8..12 => Self::TryRecv,
            12..15 => Self::Recv,
            15..18 => Self::RecvTimeout,
            18 => Self::TryIter,
            19 => Self::Len,
            20 => Self::CloneSender,
            21 => Self::CloneReceiver,
            22 => Self::DropSender,
            _ => Self::DropReceiver,
        }
    }
}

/// The ends of one channel that have not been dropped yet.
struct Channel {
    receivers: Vec<Receiver<usize>>,
    senders: Vec<Sender<usize>>,
}

impl Channel {
    /// Makes the call on the newest sender or receiver, and returns the result as text.
    ///
    /// Returns `None` if no such end is left, or if the call would block.
    fn apply(&mut self, call: Call, message: usize) -> Option<String> {
        let sender = self.senders.last();
        let receiver = self.receivers.last();

        let result = match call {
            Call::Send if sender?.len() >= CAPACITY && receiver.is_some() => return None,
            Call::Recv if receiver?.is_empty() && sender.is_some() => return None,
            Call::TrySend => format!("{:?}", sender?.try_send(message)),
            Call::Send => format!("{:?}", sender?.send(message)),
            Call::TryRecv => format!("{:?}", receiver?.try_recv()),
            Call::Recv => format!("{:?}", receiver?.recv()),
            Call::RecvTimeout => format!("{:?}", receiver?.recv_timeout(Duration::ZERO)),
            Call::TryIter => format!("{:?}", receiver?.try_iter().collect::<Vec<_>>()),
            Call::Len => receiver?.len().to_string(),
            Call::CloneSender => {
                let clone = Sender::clone(sender?);
                self.senders.push(clone);
                "cloned a sender".to_owned()
            }
            Call::CloneReceiver => {
                let clone = Receiver::clone(receiver?);
                self.receivers.push(clone);
                "cloned a receiver".to_owned()
            }
            Call::DropSender => {
                self.senders.pop()?;
                "dropped a sender".to_owned()
            }
            Call::DropReceiver => {
                self.receivers.pop()?;
                "dropped a receiver".to_owned()
            }
        };
        Some(result)
    }
}

pub(super) fn all_messages_arrive_before_the_disconnect() {
    let (sender, receiver) = bounded(1);
    let producer = spawn(move || {
        for message in 1..=3 {
            sender.send(message).unwrap();
        }
    });

    let messages: Vec<_> = receiver.into_iter().collect();

    assert_eq!(messages, [1, 2, 3]);
    producer.join().unwrap();
}

pub(super) fn a_disconnect_wakes_a_blocked_thread() {
    // A sender that blocks on a full channel gets its message back.
    let (sender, receiver) = bounded(1);
    sender.send(1).unwrap();
    let last_receiver = receiver.clone();
    let producer = spawn(move || sender.send(2));
    drop(receiver);
    drop(last_receiver);
    assert_eq!(producer.join().unwrap(), Err(SendError(2)));

    // A receiver that blocks on an empty channel gets an error.
    let (sender, receiver) = bounded::<u8>(0);
    let last_sender = sender.clone();
    let consumer = spawn(move || receiver.recv());
    drop(sender);
    drop(last_sender);
    assert!(consumer.join().unwrap().is_err());
}

/// The consumer receives twice. The first call times out, and the second gets a message in time.
pub(super) fn recv_timeout_ends_at_the_timeout_or_a_message() {
    let (sender, receiver) = bounded(1);
    let (report, reports) = bounded(1);
    let consumer = spawn(move || {
        let first_result = receiver.recv_timeout(SHORT_TIMEOUT);
        report.send(first_result).unwrap();
        receiver.recv_timeout(LONG_TIMEOUT)
    });

    let first_result = loop {
        advance(SHORT_TIMEOUT);
        if let Ok(result) = reports.try_recv() {
            break result;
        }
        yield_now();
    };
    assert_eq!(first_result, Err(RecvTimeoutError::Timeout));

    sender.send(7).unwrap();
    assert_eq!(consumer.join().unwrap(), Ok(7));
}

pub(super) fn notify_one_wakes_a_waiter() {
    wake_waiters(1, |changed| {
        let has_woken_one = changed.notify_one();
        assert!(has_woken_one);
    });
}

pub(super) fn notify_all_wakes_every_waiter() {
    wake_waiters(2, |changed| {
        let woken = changed.notify_all();
        assert_eq!(woken, 2);
    });
}

/// A value with the condition variable on which threads wait for it to change.
struct Monitor<T> {
    state: Mutex<T>,
    changed: Condvar,
}

impl<T> Monitor<T> {
    fn shared(state: T) -> Arc<Self> {
        Arc::new(Self { state: Mutex::new(state), changed: Condvar::new() })
    }
}

#[derive(Default)]
struct Tokens {
    waiters: u32,
    available: u32,
}

/// Starts `count` threads that each wait for a token. Once all are waiting, it provides the tokens
/// and calls `notify`, which must wake them all.
fn wake_waiters(count: u32, notify: fn(&Condvar)) {
    let monitor = Monitor::shared(Tokens::default());
    let mut waiters = Vec::new();
    for _ in 0..count {
        let monitor = Arc::clone(&monitor);
        waiters.push(spawn(move || take_token(&monitor)));
    }

    loop {
        let mut tokens = monitor.state.lock();
        if tokens.waiters == count {
            tokens.available = count;
            notify(&monitor.changed);
            break;
        }
        drop(tokens);
        yield_now();
    }

    for waiter in waiters {
        waiter.join().unwrap();
    }
    assert_eq!(monitor.state.lock().available, 0);
}

fn take_token(monitor: &Monitor<Tokens>) {
    let mut tokens = monitor.state.lock();
    tokens.waiters += 1;
    while tokens.available == 0 {
        monitor.changed.wait(&mut tokens);
    }
    tokens.available -= 1;
}

/// No thread notifies the waiter, so this ends only if its wait times out.
pub(super) fn wait_for_times_out_and_locks_again() {
    let monitor = Monitor::shared(false);
    let waiter_monitor = Arc::clone(&monitor);
    let waiter = spawn(move || {
        let mut has_timed_out = waiter_monitor.state.lock();
        while !*has_timed_out {
            let result = waiter_monitor.changed.wait_for(&mut has_timed_out, SHORT_TIMEOUT);
            *has_timed_out = result.timed_out();
        }
    });

    while !*monitor.state.lock() {
        advance(SHORT_TIMEOUT);
        yield_now();
    }
    waiter.join().unwrap();
}

pub(super) fn locks_and_threads_survive_panics() {
    // A panic releases the mutex without poisoning it.
    let mutex = Mutex::new(0);
    let panic_while_locked = || {
        let mut guard = mutex.lock();
        *guard += 1;
        panic!("on purpose");
    };
    assert!(catch_unwind(AssertUnwindSafe(panic_while_locked)).is_err());

    // After a panic inside `unlocked`, the guard holds the mutex again.
    let mut guard = mutex.lock();
    let panic_while_unlocked = || MutexGuard::unlocked(&mut guard, || panic!("on purpose"));
    assert!(catch_unwind(AssertUnwindSafe(panic_while_unlocked)).is_err());
    *guard += 1;
    assert_eq!(*guard, 2);

    // `join` returns the payload of the thread's panic.
    let payload = spawn(|| panic!("on purpose")).join().unwrap_err();
    assert_eq!(payload.downcast_ref::<&str>(), Some(&"on purpose"));
}

/// Returns what a channel reports as it fills up.
pub(super) fn capacity_and_fullness() -> Vec<(Option<usize>, bool)> {
    let (sender, receiver) = bounded(CAPACITY);
    let mut reports = Vec::new();
    for message in 0..CAPACITY {
        sender.send(message).unwrap();
        reports.push((receiver.capacity(), sender.is_full()));
    }
    reports
}
