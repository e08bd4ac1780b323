//! Many threads need the same file. The first one downloads it, and the others wait for the result.
//! If that download fails, they wait forever.
//!
//! Fix `get`. After a failure, the next caller should try again. `download` does not panic.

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

        let file = download()?;
        *self.state.lock().unwrap() = State::Ready(file.clone());
        self.changed.notify_all();
        Some(file)
    }
}
