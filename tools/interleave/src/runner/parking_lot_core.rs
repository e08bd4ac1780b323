//! The API of `parking_lot_core`, on which `parking_lot`, `dashmap` and others build their locks.
//!
//! The real crate blocks in the kernel and keeps its queues in a global table that grows between
//! runs. Here each function is one step on one queue, and the locks themselves are the real code.
//!
//! `cargo interleave` substitutes this module for the crate, so the public items mirror the originals.
//! A key is the address of a lock. `step()` lets other threads run first. The real crate calls the
//! callbacks with its queue locked, so here they run in `calm`, where no thread is preempted.
#![allow(unsafe_code, clippy::missing_safety_doc, reason = "the originals are unsafe functions")]

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use crate::models::calm::calm;
use crate::models::clock::Instant;
use crate::models::waiters::{Waiters, step};

/// A value that a thread parks with, and that [`unpark_filter`] passes to its filter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ParkToken(pub usize);

/// A value that the unparking thread passes to the threads that it wakes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct UnparkToken(pub usize);

pub const DEFAULT_PARK_TOKEN: ParkToken = ParkToken(0);
pub const DEFAULT_UNPARK_TOKEN: UnparkToken = UnparkToken(0);

/// Why [`park`] has returned.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ParkResult {
    Unparked(UnparkToken),
    Invalid,
    TimedOut,
}

impl ParkResult {
    pub const fn is_unparked(self) -> bool {
        matches!(self, Self::Unparked(_))
    }
}

/// What an unpark operation has done.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct UnparkResult {
    pub unparked_threads: usize,
    pub requeued_threads: usize,
    pub have_more_threads: bool,
    /// The real crate sets this now and then, depending on the time. Here it is never set.
    pub be_fair: bool,
}

/// What [`unpark_filter`] does with a thread.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FilterOp {
    Unpark,
    Skip,
    Stop,
}

/// What [`unpark_requeue`] does with the parked threads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RequeueOp {
    Abort,
    UnparkOneRequeueRest,
    RequeueAll,
    UnparkOne,
    RequeueOne,
}

/// Never spins: spinning only adds schedules with the same outcomes.
#[derive(Debug, Default)]
pub struct SpinWait;

#[allow(clippy::unused_self, reason = "the originals take `self`")]
impl SpinWait {
    pub const fn new() -> Self {
        Self
    }

    pub const fn reset(&mut self) {}

    pub fn spin(&mut self) -> bool {
        false
    }

    pub fn spin_no_yield(&mut self) {}
}

/// The checker finds deadlocks by itself.
pub mod deadlock {
    pub unsafe fn acquire_resource(_key: usize) {}
    pub unsafe fn release_resource(_key: usize) {}
}

/// A parked thread.
struct Parked {
    key: Cell<usize>,
    park_token: ParkToken,
    /// This is set when the thread is unparked.
    unpark_token: Cell<Option<UnparkToken>>,
    waiter: Waiters,
}

thread_local! {
    /// The parked threads of the current run, in the order in which they are unparked.
    static QUEUE: RefCell<Vec<Rc<Parked>>> = const { RefCell::new(Vec::new()) };
}

/// Forgets the threads that the previous run left parked.
pub(super) fn reset() {
    QUEUE.take();
}

/// Parks the current thread on `key` if `validate` returns true, until it is unparked or times out.
pub unsafe fn park(
    key: usize,
    validate: impl FnOnce() -> bool,
    before_sleep: impl FnOnce(),
    timed_out: impl FnOnce(usize, bool),
    park_token: ParkToken,
    deadline: Option<Instant>,
) -> ParkResult {
    step();
    let is_valid = calm(validate);
    if !is_valid {
        return ParkResult::Invalid;
    }

    let me = Rc::new(Parked {
        key: Cell::new(key),
        park_token,
        unpark_token: Cell::new(None),
        waiter: Waiters::new(),
    });
    QUEUE.with_borrow_mut(|queue| queue.push(Rc::clone(&me)));
    before_sleep();
    let token = me.waiter.wait_until(deadline, || me.unpark_token.get());
    if let Some(token) = token {
        return ParkResult::Unparked(token);
    }

    dequeue(&me);
    let key = me.key.get(); // It may have been requeued.
    let was_last = parked_on(key).is_empty();
    calm(|| timed_out(key, was_last));
    ParkResult::TimedOut
}

