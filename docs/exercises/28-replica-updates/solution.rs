//! Solves the exercise `replica-updates`: replicas that agree although updates arrive out of order.
//!
//! The primary numbers its updates, and a replica keeps the one with the highest number. The result
//! therefore depends only on which updates have arrived, not on their order.

use std::sync::Mutex;

/// A message from the primary to the replicas.
#[derive(Clone)]
pub struct Update {
    version: u64,
    value: String,
}

#[derive(Default)]
pub struct Primary {
    version: u64,
}

impl Primary {
    pub fn write(&mut self, value: String) -> Update {
        self.version += 1;
        Update { version: self.version, value }
    }
}

#[derive(Default)]
pub struct Replica {
    latest: Mutex<Option<Update>>,
}

impl Replica {
    pub fn receive(&self, update: Update) {
        let mut latest = self.latest.lock().unwrap();
        if latest.as_ref().is_none_or(|latest| latest.version < update.version) {
            *latest = Some(update);
        }
    }

    pub fn read(&self) -> Option<String> {
        let latest = self.latest.lock().unwrap();
        latest.as_ref().map(|update| update.value.clone())
    }
}
