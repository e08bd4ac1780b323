//! An actor built on an async mutex.
//!
//! The handles share the state, and a caller locks it to have its message handled. There is no
//! mailbox: callers wait in the mutex's queue, in order of arrival, and keep their messages.
//!
//! Running the handler in the caller would be simpler, but cancelling the caller would then stop
//! the handler at an `.await` and unlock a half-changed state. So the caller passes the guard to a
//! new task, which runs the handler to its end.
//!
//! tokio's mutex is not poisoned by a panic. So that task takes the state out of the mutex and puts
//! it back afterwards. A panic leaves the mutex empty, which tells later callers that the actor has
//! stopped.

use std::error::Error;
use std::fmt;
use std::sync::Arc;

use tokio::runtime;
use tokio::sync::{Mutex, oneshot};
use tokio::task::JoinHandle;

/// State that handles one message at a time.
pub trait Actor: Send + 'static {
    /// What callers send, usually an enum with one variant per operation.
    type Message: Send;
    /// What [`Handle::call`] returns.
    type Reply: Send;

    /// Handles one message. Implement it as an `async fn`.
    ///
    /// The next message waits until this one is finished, even while the handler awaits.
    ///
    /// # Cancel safety
    ///
    /// The handler need not be cancel safe, because a caller cannot cancel it.
    fn handle(&mut self, message: Self::Message) -> impl Future<Output = Self::Reply> + Send;
}

/// Sends messages to an actor. Clones send to the same actor, which stops when all are dropped.
pub struct Handle<A: Actor> {
    slot: Arc<Mutex<Slot<A>>>,
    /// Handlers run here, because a caller's own runtime could shut down in the middle of one.
    runtime: runtime::Handle,
}

/// The error that a handle returns after the actor has panicked or its runtime has shut down.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stopped;

/// Starts an actor.
///
/// Returns a handle and a receiver. The receiver gets the final state once all handles have been
/// dropped and all messages have been handled, or an error as soon as the actor panics.
///
/// # Panics
///
/// If called outside a tokio runtime.
pub fn spawn<A: Actor>(actor: A) -> (Handle<A>, oneshot::Receiver<A>) {
    let (sender, receiver) = oneshot::channel();
    let slot = Slot(Some(Running { actor, finished: sender }));
    let handle = Handle { slot: Arc::new(Mutex::new(slot)), runtime: runtime::Handle::current() };
    (handle, receiver)
}

impl<A: Actor> Handle<A> {
    /// Sends a message and waits for the reply.
    ///
    /// # Errors
    ///
    /// If the actor stops before it replies.
    ///
    /// # Cancel safety
    ///
    /// The message is either handled completely or not at all, and the caller cannot tell which.
    /// Once the caller has the lock, dropping the future only discards the reply.
    ///
    /// Do not keep the future without polling it. It can still be handed the lock, and then blocks
    /// all other callers. The same applies to [`send`](Self::send).
    pub async fn call(&self, message: A::Message) -> Result<A::Reply, Stopped> {
        let handler = self.start_handler(message).await?;
        handler.await.map_err(|_| Stopped)
    }

    /// Waits until the actor is idle and starts handling a message. The reply is discarded.
    ///
    /// # Errors
    ///
    /// If the actor has stopped. After `Ok`, it can still panic on this message. If the runtime
    /// shut down while the actor was idle, the first message is lost without an error.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped before it completes, the message is dropped and never handled.
    pub async fn send(&self, message: A::Message) -> Result<(), Stopped> {
        self.start_handler(message).await?;
        Ok(())
    }

    async fn start_handler(&self, message: A::Message) -> Result<JoinHandle<A::Reply>, Stopped> {
        let mut slot = Arc::clone(&self.slot).lock_owned().await;
        let mut running = slot.0.take().ok_or(Stopped)?;
        Ok(self.runtime.spawn(async move {
            let reply = running.actor.handle(message).await;
            slot.0 = Some(running);
            reply
        }))
    }
}

// Deriving `Clone` would require the actor itself to be `Clone`.
impl<A: Actor> Clone for Handle<A> {
    fn clone(&self) -> Self {
        Self { slot: Arc::clone(&self.slot), runtime: self.runtime.clone() }
    }
}

impl<A: Actor> fmt::Debug for Handle<A> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Handle").finish_non_exhaustive()
    }
}

impl fmt::Display for Stopped {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the actor has stopped")
    }
}

impl Error for Stopped {}

/// Empty while a handler runs, and for good if the handler does not finish.
struct Slot<A>(Option<Running<A>>);

struct Running<A> {
    actor: A,
    finished: oneshot::Sender<A>,
}

impl<A> Drop for Slot<A> {
    /// Runs when the last handle and the last guard are gone.
    fn drop(&mut self) {
        if let Some(running) = self.0.take() {
            let _ = running.finished.send(running.actor);
        }
    }
}
