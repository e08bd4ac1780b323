//! A primary sends each change of a value to its replicas. Every update arrives, but not always in
//! order, and sometimes the replicas end up with different values.
//!
//! Fix it, so that all replicas end up with the value that was written last. The machines' clocks
//! cannot be trusted.

use std::sync::Mutex;

/// A message from the primary to the replicas.
#[derive(Clone)]
pub struct Update {
    value: String,
}

#[derive(Default)]
pub struct Primary {}

impl Primary {
    pub fn write(&mut self, value: String) -> Update {
        Update { value }
    }
}

#[derive(Default)]
pub struct Replica {
    latest: Mutex<Option<Update>>,
}

impl Replica {
    pub fn receive(&self, update: Update) {
        *self.latest.lock().unwrap() = Some(update);
    }

    pub fn read(&self) -> Option<String> {
        let latest = self.latest.lock().unwrap();
        latest.as_ref().map(|update| update.value.clone())
    }
}
