//! A semaphore built on a bounded channel, in which each slot is one permit.
//!
//! A caller reserves a slot as if to send a token, and waits while the channel is full. Dropping
//! the reservation frees the slot, so the token itself never has to be sent or received.
//!
//! Slots are reserved one at a time. Two callers that each collected half of what they need would
//! deadlock, so a second channel, with a single slot, lets only one caller collect at a time.

use std::sync::Arc;

use tokio::runtime::Builder;
use tokio::sync::mpsc::{self, OwnedPermit, Receiver, Sender};

/// Limits how many tasks or threads run at once. Clones share the same permits.
#[derive(Clone, Debug)]
pub struct Semaphore {
    slots: Sender<()>,
    turn: Sender<()>,
    /// Never read. A channel closes when its receiver is dropped.
    _receivers: Arc<[Receiver<()>; 2]>,
}

/// One or more permits, which are released when this guard is dropped.
#[derive(Debug)]
#[must_use = "the permits are released as soon as this guard is dropped"]
pub struct Permit {
    _slots: Vec<OwnedPermit<()>>,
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

        let (slots, slots_receiver) = mpsc::channel(total);
        let (turn, turn_receiver) = mpsc::channel(1);
        Self { slots, turn, _receivers: Arc::new([slots_receiver, turn_receiver]) }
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
    /// This takes time and memory in proportion to `count`, so do not use one permit per byte.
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

        let _turn = self.turn.reserve().await.expect("the channel is never closed");
        let mut slots = Vec::with_capacity(count);
        for _ in 0..count {
            let slot = self.slots.clone().reserve_owned().await;
            slots.push(slot.expect("the channel is never closed"));
        }
        Permit { _slots: slots }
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
        // tokio has no blocking version of `reserve`, so this needs a minimal runtime.
        let runtime = Builder::new_current_thread().build().expect("no I/O driver is started");
        runtime.block_on(self.acquire_many(count))
    }

    /// Takes one permit if it is available.
    ///
    /// This can overtake a waiter that has been woken but has not run yet.
    pub fn try_acquire(&self) -> Option<Permit> {
        self.try_acquire_many(1)
    }

    /// Takes `count` permits if they are available.
    ///
    /// They are taken one at a time, so two callers that race for the last permits can both fail.
    ///
    /// # Panics
    ///
    /// If `count` is more than the total, because no attempt could ever succeed.
    pub fn try_acquire_many(&self, count: usize) -> Option<Permit> {
        self.assert_within_total(count);

        // A hopeless attempt would hold slots for a moment and could make another caller fail.
        if count > self.available_permits() {
            return None;
        }
        let mut slots = Vec::with_capacity(count);
        for _ in 0..count {
            let slot = self.slots.clone().try_reserve_owned().ok()?;
            slots.push(slot);
        }
        Some(Permit { _slots: slots })
    }

    /// Returns the number of permits that are neither in use nor collected by a waiter.
    pub fn available_permits(&self) -> usize {
        self.slots.capacity()
    }

    fn assert_within_total(&self, count: usize) {
        let total = self.slots.max_capacity();
        assert!(count <= total, "cannot acquire {count} permits out of {total}");
    }
}
