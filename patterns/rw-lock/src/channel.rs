//! A readers-writer lock built on channels.
//!
//! One thread owns the value and lends it out, serving requests in the order in which they arrive,
//! so no caller starves. It gives a reader a clone of an `Arc<T>` and moves on to the next request
//! at once. For a writer it waits until all readers are done, sends the only remaining `Arc`, and
//! waits to get it back.
//!
//! Each reader also holds a sender of a channel on which nothing is ever sent. That channel
//! disconnects when the last sender is dropped, which tells the owner that the readers are done.

use std::convert::Infallible;
use std::sync::Arc;
use std::sync::mpsc::{self, Receiver, Sender, SyncSender, sync_channel};
use std::thread::{self, JoinHandle};

use scopeguard::guard;

/// A lock that allows any number of readers or one writer at a time.
///
/// The lock is not reentrant: calling it from inside one of its own closures can deadlock.
#[derive(Debug)]
pub struct RwLock<T> {
    /// This and `owner` are `None` only while the lock is being dropped.
    requests: Option<Sender<Request<T>>>,
    owner: Option<JoinHandle<()>>,
}

#[derive(Debug)]
enum Request<T> {
    Read { reply: SyncSender<ReadAccess<T>> },
    Write { reply: SyncSender<Arc<T>>, returned: Receiver<Arc<T>> },
}

/// Fields are dropped in order, so the clone is gone before the owner learns that the read is over.
#[derive(Debug)]
struct ReadAccess<T> {
    value: Arc<T>,
    _reading: SyncSender<Infallible>,
}

impl<T: Send + Sync + 'static> RwLock<T> {
    /// Starts the thread that owns `value`. Dropping the lock stops it.
    ///
    /// # Panics
    ///
    /// If the operating system refuses to start a thread.
    pub fn new(value: T) -> Self {
        #[allow(clippy::disallowed_methods, reason = "each thread queues at most one request")]
        let (sender, receiver) = mpsc::channel();

        // The value moves to the heap first, because it may not fit on the new thread's stack.
        let value = Arc::new(value);
        let owner = thread::spawn(|| run_owner(value, receiver));
        Self { requests: Some(sender), owner: Some(owner) }
    }

    /// Calls `f` with shared access to the value, blocking while a writer is active or waiting.
    ///
    /// If `f` panics, the lock is released.
    pub fn read<R>(&self, f: impl FnOnce(&T) -> R) -> R {
        let (reply, response) = sync_channel(1);
        self.send(Request::Read { reply });

        let access = response.recv().expect("the owner answers every request");
        f(&access.value)
    }

    /// Calls `f` with exclusive access to the value, blocking until that is possible.
    ///
    /// If `f` panics, the lock is released and the value stays as `f` left it.
    pub fn write<R>(&self, f: impl FnOnce(&mut T) -> R) -> R {
        let (reply, response) = sync_channel(1);
        let (give_back, returned) = sync_channel(1);
        self.send(Request::Write { reply, returned });

        let value = response.recv().expect("the owner answers every request");
        let mut value = guard(value, |value| {
            give_back.send(value).expect("the owner is waiting for the value");
        });
        f(Arc::get_mut(&mut value).expect("all readers have dropped their clones"))
    }

    fn send(&self, request: Request<T>) {
        let requests = self.requests.as_ref().expect("the sender is only taken in `drop`");
        requests.send(request).expect("the owner runs until the lock is dropped");
    }
}

impl<T> Drop for RwLock<T> {
    fn drop(&mut self) {
        // Closing the channel makes the owner drop the value and exit.
        self.requests = None;

        if let Some(owner) = self.owner.take() {
            let _ = owner.join();
        }
    }
}

fn run_owner<T>(mut value: Arc<T>, requests: Receiver<Request<T>>) {
    let (mut reading, mut readers_done) = sync_channel(1);

    for request in requests {
        match request {
            Request::Read { reply } => {
                let access = ReadAccess { value: Arc::clone(&value), _reading: reading.clone() };
                reply.send(access).expect("the reader is waiting for the reply");
            }
            Request::Write { reply, returned } => {
                // `recv` returns once every sender is gone: this one and those of the readers.
                drop(reading);
                let _ = readers_done.recv();

                reply.send(value).expect("the writer is waiting for the reply");
                value = returned.recv().expect("a writer returns the value even if it panics");

                (reading, readers_done) = sync_channel(1);
            }
        }
    }
}
