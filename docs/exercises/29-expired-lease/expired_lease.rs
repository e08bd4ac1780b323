//! A node may write to the storage while it has the lease, a lock that expires after a minute in
//! case its owner has crashed. Yet a node that was paused has overwritten the data of the next
//! owner.
//!
//! Fix it. Once a new owner has written, the storage must ignore earlier owners. Until then it must
//! accept their writes. The machines' clocks cannot be trusted.

use std::sync::Mutex;
use std::time::{Duration, Instant};

const MINUTE: Duration = Duration::from_mins(1);

/// A node gets this from the lock service, and sends it along with every write.
pub struct Lease {}

#[derive(Default)]
pub struct LockService {
    granted_at: Option<Instant>,
}

impl LockService {
    /// Grants the lease, unless another node still has it.
    pub fn acquire(&mut self) -> Option<Lease> {
        if self.granted_at.is_some_and(|time| time.elapsed() < MINUTE) {
            return None;
        }
        self.granted_at = Some(Instant::now());
        Some(Lease {})
    }
}

/// This runs on another machine, and cannot ask the lock service.
#[derive(Default)]
pub struct Storage {
    file: Mutex<File>,
}

#[derive(Default)]
struct File {
    text: String,
}

impl Storage {
    pub fn write(&self, _lease: &Lease, text: String) {
        self.file.lock().unwrap().text = text;
    }

    pub fn read(&self) -> String {
        self.file.lock().unwrap().text.clone()
    }
}
