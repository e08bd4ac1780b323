//! `std::sync::mpsc`: shuttle's, with a `recv_timeout` that times out.

use std::iter::from_fn;
use std::time::Duration;

pub use shuttle::sync::mpsc::{Sender, SyncSender};
pub use std::sync::mpsc::{RecvError, RecvTimeoutError, SendError, TryRecvError, TrySendError};

use shuttle::sync::mpsc;

use super::clock::{Instant, wait_until};
use super::iter::{Iter, Receives};
use super::thread::idle;

/// A channel that is never full.
pub fn channel<T>() -> (Sender<T>, Receiver<T>) {
    let (sender, receiver) = mpsc::channel();
    (sender, Receiver(receiver))
}

/// A channel with room for so many.
pub fn sync_channel<T>(room: usize) -> (SyncSender<T>, Receiver<T>) {
    let (sender, receiver) = mpsc::sync_channel(room);
    (sender, Receiver(receiver))
}

/// The end from which values come.
#[derive(Debug)]
pub struct Receiver<T>(mpsc::Receiver<T>);

impl<T> Receiver<T> {
    /// Waits for a value.
    ///
    /// # Errors
    ///
    /// When no sender is left.
    pub fn recv(&self) -> Result<T, RecvError> {
        idle(|| self.0.recv())
    }

    /// Does not wait.
    ///
    /// # Errors
    ///
    /// When there is no value.
    pub fn try_recv(&self) -> Result<T, TryRecvError> {
        self.0.try_recv()
    }

    /// Waits for a value, and no longer than this.
    ///
    /// # Errors
    ///
    /// When no sender is left, and when the time is up.
    pub fn recv_timeout(&self, time: Duration) -> Result<T, RecvTimeoutError> {
        let mut received = Err(RecvTimeoutError::Timeout);
        let looks = || {
            received = match self.0.try_recv() {
                Ok(value) => Ok(value),
                Err(TryRecvError::Disconnected) => Err(RecvTimeoutError::Disconnected),
                Err(TryRecvError::Empty) => return false,
            };
            true
        };
        idle(|| wait_until(Instant::now() + time, looks));
        received
    }

    /// Waits for each value, until no sender is left.
    pub fn iter(&self) -> Iter<&Self> {
        Iter(self)
    }

    /// Those that are there.
    pub fn try_iter(&self) -> impl Iterator<Item = T> + '_ {
        from_fn(|| self.try_recv().ok())
    }
}

impl<T> Receives for Receiver<T> {
    type Value = T;

    fn next_value(&self) -> Option<T> {
        self.recv().ok()
    }
}

impl<T> IntoIterator for &Receiver<T> {
    type Item = T;
    type IntoIter = Iter<Self>;

    fn into_iter(self) -> Iter<Self> {
        Iter(self)
    }
}

impl<T> IntoIterator for Receiver<T> {
    type Item = T;
    type IntoIter = Iter<Self>;

    fn into_iter(self) -> Iter<Self> {
        Iter(self)
    }
}
