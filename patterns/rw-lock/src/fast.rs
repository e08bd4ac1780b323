//! A sharded readers-writer lock, for values that are read constantly and rarely written.
//!
//! In an ordinary lock every reader updates the same counter, so its cache line moves from core to
//! core on each read. Here the counter is split into shards, each on its own cache line, and a
//! thread only updates its own shard. Writers pay for this by checking every shard.
//!
//! A reader increments its shard and then checks the `writing` flag. A writer sets the flag and
//! then checks the shards. Both put a `SeqCst` fence between the two steps, so at least one of them
//! sees the other and waits. With `Release` and `Acquire` alone, each load could take effect before
//! the preceding store, and both threads would enter.
//!
//! In production, use `crossbeam_utils::sync::ShardedLock`.
#![expect(unsafe_code, reason = "readers access the value without taking the inner lock")]

use std::sync::atomic::Ordering::{Acquire, Relaxed, Release, SeqCst};
use std::sync::atomic::{AtomicBool, AtomicUsize, fence};
use std::thread;
use std::time::Duration;

use crossbeam_utils::CachePadded;
use parking_lot::RwLockWriteGuard;
use scopeguard::{defer, guard};

/// With more threads than this, some share a shard, which is slower but still correct.
const SHARDS: usize = 16;

/// A writer that waits for a reader yields this many times before it starts to sleep.
const YIELDS: usize = 200;
const POLL_INTERVAL: Duration = Duration::from_micros(100);

thread_local! {
    /// The shard that this thread uses in every lock. Shards are assigned round-robin.
    static SHARD: usize = {
        static THREADS: AtomicUsize = AtomicUsize::new(0);
        THREADS.fetch_add(1, Relaxed) % SHARDS
    };
}

/// A lock that allows any number of readers or one writer at a time.
///
/// The lock is not reentrant: calling it from inside one of its own closures can deadlock.
#[derive(Debug)]
pub struct RwLock<T> {
    /// Writers take this lock. Readers take it only to wait for a writer.
    inner: parking_lot::RwLock<T>,
    /// Whether a writer is active or is waiting for readers to finish.
    writing: CachePadded<AtomicBool>,
    /// The number of active readers in each shard.
    readers: [CachePadded<AtomicUsize>; SHARDS],
}

impl<T> RwLock<T> {
    /// Creates an unlocked lock that protects `value`.
    pub fn new(value: T) -> Self {
        Self {
            inner: parking_lot::RwLock::new(value),
            writing: CachePadded::default(),
            readers: Default::default(),
        }
    }

    /// Calls `f` with shared access to the value, blocking while a writer is active or waiting.
    ///
    /// If `f` panics, the lock is released.
    pub fn read<R>(&self, f: impl FnOnce(&T) -> R) -> R {
        // Thread-locals may be unavailable while a thread exits. Any shard will do then.
        let shard = SHARD.try_with(|shard| *shard).unwrap_or(0);
        let readers = &self.readers[shard];

        readers.fetch_add(1, Relaxed);
        fence(SeqCst);
        if self.writing.load(Acquire) {
            // Step back and wait for the writer. The next writer has to take the inner lock after
            // this thread releases it, so it will see the second increment.
            readers.fetch_sub(1, Relaxed);
            let _no_writer = self.inner.read();
            readers.fetch_add(1, Relaxed);
        }

        // `Release` orders this read before the write of a writer that sees the decrement.
        defer! { readers.fetch_sub(1, Release); }

        // SAFETY: No writer is using the value, and this reader is counted in its shard. A writer
        // does not touch the value until it has seen that shard at zero.
        f(unsafe { &*self.inner.data_ptr() })
    }

    /// Calls `f` with exclusive access to the value, blocking until that is possible.
    ///
    /// If `f` panics, the lock is released and the value stays as `f` left it.
    pub fn write<R>(&self, f: impl FnOnce(&mut T) -> R) -> R {
        // A fair unlock hands the lock to a waiter, so that a busy writer cannot keep it.
        let mut value = guard(self.inner.write(), RwLockWriteGuard::unlock_fair);

        self.writing.store(true, Relaxed);
        fence(SeqCst);
        for readers in &self.readers {
            wait_until_zero(readers);
        }

        // `Release` publishes the new value to readers that see the cleared flag.
        defer! { self.writing.store(false, Release); }

        f(&mut value)
    }
}

/// Polls a shard until it has no readers. Notifying the writer instead would slow down every read.
fn wait_until_zero(readers: &AtomicUsize) {
    let mut yields = 0;
    while readers.load(Acquire) > 0 {
        if yields < YIELDS {
            yields += 1;
            thread::yield_now();
        } else {
            #[allow(clippy::disallowed_methods, reason = "there is no event to wait for")]
            thread::sleep(POLL_INTERVAL);
        }
    }
}
