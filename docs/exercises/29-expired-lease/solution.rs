//! Solves the exercise `expired-lease`: a storage that ignores writes from outdated leases.
//!
//! Each lease carries a fencing token, a number that grows with every grant. The storage ignores a
//! write with a lower token than one it has seen, so a paused node cannot overwrite a later owner's
//! data.

use std::sync::Mutex;
use std::time::{Duration, Instant};

const MINUTE: Duration = Duration::from_mins(1);

/// A node gets this from the lock service, and sends it along with every write.
pub struct Lease {
    token: u64,
}

#[derive(Default)]
pub struct LockService {
    granted_at: Option<Instant>,
    last_token: u64,
}

impl LockService {
    /// Grants the lease, unless another node still has it.
    pub fn acquire(&mut self) -> Option<Lease> {
        if self.granted_at.is_some_and(|time| time.elapsed() < MINUTE) {
            return None;
        }
        self.granted_at = Some(Instant::now());
        self.last_token += 1;
        Some(Lease { token: self.last_token })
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
    highest_token: u64,
}

impl Storage {
    pub fn write(&self, lease: &Lease, text: String) {
        let mut file = self.file.lock().unwrap();
        if lease.token >= file.highest_token {
            file.highest_token = lease.token;
            file.text = text;
        }
    }

    pub fn read(&self) -> String {
        self.file.lock().unwrap().text.clone()
    }
}
