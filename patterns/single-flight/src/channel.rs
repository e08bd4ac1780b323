//! Single-flight in which the result of each execution is broadcast on a `watch` channel.
//!
//! The first caller for a key, the leader, puts the channel's receiver into a map and does the work.
//! Later callers clone that receiver and wait on it. The map's mutex is held only to look up, insert
//! or remove a receiver, and looking up and inserting are one step, so a key has only one leader.
//!
//! A leader that is cancelled or panics drops the sender. That wakes the waiters without a result,
//! and they start again: one becomes the new leader, and the others wait for it.

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::watch;

/// Lets concurrent callers with the same key share one execution. Clones share their executions.
#[derive(Clone, Debug)]
pub struct SingleFlight<V> {
    flights: Arc<Mutex<Flights<V>>>,
}

impl<V: Clone> SingleFlight<V> {
    /// Creates a group with no executions in progress.
    pub fn new() -> Self {
        Self { flights: Arc::default() }
    }

    /// Runs `work`, or returns a clone of the result of the execution in progress for `key`.
    ///
    /// `work` runs in the caller's task. If it panics, only this caller panics, and a waiter runs
    /// its own `work` instead. It must not call `run` with the same key, which would deadlock.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future also drops this caller's `work`. If that was running, a waiter starts
    /// its own. A future that is running `work` and is kept but not polled holds up its key.
    pub async fn run<F>(&self, key: &str, work: impl FnOnce() -> F) -> V
    where
        F: Future<Output = V>,
    {
        let mut has_waited = false;
        loop {
            let mut flight = match self.join(key) {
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
    pub fn forget(&self, key: &str) {
        if let Some(flight) = self.flights.lock().get_mut(key) {
            flight.forgotten = true;
        }
    }

    fn join<'a>(&'a self, key: &'a str) -> Role<'a, V> {
        let mut flights = self.flights.lock();
        if let Some(flight) = flights.get(key) {
            return Role::Waiter(flight.clone());
        }
        let (sender, result) = watch::channel(None);
        flights.insert(key.to_owned(), Flight { result, forgotten: false });
        Role::Leader(Leader { entry: Entry { flights: &self.flights, key }, sender })
    }
}

impl<V: Clone> Default for SingleFlight<V> {
    fn default() -> Self {
        Self::new()
    }
}

type Flights<V> = HashMap<String, Flight<V>>;

/// An execution in progress.
#[derive(Clone, Debug)]
struct Flight<V> {
    /// The `Arc` lets a waiter clone the value without holding the channel's internal lock.
    result: watch::Receiver<Option<Arc<V>>>,
    forgotten: bool,
}

enum Role<'a, V> {
    Leader(Leader<'a, V>),
    Waiter(Flight<V>),
}

struct Leader<'a, V> {
    // Fields are dropped in this order, so a waiter that wakes up never finds the same flight again.
    entry: Entry<'a, V>,
    sender: watch::Sender<Option<Arc<V>>>,
}

impl<V: Clone> Leader<'_, V> {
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
struct Entry<'a, V> {
    flights: &'a Mutex<Flights<V>>,
    key: &'a str,
}

impl<V> Drop for Entry<'_, V> {
    fn drop(&mut self) {
        self.flights.lock().remove(self.key);
    }
}
