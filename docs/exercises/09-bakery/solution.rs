//! Solves the exercise `bakery`: a bakery whose customers wait for bread.
//!
//! `buy` holds the lock from checking the shelf until `wait` releases it. The baker cannot add a
//! loaf in between, so the wakeup cannot be lost.

use std::sync::{Condvar, Mutex};

#[derive(Default)]
pub struct Bakery {
    shelf: Mutex<Vec<String>>,
    // A condition variable lets a thread wait for a change. `wait(guard)` unlocks the mutex and
    // blocks, in one step. When it is woken, it locks the mutex again and returns the guard.
    // `notify_one` wakes one of the threads that are waiting at that moment.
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
        while shelf.is_empty() {
            shelf = self.baked.wait(shelf).unwrap();
        }
        shelf.pop().expect("the shelf is empty")
    }
}
