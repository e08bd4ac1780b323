//! A semaphore built on a bounded channel, which holds one token for each permit in use.
//!
//! A caller acquires a permit by sending a token, and waits while the channel is full. Dropping the
//! permit receives a token, which lets the sender that has waited longest send its own.
//!
//! Tokens are sent one at a time. Two callers that each sent half of theirs would deadlock, so a
//! second channel, with space for one token, lets only one caller send at a time.
//!
//! tokio's bounded channel is itself built on a semaphore, which does the waiting here. Receiving a
//! token wakes the next sender, so this variant wakes a waiter while it holds the receiver's mutex.

use std::error::Error;
use std::fmt;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::mpsc::{self, Receiver, Sender};

/// Limits how many tasks or threads run at once. Clones share the same permits.
///
/// # Examples
///
/// ```
/// use semaphore::channel::Semaphore;
///
/// let megabytes = Semaphore::new(100);
/// let large_job = megabytes.acquire_many_blocking(80);
/// assert!(megabytes.try_acquire_many(30).is_err());
///
/// drop(large_job);
/// assert!(megabytes.try_acquire_many(30).is_ok());
/// ```
#[derive(Clone, Debug)]
pub struct Semaphore {
    permits: Arc<Channel>,
    turn: Arc<Channel>,
}

/// One or more permits, which are released when this guard is dropped.
#[derive(Debug)]
#[must_use = "the permits are released as soon as this guard is dropped"]
pub struct Permit {
    /// The number of tokens sent so far, so a cancelled call also releases exactly what it took.
    sent: usize,
    channel: Arc<Channel>,
}

/// The error returned when the permits cannot be acquired without waiting. None were taken.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NoPermits;

#[derive(Debug)]
struct Channel {
    sender: Sender<()>,
    /// A tokio channel has only one receiver, so all guards share it. None of them has to wait for
    /// a token, because each takes out only as many as it has sent.
    receiver: Mutex<Receiver<()>>,
}

impl Semaphore {
    /// Creates a semaphore with `total` permits.
    ///
    /// # Panics
    ///
    /// If `total` is 0, because every caller would wait forever, or more than `usize::MAX / 8`,
    /// the largest capacity of a tokio channel.
    pub fn new(total: usize) -> Self {
        assert!(total > 0, "a semaphore needs at least one permit");

        Self { permits: Channel::new(total), turn: Channel::new(1) }
    }

    /// Waits for one permit.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future gives up its place in the queue. No permit is lost.
    pub async fn acquire(&self) -> Permit {
        self.acquire_many(1).await
    }

    /// Waits for `count` permits. Callers that arrive later wait too, even if they want fewer.
    ///
    /// This takes time in proportion to `count`, so do not use one permit per byte.
    ///
    /// # Panics
    ///
    /// If `count` is more than the total, because the call would wait forever.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future gives up its place in the queue and releases what it has collected.
    pub async fn acquire_many(&self, count: usize) -> Permit {
        self.assert_within_total(count);

        let mut turn = Permit::empty(&self.turn);
        turn.send_token().await;

        let mut permit = Permit::empty(&self.permits);
        for _ in 0..count {
            permit.send_token().await;
        }
        permit
    }

    /// Blocks the thread until it has one permit.
    ///
    /// # Panics
    ///
    /// If called from an async task, where blocking would stall the runtime.
    pub fn acquire_blocking(&self) -> Permit {
        self.acquire_many_blocking(1)
    }

    /// Blocks the thread until it has `count` permits.
    ///
    /// # Panics
    ///
    /// If `count` is more than the total, or if called from an async task.
    pub fn acquire_many_blocking(&self, count: usize) -> Permit {
        self.assert_within_total(count);

        let mut turn = Permit::empty(&self.turn);
        turn.send_token_blocking();

        let mut permit = Permit::empty(&self.permits);
        for _ in 0..count {
            permit.send_token_blocking();
        }
        permit
    }

    /// Takes one permit without waiting.
    ///
    /// This can overtake a waiter that has been woken but has not run yet.
    ///
    /// # Errors
    ///
    /// If none is available.
    pub fn try_acquire(&self) -> Result<Permit, NoPermits> {
        self.try_acquire_many(1)
    }

    /// Takes `count` permits without waiting.
    ///
    /// # Errors
    ///
    /// If too few are available. They are taken one at a time, so two callers that race for the
    /// last permits can both fail.
    ///
    /// # Panics
    ///
    /// If `count` is more than the total, because no attempt could ever succeed.
    pub fn try_acquire_many(&self, count: usize) -> Result<Permit, NoPermits> {
        self.assert_within_total(count);

        // A hopeless attempt would hold permits for a moment and could make another caller fail.
        if count > self.available_permits() {
            return Err(NoPermits);
        }
        let mut permit = Permit::empty(&self.permits);
        for _ in 0..count {
            permit.try_send_token()?;
        }
        Ok(permit)
    }

    /// Returns the number of permits that are neither in use nor collected by a waiter.
    pub fn available_permits(&self) -> usize {
        self.permits.sender.capacity()
    }

    fn assert_within_total(&self, count: usize) {
        let total = self.permits.sender.max_capacity();
        assert!(count <= total, "cannot acquire {count} permits out of {total}");
    }
}

impl Permit {
    fn empty(channel: &Arc<Channel>) -> Self {
        Self { sent: 0, channel: Arc::clone(channel) }
    }

    async fn send_token(&mut self) {
        self.channel.sender.send(()).await.expect("the channel is never closed");
        self.sent += 1;
    }

    fn send_token_blocking(&mut self) {
        self.channel.sender.blocking_send(()).expect("the channel is never closed");
        self.sent += 1;
    }

    fn try_send_token(&mut self) -> Result<(), NoPermits> {
        self.channel.sender.try_send(()).map_err(|_| NoPermits)?;
        self.sent += 1;
        Ok(())
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        for _ in 0..self.sent {
            let token = self.channel.receiver.lock().try_recv();
            token.expect("the tokens that this guard sent are in the channel");
        }
    }
}

impl Channel {
    fn new(capacity: usize) -> Arc<Self> {
        let (sender, receiver) = mpsc::channel(capacity);
        Arc::new(Self { sender, receiver: Mutex::new(receiver) })
    }
}

impl fmt::Display for NoPermits {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("not enough permits are available")
    }
}

impl Error for NoPermits {}
