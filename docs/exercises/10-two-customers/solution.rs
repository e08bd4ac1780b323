//! Solves the exercise `two-customers`: a bakery with several waiting customers.
//!
//! Another customer can take the loaf before a woken one has the lock again. `buy` therefore checks
//! the shelf after every wakeup, which also covers spurious wakeups.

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
        while shelf.is_empty() {
            shelf = self.baked.wait(shelf).unwrap();
        }
        shelf.pop().expect("the shelf is empty")
    }
}
