// Three scenarios with a deliberate bug each, which the searches in `main.rs` have to find.
//
// `main.rs` compiles this file with `include!` once each for interleave, shuttle and loom. The
// including module provides that tool's `sync` and `thread`.

use sync::atomic::{AtomicBool, AtomicU32, Ordering::SeqCst};
use sync::{Arc, Condvar, Mutex};

/// Two threads increment a counter with a separate load and store, so one update can be lost.
pub(crate) fn a_lost_update() {
    let count = Arc::new(AtomicU32::new(0));
    let shared_count = Arc::clone(&count);
    let add_one = |count: &AtomicU32| count.store(count.load(SeqCst) + 1, SeqCst);

    let other = thread::spawn(move || add_one(&shared_count));
    add_one(&count);
    other.join().unwrap();

    assert_eq!(count.load(SeqCst), 2);
}

/// Two writers wait for a [`WriteLock`] that the main thread holds. One may never be woken.
pub(crate) fn a_lost_wakeup() {
    let state = State { is_locked: true, has_waiters: false };
    let lock = Arc::new(WriteLock { state: Mutex::new(state), released: Condvar::new() });
    let spawn_writer = || {
        let lock = Arc::clone(&lock);
        thread::spawn(move || {
            lock.acquire();
            lock.release();
        })
    };
    let writers = [spawn_writer(), spawn_writer()];

    lock.release();

    for writer in writers {
        writer.join().unwrap();
    }
}

/// A lock that records its waiters in one flag, where it would need a count.
struct WriteLock {
    state: Mutex<State>,
    released: Condvar,
}

struct State {
    is_locked: bool,
    has_waiters: bool,
}

impl WriteLock {
    fn acquire(&self) {
        let mut state = self.state.lock().unwrap();
        while state.is_locked {
            state.has_waiters = true;
            state = self.released.wait(state).unwrap();
        }
        state.is_locked = true;
        // The bug: another writer may still be waiting.
        state.has_waiters = false;
    }

    fn release(&self) {
        let mut state = self.state.lock().unwrap();
        state.is_locked = false;
        if state.has_waiters {
            self.released.notify_one();
        }
    }
}

/// A check-then-act race. A connection is ready during one step out of many, and is closed later.
/// The main thread fails only if it checks during exactly that step and acts after the closing.
pub(crate) fn a_narrow_race_window() {
    const STEPS: u32 = 30;
    const READY_STEP: u32 = 15;

    struct Connection {
        is_ready: AtomicBool,
        is_closed: AtomicBool,
    }

    let connection = Arc::new(Connection {
        is_ready: AtomicBool::new(false),
        is_closed: AtomicBool::new(false),
    });
    let owner = thread::spawn({
        let connection = Arc::clone(&connection);
        move || {
            for step in 0..STEPS {
                connection.is_ready.store(step == READY_STEP, SeqCst);
            }
            connection.is_closed.store(true, SeqCst);
        }
    });

    if connection.is_ready.load(SeqCst) {
        // The bug: the connection can be closed between the check above and this use.
        assert!(!connection.is_closed.load(SeqCst), "a closed connection was used");
    }
    owner.join().unwrap();
}
