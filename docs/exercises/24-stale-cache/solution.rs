//! Solves the exercise `stale-cache`: a cache that does not store outdated query results.
//!
//! The cache counts its invalidations. `get` runs the query without the lock, and stores the result
//! only if the count is unchanged, because otherwise the result may be older than the last change.

use std::sync::Mutex;

#[derive(Default)]
pub struct Cache {
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    price: Option<u32>,
    invalidations: u64,
}

impl Cache {
    /// Returns the cached price, or else gets it from the database with `query`.
    pub fn get(&self, query: impl FnOnce() -> u32) -> u32 {
        let state = self.state.lock().unwrap();
        if let Some(price) = state.price {
            return price;
        }
        let invalidations_before = state.invalidations;
        drop(state);

        let price = query();
        let mut state = self.state.lock().unwrap();
        if state.invalidations == invalidations_before {
            state.price = Some(price);
        }
        price
    }

    /// This is called after the price in the database has changed.
    pub fn invalidate(&self) {
        let mut state = self.state.lock().unwrap();
        state.price = None;
        state.invalidations += 1;
    }
}
