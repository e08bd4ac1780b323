//! A cache holds a price from the database, and is invalidated whenever that price changes.
//! Sometimes it returns the old price forever.
//!
//! Fix the cache. `invalidate` must not have to wait for a slow query.

use std::sync::Mutex;

#[derive(Default)]
pub struct Cache {
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    price: Option<u32>,
}

impl Cache {
    /// Returns the cached price, or else gets it from the database with `query`.
    pub fn get(&self, query: impl FnOnce() -> u32) -> u32 {
        let state = self.state.lock().unwrap();
        if let Some(price) = state.price {
            return price;
        }
        drop(state);

        let price = query();
        self.state.lock().unwrap().price = Some(price);
        price
    }

    /// This is called after the price in the database has changed.
    pub fn invalidate(&self) {
        self.state.lock().unwrap().price = None;
    }
}
