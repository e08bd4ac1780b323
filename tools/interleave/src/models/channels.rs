//! The checker's replacement for the channels of crossbeam and flume.
//!
//! A channel is a queue behind a real mutex. Other threads may run before that mutex is locked but
//! never while it is held, so each operation is atomic. The blocking methods run the async ones.
//!
//! Nothing can be sent through a channel with a capacity of zero. It can only be used to wait until
//! all senders are gone.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Poll, Waker};
use std::time::Duration;
use std::{fmt, iter, mem};

pub use crossbeam_channel::{RecvError, RecvTimeoutError, SendError, TryRecvError, TrySendError};
use shuttle::future::block_on;

use super::clock::Instant;
use super::iter::{Iter, Receives};
use super::turns::switch_point;

struct State<T> {
    values: VecDeque<T>,
    capacity: usize,
    senders: usize,
    receivers: usize,
    /// The wakers to wake at the next change. Waking too many is harmless, because they check again.
    wakers: Vec<Waker>,
}

impl<T> State<T> {
    /// Returns the number of senders if `sends` is true, or else the number of receivers.
    fn ends(&mut self, sends: bool) -> &mut usize {
        if sends { &mut self.senders } else { &mut self.receivers }
    }
}

/// One end of a channel. Every operation on it is a single step.
pub struct End<T, const SENDS: bool>(Arc<Mutex<State<T>>>);

/// The sending end of a channel.
pub type Sender<T> = End<T, true>;

/// The receiving end of a channel.
pub type Receiver<T> = End<T, false>;

/// Creates a channel that holds up to `capacity` messages.
pub fn bounded<T>(capacity: usize) -> (Sender<T>, Receiver<T>) {
    let state =
        State { values: VecDeque::new(), capacity, senders: 1, receivers: 1, wakers: Vec::new() };
    let state = Arc::new(Mutex::new(state));
    (End(Arc::clone(&state)), End(state))
}

/// Creates a channel that is never full.
pub fn unbounded<T>() -> (Sender<T>, Receiver<T>) {
    bounded(usize::MAX)
}

/// Unlocks the state after a change, and wakes all waiters.
fn wake<T>(mut state: MutexGuard<'_, State<T>>) {
    let wakers = mem::take(&mut state.wakers);
    drop(state);
    wakers.into_iter().for_each(Waker::wake);
}

impl<T, const SENDS: bool> End<T, SENDS> {
    /// Returns the number of queued messages.
    pub fn len(&self) -> usize {
        self.state().values.len()
    }

    /// Returns whether no message is queued.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns whether the channel has no free space.
    pub fn is_full(&self) -> bool {
        let state = self.state();
        state.values.len() >= state.capacity
    }

    /// Returns the number of messages that the channel can hold, or `None` if it is unbounded.
    pub fn capacity(&self) -> Option<usize> {
        let capacity = self.state().capacity;
        (capacity != usize::MAX).then_some(capacity)
    }

    /// Lets other threads run, and then locks the state.
    fn state(&self) -> MutexGuard<'_, State<T>> {
        switch_point();
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<T> Sender<T> {
    /// Sends without blocking.
    ///
    /// # Errors
    ///
    /// Fails if the channel is full or all receivers are gone.
    pub fn try_send(&self, value: T) -> Result<(), TrySendError<T>> {
        self.offer(value, None)
    }

    /// Sends a message, and blocks while the channel is full.
    ///
    /// # Errors
    ///
    /// Fails if all receivers are gone.
    pub fn send(&self, value: T) -> Result<(), SendError<T>> {
        block_on(self.send_async(value))
    }

    /// The async version of [`send`](Self::send).
    ///
    /// # Errors
    ///
    /// Fails if all receivers are gone.
    pub async fn send_async(&self, value: T) -> Result<(), SendError<T>> {
        let mut waiting = Some(value);
        poll_fn(|context| {
            let value = waiting.take().expect("it is not polled after completion");
            match self.offer(value, Some(context.waker())) {
                Ok(()) => Poll::Ready(Ok(())),
                Err(TrySendError::Disconnected(value)) => Poll::Ready(Err(SendError(value))),
                Err(TrySendError::Full(value)) => {
                    waiting = Some(value);
                    Poll::Pending
                }
            }
        })
        .await
    }

    /// Tries to send. If the channel is full, `waker` is woken at its next change.
    fn offer(&self, value: T, waker: Option<&Waker>) -> Result<(), TrySendError<T>> {
        let mut state = self.state();
        if state.receivers == 0 {
            return Err(TrySendError::Disconnected(value));
        }
        assert!(state.capacity > 0, "the checker cannot send with a capacity of zero; use one");
        if state.values.len() >= state.capacity {
            state.wakers.extend(waker.cloned());
            return Err(TrySendError::Full(value));
        }
        state.values.push_back(value);
        wake(state);
        Ok(())
    }
}

impl<T> Receiver<T> {
    /// Receives without blocking.
    ///
    /// # Errors
    ///
    /// Fails if the channel is empty.
    pub fn try_recv(&self) -> Result<T, TryRecvError> {
        let received = self.take(None).ok_or(TryRecvError::Empty)?;
        received.map_err(|_| TryRecvError::Disconnected)
    }

