//! Single-flight in which the callers for a key queue on an async mutex that holds the last result.
//!
//! A caller that gets the mutex and finds no usable result does the work while it holds the mutex.
//! The callers behind it then find the result. If it is cancelled or panics instead, the mutex is
//! unlocked without a result, so the next caller takes over.
//!
//! A counter, the generation, decides which results are usable. It goes up when an execution ends
//! and when `forget` is called. A caller accepts only the result of an execution that started in
//! the generation in which the caller arrived, or in a later one.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};

use parking_lot::Mutex;
use tokio::sync::Mutex as AsyncMutex;

/// Lets concurrent callers with the same key share one execution. Clones share their executions.
#[derive(Clone, Debug)]
pub struct SingleFlight<V> {
    entries: Arc<Mutex<Entries<V>>>,
}

impl<V: Clone> SingleFlight<V> {
    /// Creates a group with no executions in progress.
    pub fn new() -> Self {
        Self { entries: Arc::default() }
    }

    /// Runs `work`, or returns a clone of the result of the execution in progress for `key`.
    ///
    /// `work` runs in the caller's task. If it panics, only this caller panics, and a waiter runs
    /// its own `work` instead. It must not call `run` with the same key, which would deadlock.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future also drops this caller's `work`. If that was running, a waiter starts
    /// its own. A future that is kept but not polled holds up its key, even if it is only waiting.
    pub async fn run<F>(&self, key: &str, work: impl FnOnce() -> F) -> V
    where
        F: Future<Output = V>,
    {
        let caller = self.join(key);
        let slot = &caller.slot;
        let arrived = slot.generation.load(SeqCst);

        let mut last = slot.last.lock().await;
        if let Some(outcome) = &*last
            && outcome.started >= arrived
        {
            return outcome.value.clone();
        }

        let started = slot.generation.load(SeqCst);
        let value = work().await;
        slot.generation.fetch_add(1, SeqCst);
        *last = Some(Outcome { started, value: value.clone() });
        value
    }

    /// Keeps the result of the execution in progress for `key` from callers that arrive later.
    ///
    /// Call this after changing the data that the execution reads. Later callers wait until it has
    /// ended and then share a new one. Callers that are already waiting still get its result.
    pub fn forget(&self, key: &str) {
        if let Some(entry) = self.entries.lock().get(key) {
            entry.slot.generation.fetch_add(1, SeqCst);
        }
    }

    fn join<'a>(&'a self, key: &'a str) -> Caller<'a, V> {
        let mut entries = self.entries.lock();
        let entry = entries.entry(key.to_owned()).or_insert_with(|| {
            let slot = Slot { generation: AtomicU64::new(0), last: AsyncMutex::new(None) };
            Entry { callers: 0, slot: Arc::new(slot) }
        });
        entry.callers += 1;
        Caller { entries: &self.entries, key, slot: Arc::clone(&entry.slot) }
    }
}

impl<V: Clone> Default for SingleFlight<V> {
    fn default() -> Self {
        Self::new()
    }
}

type Entries<V> = HashMap<String, Entry<V>>;

#[derive(Debug)]
struct Entry<V> {
    /// The number of calls to `run` in progress. The last one to end removes the entry.
    callers: usize,
    slot: Arc<Slot<V>>,
}

#[derive(Debug)]
struct Slot<V> {
    generation: AtomicU64,
    last: AsyncMutex<Option<Outcome<V>>>,
}

#[derive(Debug)]
struct Outcome<V> {
    /// The generation in which the execution started.
    started: u64,
    value: V,
}

/// Counts as one of a key's callers until it is dropped.
struct Caller<'a, V> {
    entries: &'a Mutex<Entries<V>>,
    key: &'a str,
    /// Outlives the entry, so the last result is not dropped while the map is locked.
    slot: Arc<Slot<V>>,
}

impl<V> Drop for Caller<'_, V> {
    fn drop(&mut self) {
        let mut entries = self.entries.lock();
        let entry = entries.get_mut(self.key).expect("an entry stays while it has callers");
        entry.callers -= 1;
        if entry.callers == 0 {
            entries.remove(self.key);
        }
    }
}
