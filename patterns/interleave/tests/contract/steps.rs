use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::Duration;

use channels::{Receiver, RecvTimeoutError, bounded};
use locks::{Condvar, Mutex, MutexGuard};

use super::SOON;

/// Returns the results of 60 random calls, none of which blocks.
pub(super) fn calls(seed: u64) -> Vec<String> {
    const CAPACITY: usize = 2;
    let (sender, receiver) = bounded(CAPACITY);
    let (mut senders, mut receivers) = (vec![sender], vec![receiver]);
    let mut random = seed;
    let call = |number: usize| {
        random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        let (sender, receiver) = (senders.last(), receivers.last());
        match (random >> 33) % 24 {
            0..5 => format!("{:?}", sender.map(|sender| sender.try_send(number))),
            5..8 => {
                let sender =
                    sender.filter(|sender| sender.len() < CAPACITY || receivers.is_empty());
                format!("{:?}", sender.map(|sender| sender.send(number)))
            }
            8..12 => format!("{:?}", receiver.map(Receiver::try_recv)),
            12..15 => {
                let receiver =
                    receiver.filter(|receiver| !receiver.is_empty() || senders.is_empty());
                format!("{:?}", receiver.map(Receiver::recv))
            }
            15..18 => {
                format!("{:?}", receiver.map(|receiver| receiver.recv_timeout(Duration::ZERO)))
            }
            18 => format!("{:?}", receiver.map(|receiver| receiver.try_iter().collect::<Vec<_>>())),
            19 => format!("{:?}", receiver.map(Receiver::len)),
            20 => {
                let new = sender.cloned();
                senders.extend(new);
                String::new()
            }
            21 => {
                let new = receiver.cloned();
                receivers.extend(new);
                String::new()
            }
            22 => format!("{}", senders.pop().is_some()),
            _ => format!("{}", receivers.pop().is_some()),
        }
    };
    (0..60).map(call).collect()
}

/// All messages arrive before the receiver sees that the sender is gone.
pub(super) fn values() {
    let (sender, receiver) = bounded(1);
    let sending = spawn(move || (1..=3).for_each(|number| sender.send(number).unwrap()));
    assert_eq!(receiver.into_iter().collect::<Vec<_>>(), [1, 2, 3]);
    sending.join().unwrap();
}

/// A blocked sender or receiver gets an error when the last opposite end is dropped.
pub(super) fn last_ends() {
    let (sender, receiver) = bounded(1);
    sender.send(1).unwrap();
    let other = receiver.clone();
    let sending = spawn(move || sender.send(2));
    drop(receiver);
    drop(other);
    assert_eq!(sending.join().unwrap().unwrap_err().0, 2);

    let (sender, receiver) = bounded::<u8>(0);
    let other = sender.clone();
    let receiving = spawn(move || receiver.recv());
    drop(sender);
    drop(other);
    assert!(receiving.join().unwrap().is_err());
}

pub(super) fn channel_times_out() {
    let (sender, receiver) = bounded(1);
    let (report, reports) = bounded(1);
    let waiting = spawn(move || {
        report.send(receiver.recv_timeout(SOON)).unwrap();
        receiver.recv_timeout(SOON * 1_000_000)
    });
    let first = loop {
        advance(SOON);
        if let Ok(result) = reports.try_recv() {
            break result;
        }
        yield_now();
    };
    assert_eq!(first, Err(RecvTimeoutError::Timeout));
    sender.send(7).unwrap();
    assert_eq!(waiting.join().unwrap(), Ok(7));
}

pub(super) fn one_is_woken() {
    wakes(1, |changed| assert!(changed.notify_one()));
}

pub(super) fn all_are_woken() {
    wakes(2, |changed| assert_eq!(changed.notify_all(), 2));
}

/// Starts `count` threads that each wait for a token, and wakes them.
fn wakes(count: u32, wake: fn(&Condvar)) {
    #[derive(Default)]
    struct Gate {
        waiting: u32,
        tokens: u32,
    }
    let shared = Arc::new((Mutex::new(Gate::default()), Condvar::new()));
    let waiting = |_| {
        let shared = Arc::clone(&shared);
        spawn(move || {
            let mut gate = shared.0.lock();
            gate.waiting += 1;
            while gate.tokens == 0 {
                shared.1.wait(&mut gate);
            }
            gate.tokens -= 1;
        })
    };
    let waiting: Vec<_> = (0..count).map(waiting).collect();
    loop {
        let mut gate = shared.0.lock();
        if gate.waiting == count {
            gate.tokens = count;
            wake(&shared.1);
            break;
        }
        drop(gate);
        yield_now();
    }
    for thread in waiting {
        thread.join().unwrap();
    }
    assert_eq!(shared.0.lock().tokens, 0);
}

pub(super) fn condition_times_out() {
    let shared = Arc::new((Mutex::new(false), Condvar::new()));
    let theirs = Arc::clone(&shared);
    let waiting = spawn(move || {
        let mut is_over = theirs.0.lock();
        while !theirs.1.wait_for(&mut is_over, SOON).timed_out() {}
        *is_over = true; // The mutex is locked again.
    });
    while !*shared.0.lock() {
        advance(SOON);
        yield_now();
    }
    waiting.join().unwrap();
}

pub(super) fn panics() {
    let mutex = Mutex::new(0);
    let locked = || {
        let mut guard = mutex.lock();
        *guard += 1;
        panic!("on purpose");
    };
    assert!(catch_unwind(AssertUnwindSafe(locked)).is_err());
    let mut guard = mutex.lock();
    let unlocked = || MutexGuard::unlocked(&mut guard, || panic!("on purpose"));
    assert!(catch_unwind(AssertUnwindSafe(unlocked)).is_err());
    *guard += 1; // The mutex is locked again.
    assert_eq!(*guard, 2);

    let payload = spawn(|| panic!("on purpose")).join().unwrap_err();
    assert_eq!(payload.downcast_ref::<&str>(), Some(&"on purpose"));
}
