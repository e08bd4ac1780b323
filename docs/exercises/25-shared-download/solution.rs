//! Solves the exercise `shared-download`: one download that is shared by concurrent callers.
//!
//! The downloading thread updates the state and wakes all waiters after a failure as well as after
//! a success. After a failure, the first caller to get the lock tries again. A panic in `download`
//! is not handled, and would leave the waiters blocked.

use std::sync::{Condvar, Mutex};

#[derive(Default)]
pub struct SharedFile {
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Default, PartialEq)]
enum State {
    #[default]
    Missing,
    Downloading,
    Ready(String),
}

impl SharedFile {
    /// Returns the file, or `None` if this caller's `download` fails.
    pub fn get(&self, download: impl FnOnce() -> Option<String>) -> Option<String> {
        let mut state = self.state.lock().unwrap();
        while *state == State::Downloading {
            state = self.changed.wait(state).unwrap();
        }
        if let State::Ready(file) = &*state {
            return Some(file.clone());
        }
        *state = State::Downloading;
        drop(state);

        let file = download();
        *self.state.lock().unwrap() = match &file {
            Some(file) => State::Ready(file.clone()),
            None => State::Missing,
        };
        self.changed.notify_all();
        file
    }
}
