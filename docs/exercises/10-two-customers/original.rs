//! This is the same bakery on a Saturday, with two customers. Sometimes one of them is woken, finds
//! the shelf empty and panics.
//!
//! Fix `buy`, so that every customer gets a loaf.

use std::sync::{Condvar, Mutex};

#[derive(Default)]
pub struct Bakery {
    shelf: Mutex<Vec<String>>,
    baked: Condvar,
}

impl Bakery {
    pub fn bake(&self, loaf: String) {
        self.shelf.lock().unwrap().push(loaf);
        self.baked.notify_one();
    }

    /// Takes a loaf. If there is none, it waits for one.
    pub fn buy(&self) -> String {
        let mut shelf = self.shelf.lock().unwrap();
        if shelf.is_empty() {
            shelf = self.baked.wait(shelf).unwrap();
        }
        shelf.pop().expect("the shelf is empty")
    }
}
