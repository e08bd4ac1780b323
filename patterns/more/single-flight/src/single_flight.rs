//! Single-flight built on a map behind a mutex, with a `watch` channel for each execution.
//!
//! The first caller for a key, the leader, puts the channel's receiver into a map and does the work.
//! Later callers clone that receiver and wait on it. The map's mutex is held only to look up, insert
//! or remove a receiver, and looking up and inserting are one step, so a key has only one leader.
//!
//! A leader that is cancelled or panics drops the sender. That wakes the waiters without a result,
//! and they start again: one becomes the new leader, and the others wait for it.

use std::borrow::Borrow;
use std::collections::HashMap;
use std::hash::Hash;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::watch;

/// Lets concurrent callers with the same key share one execution. Clones share their executions.
///
/// A key's `Hash`, `Eq` and `Clone` run while the map is locked, so they must not use the group.
#[derive(Clone, Debug)]
pub struct SingleFlight<K, V> {
    flights: Arc<Mutex<Flights<K, V>>>,
}

impl<K: Eq + Hash + Clone, V: Clone> SingleFlight<K, V> {
    /// Creates a group with no executions in progress.
    pub fn new() -> Self {
        Self { flights: Arc::default() }
    }

    /// Runs `work`, or returns a clone of the result of the execution in progress for `key`.
    ///
    /// `work` runs in the caller's task. It must not call `run` with the same key, which would
    /// deadlock.
    ///
    /// # Panics
    ///
    /// If this caller's `work` panics. A waiter does not panic, but runs its own `work` instead.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future also drops this caller's `work`. If that was running, a waiter starts
    /// its own. A future that is running `work` and is kept but not polled holds up its key.
    pub async fn run<F>(&self, key: K, work: impl FnOnce() -> F) -> V
    where
        F: Future<Output = V>,
    {
        let mut has_waited = false;
        loop {
            let mut flight = match self.join(&key) {
                Role::Leader(leader) => return leader.run(work).await,
                Role::Waiter(flight) => flight,
            };

            // Nothing is sent if the leader gives up, and then this fails.
            let _ = flight.result.changed().await;
            let result = flight.result.borrow().clone();

            // Any execution but the first began after this call did, so it cannot be too old. Without
            // this exception, frequent calls to `forget` could starve a waiter.
            let is_fresh = !flight.forgotten || has_waited;
            if is_fresh && let Some(value) = result {
                return V::clone(&value);
            }
            has_waited = true;
        }
    }

    /// Keeps the result of the execution in progress for `key` from callers that arrive later.
    ///
    /// Call this after changing the data that the execution reads. Later callers wait until it has
    /// ended and then share a new one. Callers that are already waiting still get its result.
    ///
    /// The execution itself continues, so this does not keep it from storing its result in a cache.
    pub fn forget<Q>(&self, key: &Q)
    where
        K: Borrow<Q>,
        Q: Eq + Hash + ?Sized,
    {
        if let Some(flight) = self.flights.lock().get_mut(key) {
            flight.forgotten = true;
        }
    }

    fn join<'a>(&'a self, key: &'a K) -> Role<'a, K, V> {
        let mut flights = self.flights.lock();
        if let Some(flight) = flights.get(key) {
            return Role::Waiter(flight.clone());
        }
        let (sender, result) = watch::channel(None);
        flights.insert(key.clone(), Flight { result, forgotten: false });
        Role::Leader(Leader { entry: Entry { flights: &self.flights, key }, sender })
    }
}

impl<K: Eq + Hash + Clone, V: Clone> Default for SingleFlight<K, V> {
    fn default() -> Self {
        Self::new()
    }
}

type Flights<K, V> = HashMap<K, Flight<V>>;

/// An execution in progress.
#[derive(Clone, Debug)]
struct Flight<V> {
    /// The `Arc` lets a waiter clone the value without holding the channel's internal lock.
    result: watch::Receiver<Option<Arc<V>>>,
    forgotten: bool,
}

enum Role<'a, K: Eq + Hash, V> {
    Leader(Leader<'a, K, V>),
    Waiter(Flight<V>),
}

struct Leader<'a, K: Eq + Hash, V> {
    // Fields are dropped in this order, so a waiter that wakes up never finds the same flight again.
    entry: Entry<'a, K, V>,
    sender: watch::Sender<Option<Arc<V>>>,
}

impl<K: Eq + Hash, V: Clone> Leader<'_, K, V> {
    async fn run<F: Future<Output = V>>(self, work: impl FnOnce() -> F) -> V {
        let value = work().await;

        // Removed first, so that a caller that has seen the result cannot get it a second time.
        drop(self.entry);
        if self.sender.receiver_count() > 0 {
            self.sender.send_replace(Some(Arc::new(value.clone())));
        }
        value
    }
}

/// Removes a flight from the map when it is dropped.
struct Entry<'a, K: Eq + Hash, V> {
    flights: &'a Mutex<Flights<K, V>>,
    key: &'a K,
}

impl<K: Eq + Hash, V> Drop for Entry<'_, K, V> {
    fn drop(&mut self) {
        // The variable keeps the key until the map is unlocked, because its `Drop` is user code.
        let _removed = self.flights.lock().remove_entry(self.key);
    }
}