    /// Blocks until a message arrives.
    ///
    /// # Errors
    ///
    /// Fails if the channel is empty and all senders are gone.
    pub fn recv(&self) -> Result<T, RecvError> {
        block_on(self.recv_async())
    }

    /// The async version of [`recv`](Self::recv).
    ///
    /// # Errors
    ///
    /// Fails if the channel is empty and all senders are gone.
    pub async fn recv_async(&self) -> Result<T, RecvError> {
        poll_fn(|context| self.take(Some(context.waker())).map_or(Poll::Pending, Poll::Ready)).await
    }

    /// Blocks until a message arrives or the timeout expires. The timeout does not move the clock, so
    /// the scenario has to [`advance`](super::clock::advance) it.
    ///
    /// # Errors
    ///
    /// Fails if the timeout expires, or if the channel is empty and all senders are gone.
    pub fn recv_timeout(&self, timeout: Duration) -> Result<T, RecvTimeoutError> {
        let deadline = Instant::now().checked_add(timeout);
        block_on(poll_fn(|context| {
            let received = self.take(Some(context.waker()));
            if let Some(received) = received {
                return Poll::Ready(received.map_err(|_| RecvTimeoutError::Disconnected));
            }

            let Some(deadline) = deadline else { return Poll::Pending };
            if deadline.is_due() {
                return Poll::Ready(Err(RecvTimeoutError::Timeout));
            }
            deadline.set_timer(context.waker().clone());
            Poll::Pending
        }))
    }

    /// Returns an iterator that blocks for each message, until all senders are gone.
    pub fn iter(&self) -> Iter<&Self> {
        Iter(self)
    }

    /// Returns an iterator that ends when the channel is empty.
    pub fn try_iter(&self) -> impl Iterator<Item = T> + '_ {
        iter::from_fn(|| self.try_recv().ok())
    }

    /// Tries to receive. If that would block, returns `None` and wakes `waker` at the next change.
    fn take(&self, waker: Option<&Waker>) -> Option<Result<T, RecvError>> {
        let mut state = self.state();
        let received = match state.values.pop_front() {
            Some(value) => Some(Ok(value)),
            None if state.senders == 0 => Some(Err(RecvError)),
            None => None,
        };
        if received.is_some() {
            wake(state);
        } else {
            state.wakers.extend(waker.cloned());
        }
        received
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

impl<T, const SENDS: bool> Clone for End<T, SENDS> {
    fn clone(&self) -> Self {
        *self.state().ends(SENDS) += 1;
        Self(Arc::clone(&self.0))
    }
}

/// Queued messages stay until both ends are gone. The real channels may drop them sooner.
impl<T, const SENDS: bool> Drop for End<T, SENDS> {
    fn drop(&mut self) {
        let mut state = self.state();
        *state.ends(SENDS) -= 1;
        wake(state);
    }
}

impl<T, const SENDS: bool> fmt::Debug for End<T, SENDS> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if SENDS { "Sender" } else { "Receiver" })
    }
}
