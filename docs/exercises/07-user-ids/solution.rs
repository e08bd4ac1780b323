//! Solves the exercise `user-ids`: a registry that gives each name a unique ID.
//!
//! `id` releases the read lock before it takes the write lock, so it cannot deadlock with itself.
//! It then looks the name up again, so two threads that both missed it get the same ID.

use std::collections::HashMap;
use std::sync::RwLock;

#[derive(Default)]
pub struct Registry {
    // An `RwLock` is like a `Mutex` with two kinds of guards. Many threads can `read` at the same
    // time, but `write` waits until no other guard exists.
    ids: RwLock<HashMap<String, usize>>,
}

impl Registry {
    pub fn id(&self, name: &str) -> usize {
        let known = self.ids.read().unwrap();
        if let Some(id) = known.get(name) {
            return *id;
        }
        drop(known);

        // Another thread may have inserted the name by now.
        let mut ids = self.ids.write().unwrap();
        let next = ids.len();
        *ids.entry(name.to_owned()).or_insert(next)
    }
}
