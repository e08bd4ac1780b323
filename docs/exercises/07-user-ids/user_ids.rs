//! A registry gives each user name a number. Asking for a new name hangs, even if no other thread
//! is running.
//!
//! Fix `id`. A name must always get the same number, and different names must get different
//! numbers.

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
        let mut ids = self.ids.write().unwrap();
        let id = ids.len();
        ids.insert(name.to_owned(), id);
        id
    }
}
