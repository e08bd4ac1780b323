//! The checker's replacement for `std::sync::mpsc`.
//!
//! Each operation starts with a switch point, where the checker may run other threads. After that it
//! is not preempted unless it blocks, so a real mutex can guard the channel's state.
//!
//! In a rendezvous channel, which has a capacity of zero, a send completes only together with a
//! receive. So this model gives it space for one message, but only while the receiver is receiving.
//!
//! Items without documentation behave like their originals in std.

use std::cell::Cell;
use std::collections::VecDeque;
use std::marker::PhantomData;
use std::panic::RefUnwindSafe;
pub use std::sync::mpsc::{RecvError, RecvTimeoutError, SendError, TryRecvError, TrySendError};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use std::{fmt, mem};

use super::clock::Instant;
use super::switch_point;
use super::thread::idle;
use super::waiters::Waiters;

/// Creates a channel that is never full.
pub fn channel<T>() -> (Sender<T>, Receiver<T>) {
    let (sender, receiver) = sync_channel(usize::MAX);
    (Sender(sender), receiver)
}

/// Creates a channel that holds at most `capacity` messages.
pub fn sync_channel<T>(capacity: usize) -> (SyncSender<T>, Receiver<T>) {
    let state =
        State { messages: VecDeque::new(), senders: 1, receiver: ReceiverState::Idle, sending: 0 };
    let channel = Arc::new(Channel {
        capacity,
        state: Mutex::new(state),
        blocked_senders: Waiters::new(),
        blocked_receiver: Waiters::new(),
    });
    let sender = SyncSender { channel: Arc::clone(&channel) };
    (sender, Receiver { channel, not_sync: PhantomData })
}

/// The checker's [`std::sync::mpsc::Sender`].
pub struct Sender<T>(SyncSender<T>);

impl<T> Sender<T> {
    pub fn send(&self, message: T) -> Result<(), SendError<T>> {
        self.0.send(message)
    }
}

impl<T> Clone for Sender<T> {
    fn clone(&self) -> Self {
        Self(self.0.clone())
    }
}

/// The checker's [`std::sync::mpsc::SyncSender`].
pub struct SyncSender<T> {
    channel: Arc<Channel<T>>,
}

impl<T> SyncSender<T> {
    pub fn send(&self, message: T) -> Result<(), SendError<T>> {
        switch_point();
        let mut unsent = Some(message);
        let try_push = || {
            let message =
                unsent.take().expect("only a send that found the channel full is retried");
            match self.channel.push(message) {
                Ok(()) => Some(Ok(())),
                Err(TrySendError::Disconnected(message)) => Some(Err(SendError(message))),
                Err(TrySendError::Full(message)) => {
                    unsent = Some(message);
                    None
                }
            }
        };
        self.channel.state().sending += 1;
        let result = self.channel.blocked_senders.wait(try_push);
        self.channel.state().sending -= 1;
        result
    }

    pub fn try_send(&self, message: T) -> Result<(), TrySendError<T>> {
        switch_point();
        self.channel.push(message)
    }
}

impl<T> Clone for SyncSender<T> {
    fn clone(&self) -> Self {
        self.channel.state().senders += 1;
        Self { channel: Arc::clone(&self.channel) }
    }
}

impl<T> Drop for SyncSender<T> {
    fn drop(&mut self) {
        // Only dropping the last sender affects another thread, so the others need no switch.
        if self.channel.state().senders == 1 {
            switch_point();
        }
        let mut state = self.channel.state();
        state.senders -= 1;
        if state.senders == 0 {
            drop(state);
            self.channel.blocked_receiver.wake_all();
        }
    }
}

/// The checker's [`std::sync::mpsc::Receiver`].
pub struct Receiver<T> {
    channel: Arc<Channel<T>>,
    /// Std's receiver is not `Sync` either.
    not_sync: PhantomData<Cell<()>>,
}

impl<T> RefUnwindSafe for Receiver<T> {}

impl<T> Receiver<T> {
    pub fn recv(&self) -> Result<T, RecvError> {
        switch_point();
        self.channel.receive(None).expect("there is no deadline")
    }

    pub fn recv_timeout(&self, timeout: Duration) -> Result<T, RecvTimeoutError> {
        switch_point();
        // Even a timeout of zero receives a message that is already on offer.
        let deadline =
            if self.channel.has_offer() { None } else { Instant::now().checked_add(timeout) };
        let received = self.channel.receive(deadline);
        let result = received.ok_or(RecvTimeoutError::Timeout)?;
        result.map_err(RecvTimeoutError::from)
    }

    pub fn try_recv(&self) -> Result<T, TryRecvError> {
        switch_point();
        let received =
            if self.channel.has_offer() { self.channel.receive(None) } else { self.channel.pop() };
        let result = received.ok_or(TryRecvError::Empty)?;
        result.map_err(TryRecvError::from)
    }

    pub fn iter(&self) -> Iter<'_, T> {
        Iter(self)
    }

    pub fn try_iter(&self) -> TryIter<'_, T> {
        TryIter(self)
    }
}

