//! A resource pool built on a channel, through which the resources travel from caller to caller.
//!
//! The pool has `max_size` slots, each of which is empty or holds a resource. A caller receives a
//! slot, creates a resource if it is empty, and sends the slot back when it is done. No resource
//! exists without a slot, so no more than `max_size` can exist.
//!
//! A tokio channel has only one receiver. The callers take turns with it through an async mutex,
//! which serves them in order of arrival.
//!
//! Only `run` returns a resource to the pool, and only after the work has finished. If the work
//! panics or is cancelled, the resource is dropped, because its state is unknown.

use std::fmt;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use tokio::sync::Mutex;
use tokio::sync::mpsc::{self, Receiver, Sender};

/// A pool of at most `max_size` resources of type `T`, whose operations fail with `E`.
///
/// Clones share the same resources.
pub struct Pool<T, E> {
    shared: Arc<Shared<T, E>>,
}

struct Shared<T, E> {
    sender: Sender<Slot<T>>,
    free: Mutex<FreeSlots<T>>,
    /// The number of slots in the channel that hold a resource.
    idle: AtomicUsize,
    /// Every resource holds a clone, so the reference count tells how many exist.
    counter: Arc<()>,
    create: Box<dyn Fn() -> BoxFuture<Result<T, E>> + Send + Sync>,
    check: Box<dyn Fn(T) -> BoxFuture<Option<T>> + Send + Sync>,
    is_fatal: fn(&E) -> bool,
}

struct FreeSlots<T> {
    receiver: Receiver<Slot<T>>,
    /// The number of empty slots that are held back until no resource is idle. At first, all are.
    empty: usize,
}

/// Sends a caller's slot back when it is dropped.
struct SlotGuard<'a, T, E> {
    slot: Slot<T>,
    shared: &'a Shared<T, E>,
}

type Slot<T> = Option<Entry<T>>;

struct Entry<T> {
    resource: T,
    counter: Arc<()>,
}

type BoxFuture<T> = Pin<Box<dyn Future<Output = T> + Send>>;

impl<T, E> Pool<T, E> {
    /// Creates an empty pool, which grows on demand up to `max_size` resources.
    ///
    /// - `create` creates a resource.
    /// - `check` receives an idle resource before it is reused, and returns it if it still works.
    /// - `is_fatal` decides whether an error from the work may have broken the resource.
    ///
    /// # Panics
    ///
    /// If `max_size` is 0, because every caller would wait forever, or more than `usize::MAX / 8`,
    /// the largest capacity of a tokio channel.
    pub fn new<Created, Checked>(
        max_size: usize,
        create: impl Fn() -> Created + Send + Sync + 'static,
        check: impl Fn(T) -> Checked + Send + Sync + 'static,
        is_fatal: fn(&E) -> bool,
    ) -> Self
    where
        Created: Future<Output = Result<T, E>> + Send + 'static,
        Checked: Future<Output = Option<T>> + Send + 'static,
    {
        assert!(max_size > 0, "a pool needs a `max_size` of at least 1");

        let (sender, receiver) = mpsc::channel(max_size);
        let shared = Shared {
            sender,
            free: Mutex::new(FreeSlots { receiver, empty: max_size }),
            idle: AtomicUsize::new(0),
            counter: Arc::new(()),
            create: Box::new(move || Box::pin(create())),
            check: Box::new(move |resource| Box::pin(check(resource))),
            is_fatal,
        };
        Self { shared: Arc::new(shared) }
    }

    /// Runs `work` with a resource from the pool, waiting while all of them are in use.
    ///
    /// Callers are served in order of arrival. The resource returns to the pool afterwards, unless
    /// `work` panics or fails with a fatal error.
    ///
    /// # Errors
    ///
    /// The error from `work`, or from `create` if a new resource was needed.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future while it waits gives up its place in the queue. Dropping it later also
    /// drops the resource, which the pool replaces on demand. `work` may be left partly done.
    ///
    /// A future that is kept but no longer polled holds on to its place or to its resource, and
    /// can block the other callers forever.
    pub async fn run<R>(&self, work: impl AsyncFnOnce(&mut T) -> Result<R, E>) -> Result<R, E> {
        let slot = self.receive_slot().await;
        // Declared before `entry`, so that a broken resource is dropped before its slot is reused.
        let mut guard = SlotGuard { slot: None, shared: &self.shared };
        let mut entry = match self.check(slot).await {
            Some(entry) => entry,
            None => self.create().await?,
        };

        let result = work(&mut entry.resource).await;
        let is_broken = result.as_ref().is_err_and(self.shared.is_fatal);
        if !is_broken {
            guard.slot = Some(entry);
        }
        result
    }

    /// Returns the number of resources that exist, whether idle or in use.
    pub fn size(&self) -> usize {
        Arc::strong_count(&self.shared.counter) - 1
    }

    /// Returns the number of resources that are waiting to be reused.
    pub fn idle(&self) -> usize {
        self.shared.idle.load(Relaxed)
    }

    /// Returns the number of resources that callers are using or checking.
    pub fn in_use(&self) -> usize {
        // The two counts cannot be read in one step, so the pool may change between them.
        self.size().saturating_sub(self.idle())
    }

    /// Waits for a free slot, and prefers one that holds a resource.
    async fn receive_slot(&self) -> Slot<T> {
        let mut free = self.shared.free.lock().await;
        while free.empty == 0 || !free.receiver.is_empty() {
            let slot = free.receiver.recv().await.expect("the pool keeps a sender");
            if slot.is_some() {
                self.shared.idle.fetch_sub(1, Relaxed);
                return slot;
            }
            free.empty += 1;
        }
        free.empty -= 1;
        None
    }

    /// Returns the slot's resource if it has one that passes the check.
    async fn check(&self, slot: Slot<T>) -> Option<Entry<T>> {
        let Entry { resource, counter } = slot?;
        let resource = (self.shared.check)(resource).await?;
        Some(Entry { resource, counter })
    }

    async fn create(&self) -> Result<Entry<T>, E> {
        let resource = (self.shared.create)().await?;
        Ok(Entry { resource, counter: Arc::clone(&self.shared.counter) })
    }
}

impl<T, E> Drop for SlotGuard<'_, T, E> {
    fn drop(&mut self) {
        if self.slot.is_some() {
            self.shared.idle.fetch_add(1, Relaxed);
        }
        self.shared.sender.try_send(self.slot.take()).expect("the channel has space for all slots");
    }
}

impl<T, E> Clone for Pool<T, E> {
    fn clone(&self) -> Self {
        Self { shared: Arc::clone(&self.shared) }
    }
}

impl<T, E> fmt::Debug for Pool<T, E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Pool").field("size", &self.size()).field("idle", &self.idle()).finish()
    }
}
