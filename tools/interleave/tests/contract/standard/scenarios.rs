// Scenarios that must pass both with `std` and with the checker's models of it.
//
// `standard.rs` compiles this file twice with `include!`, and turns each function into a test. The
// including module provides `sync` and `thread`, either from `std` or from `interleave`.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use sync::atomic::{AtomicU32, Ordering::SeqCst};
use sync::mpsc::{RecvTimeoutError, SendError, TrySendError, sync_channel};
use sync::{Arc, Barrier, Once, OnceLock};

pub(super) fn messages_arrive_in_order_at_any_capacity() {
    for capacity in [0, 1] {
        let (sender, receiver) = sync_channel(capacity);
        thread::spawn(move || {
            sender.send(1).unwrap();
            sender.send(2).unwrap();
        });

        let messages: Vec<_> = receiver.iter().collect();

        assert_eq!(messages, [1, 2]);
    }
}

pub(super) fn a_channel_without_capacity_needs_a_receiver() {
    let (sender, receiver) = sync_channel(0);
    assert_eq!(sender.try_send(1), Err(TrySendError::Full(1)));

    // A receiver that has timed out no longer counts as waiting.
    assert_eq!(receiver.recv_timeout(Duration::from_millis(1)), Err(RecvTimeoutError::Timeout));
    assert_eq!(sender.try_send(2), Err(TrySendError::Full(2)));

    // `try_send` succeeds once the other thread is blocked in `recv`.
    let other = thread::spawn(move || receiver.recv());
    while sender.try_send(3).is_err() {
        thread::yield_now();
    }
    assert_eq!(other.join().unwrap(), Ok(3));
}

pub(super) fn try_recv_takes_the_message_of_a_blocked_sender() {
    let (sender, receiver) = sync_channel(0);
    let other = thread::spawn(move || sender.send(1));

    while receiver.try_recv() != Ok(1) {
        thread::yield_now();
    }

    assert_eq!(other.join().unwrap(), Ok(()));
}

pub(super) fn dropping_the_receiver_drops_its_messages_and_wakes_senders() {
    let (sender, receiver) = sync_channel(1);
    let message = Arc::new(1);
    sender.send(Arc::clone(&message)).unwrap();

    thread::scope(|scope| {
        scope.spawn(move || drop(receiver));
        // The channel is full, so this blocks until the receiver is dropped.
        let result = sender.send(Arc::new(2));
        assert_eq!(result, Err(SendError(Arc::new(2))));
    });

    assert_eq!(Arc::strong_count(&message), 1, "the queued message was not dropped");
}

pub(super) fn one_thread_initializes_and_the_other_waits() {
    let calls = AtomicU32::new(0);
    let cell = OnceLock::new();
    let get = || {
        let value = cell.get_or_init(|| calls.fetch_add(1, SeqCst));
        assert_eq!(*value, 0);
    };

    thread::scope(|scope| {
        scope.spawn(get);
        get();
    });

    assert_eq!(calls.into_inner(), 1);
}

pub(super) fn a_panic_poisons_once_but_not_once_lock() {
    let once = Once::new();
    catch_unwind(|| once.call_once(|| panic!("on purpose"))).unwrap_err();
    catch_unwind(|| once.call_once(|| ())).unwrap_err();
    once.call_once_force(|state| assert!(state.is_poisoned()));
    assert!(once.is_completed());

    let cell = OnceLock::new();
    catch_unwind(|| cell.get_or_init(|| panic!("on purpose"))).unwrap_err();
    assert_eq!(cell.set(1), Ok(()));
}

pub(super) fn a_barrier_has_one_leader_per_round() {
    let barrier = Barrier::new(2);
    let arrivals = AtomicU32::new(0);
    let leaders = AtomicU32::new(0);
    let run = || {
        for round in 1..=2 {
            arrivals.fetch_add(1, SeqCst);
            let is_leader = barrier.wait().is_leader();
            leaders.fetch_add(u32::from(is_leader), SeqCst);
            assert!(arrivals.load(SeqCst) >= 2 * round, "a thread passed the barrier alone");
        }
    };

    thread::scope(|scope| {
        scope.spawn(run);
        run();
    });

    assert_eq!(leaders.into_inner(), 2);
}

pub(super) fn a_scope_reports_only_panics_that_were_not_joined() {
    // The panic of a joined thread is returned by `join`, and the scope ends normally.
    thread::scope(|scope| scope.spawn(|| panic!("on purpose")).join()).unwrap_err();

    // The panic of any other thread makes the scope panic.
    let unjoined = || thread::scope(|scope| _ = scope.spawn(|| panic!("on purpose")));
    catch_unwind(unjoined).unwrap_err();

    // If the scope's own closure panics, the scope still waits for its threads.
    let mut has_run = false;
    let owner_panics = || {
        thread::scope(|scope| {
            scope.spawn(|| has_run = true);
            panic!("on purpose");
        });
    };

    catch_unwind(AssertUnwindSafe(owner_panics)).unwrap_err();
    assert!(has_run);
}