impl<T> Drop for Receiver<T> {
    fn drop(&mut self) {
        // Without senders, no other thread is affected, so no switch is needed.
        if self.channel.state().senders > 0 {
            switch_point();
        }
        let mut state = self.channel.state();
        state.receiver = ReceiverState::Dropped;
        let messages = mem::take(&mut state.messages);
        drop(state);
        self.channel.blocked_senders.wake_all();
        // Their destructors may use the channel, so the state must be unlocked by now.
        drop(messages);
    }
}

/// The checker's [`std::sync::mpsc::Iter`].
#[derive(Debug)]
pub struct Iter<'a, T>(&'a Receiver<T>);

impl<T> Iterator for Iter<'_, T> {
    type Item = T;

    fn next(&mut self) -> Option<T> {
        self.0.recv().ok()
    }
}

/// The checker's [`std::sync::mpsc::TryIter`].
#[derive(Debug)]
pub struct TryIter<'a, T>(&'a Receiver<T>);

impl<T> Iterator for TryIter<'_, T> {
    type Item = T;

    fn next(&mut self) -> Option<T> {
        self.0.try_recv().ok()
    }
}

/// The checker's [`std::sync::mpsc::IntoIter`].
#[derive(Debug)]
pub struct IntoIter<T>(Receiver<T>);

impl<T> Iterator for IntoIter<T> {
    type Item = T;

    fn next(&mut self) -> Option<T> {
        self.0.recv().ok()
    }
}

impl<'a, T> IntoIterator for &'a Receiver<T> {
    type Item = T;
    type IntoIter = Iter<'a, T>;

    fn into_iter(self) -> Iter<'a, T> {
        Iter(self)
    }
}

impl<T> IntoIterator for Receiver<T> {
    type Item = T;
    type IntoIter = IntoIter<T>;

    fn into_iter(self) -> IntoIter<T> {
        IntoIter(self)
    }
}

impl<T> fmt::Debug for Sender<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Sender").finish_non_exhaustive()
    }
}

impl<T> fmt::Debug for SyncSender<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SyncSender").finish_non_exhaustive()
    }
}

impl<T> fmt::Debug for Receiver<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Receiver").finish_non_exhaustive()
    }
}

/// What the senders and the receiver share.
struct Channel<T> {
    capacity: usize,
    state: Mutex<State<T>>,
    blocked_senders: Waiters,
    blocked_receiver: Waiters,
}

struct State<T> {
    messages: VecDeque<T>,
    senders: usize,
    receiver: ReceiverState,
    /// The number of senders that are blocked in `send`.
    sending: usize,
}

#[derive(Clone, Copy, PartialEq)]
enum ReceiverState {
    Idle,
    /// It is in `recv`. A channel without capacity accepts one message in this state.
    Receiving,
    Dropped,
}

impl<T> Channel<T> {
    fn state(&self) -> MutexGuard<'_, State<T>> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn is_rendezvous(&self) -> bool {
        self.capacity == 0
    }

    /// Returns whether a sender is blocked on a rendezvous channel, and so still holds its message.
    ///
    /// Waiting for that message cannot hang: the sender continues once the receiver is receiving.
    fn has_offer(&self) -> bool {
        self.is_rendezvous() && self.state().sending > 0
    }

    /// Appends a message, or returns it if the channel is full or the receiver was dropped.
    fn push(&self, message: T) -> Result<(), TrySendError<T>> {
        let mut state = self.state();
        let capacity = match state.receiver {
            ReceiverState::Dropped => return Err(TrySendError::Disconnected(message)),
            ReceiverState::Receiving if self.is_rendezvous() => 1,
            ReceiverState::Receiving | ReceiverState::Idle => self.capacity,
        };
        if state.messages.len() >= capacity {
            return Err(TrySendError::Full(message));
        }

        state.messages.push_back(message);
        drop(state);
        self.blocked_receiver.wake_all();
        Ok(())
    }

    /// Takes the oldest message. Returns `None` if there is none yet.
    fn pop(&self) -> Option<Result<T, RecvError>> {
        let mut state = self.state();
        let Some(message) = state.messages.pop_front() else {
            return (state.senders == 0).then_some(Err(RecvError));
        };
        drop(state);
        // A rendezvous channel has no free space until the next call of `receive`.
        if !self.is_rendezvous() {
            self.blocked_senders.wake_all();
        }
        Some(Ok(message))
    }

    /// Blocks until there is a message or no sender. Returns `None` at the deadline.
    fn receive(&self, deadline: Option<Instant>) -> Option<Result<T, RecvError>> {
        self.state().receiver = ReceiverState::Receiving;
        // That has made space for one message in a rendezvous channel.
        if self.is_rendezvous() {
            self.blocked_senders.wake_all();
        }
        let wait = || self.blocked_receiver.wait_until(deadline, || self.pop());
        // A thread that is idle here is waiting for work, so it may outlive the test.
        let received = idle(wait);
        self.state().receiver = ReceiverState::Idle;
        received
    }
}