/// Unparks the thread that has been parked on `key` the longest.
pub unsafe fn unpark_one(
    key: usize,
    callback: impl FnOnce(UnparkResult) -> UnparkToken,
) -> UnparkResult {
    step();
    let first: Vec<_> = parked_on(key).into_iter().take(1).collect();
    unpark(key, &first, 0, callback)
}

/// Unparks all threads that are parked on `key`, and returns their number.
pub unsafe fn unpark_all(key: usize, token: UnparkToken) -> usize {
    step();
    unpark(key, &parked_on(key), 0, |_| token).unparked_threads
}

/// Unparks the threads on `key` that `filter` selects.
pub unsafe fn unpark_filter(
    key: usize,
    mut filter: impl FnMut(ParkToken) -> FilterOp,
    callback: impl FnOnce(UnparkResult) -> UnparkToken,
) -> UnparkResult {
    step();
    let mut chosen = Vec::new();
    for thread in parked_on(key) {
        match calm(|| filter(thread.park_token)) {
            FilterOp::Unpark => chosen.push(thread),
            FilterOp::Skip => {}
            FilterOp::Stop => break,
        }
    }
    unpark(key, &chosen, 0, callback)
}

/// Unparks threads on the key `from`, or moves them to the key `to`, as `validate` decides.
pub unsafe fn unpark_requeue(
    from: usize,
    to: usize,
    validate: impl FnOnce() -> RequeueOp,
    callback: impl FnOnce(RequeueOp, UnparkResult) -> UnparkToken,
) -> UnparkResult {
    step();
    let operation = calm(validate);
    let threads = parked_on(from);
    let (first, rest) = threads.split_at(threads.len().min(1));
    let (unparked, requeued): (&[_], &[_]) = match operation {
        RequeueOp::Abort => return UnparkResult::default(),
        RequeueOp::UnparkOneRequeueRest => (first, rest),
        RequeueOp::RequeueAll => (&[], &threads),
        RequeueOp::UnparkOne => (first, &[]),
        RequeueOp::RequeueOne => (&[], first),
    };

    for thread in requeued {
        dequeue(thread);
        thread.key.set(to);
        QUEUE.with_borrow_mut(|queue| queue.push(Rc::clone(thread)));
    }
    unpark(from, unparked, requeued.len(), |result| callback(operation, result))
}

/// Unparks `threads`, which are parked on `key`, with the token that `callback` returns.
fn unpark(
    key: usize,
    threads: &[Rc<Parked>],
    requeued_threads: usize,
    callback: impl FnOnce(UnparkResult) -> UnparkToken,
) -> UnparkResult {
    for thread in threads {
        dequeue(thread);
    }
    let result = UnparkResult {
        unparked_threads: threads.len(),
        requeued_threads,
        have_more_threads: !parked_on(key).is_empty(),
        be_fair: false,
    };

    let token = calm(|| callback(result));
    for thread in threads {
        thread.unpark_token.set(Some(token));
        thread.waiter.wake_all();
    }
    result
}

fn parked_on(key: usize) -> Vec<Rc<Parked>> {
    QUEUE.with_borrow(|queue| {
        queue.iter().filter(|thread| thread.key.get() == key).cloned().collect()
    })
}

fn dequeue(thread: &Rc<Parked>) {
    QUEUE.with_borrow_mut(|queue| queue.retain(|other| !Rc::ptr_eq(other, thread)));
}
