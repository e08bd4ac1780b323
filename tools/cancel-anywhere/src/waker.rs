//! A waker that finds out at which await a future is waiting.
//!
//! Before a future returns `Pending` it has to clone its waker or wake it. At that moment every
//! async function that is waiting for it is on the call stack, so the waker records the stack.

#![expect(unsafe_code, reason = "`std::task::Wake` has no hook for cloning a waker")]

use std::mem::ManuallyDrop;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, RawWaker, RawWakerVTable, Waker};
use std::thread::{self, ThreadId};

use tokio::sync::Notify;

use crate::stack::Stack;

/// The result of one observed poll.
pub(crate) struct Observed<T> {
    pub(crate) poll: Poll<T>,
    /// One stack for each use of the waker during the poll.
    pub(crate) stacks: Vec<Stack>,
    pub(crate) observer: Arc<Observer>,
}

/// The state behind the waker of one observed poll.
pub(crate) struct Observer {
    task: Waker,
    thread: ThreadId,
    /// `None` once the poll is over.
    stacks: Mutex<Option<Vec<Stack>>>,
    woken: Notify,
    is_being_replaced: AtomicBool,
}

/// Polls the future with a new waker, so that it cannot rely on a clone from an earlier poll.
pub(crate) fn observe<F: Future>(future: Pin<&mut F>, task: &Waker) -> Observed<F::Output> {
    let observer = Arc::new(Observer {
        task: task.clone(),
        thread: thread::current().id(),
        stacks: Mutex::new(Some(Vec::new())),
        woken: Notify::new(),
        is_being_replaced: AtomicBool::new(false),
    });
    // SAFETY: the functions of `VTABLE` treat the pointer as the `Arc<Observer>` that it is, and
    // `Observer` is `Send` and `Sync`.
    let waker = unsafe { Waker::from_raw(raw_waker(Arc::clone(&observer))) };

    let poll = future.poll(&mut Context::from_waker(&waker));
    let stacks = observer.stacks.lock().unwrap().take().unwrap_or_default();
    Observed { poll, stacks, observer }
}

impl Observer {
    /// Waits until the waker has been woken, which may have happened already.
    pub(crate) async fn woken(&self) {
        self.woken.notified().await;
    }

    /// Calls `poll`, which polls the future with a newer waker. If it wakes this older waker, that
    /// wakeup is ignored.
    ///
    /// Some futures wake the waker that they replace. With a new waker for every poll, they would
    /// be polled forever.
    pub(crate) fn while_replaced<T>(&self, poll: impl FnOnce() -> T) -> T {
        self.is_being_replaced.store(true, Relaxed);
        let result = poll();
        self.is_being_replaced.store(false, Relaxed);
        result
    }

    fn record_stack(&self) {
        if thread::current().id() == self.thread
            && let Some(stacks) = self.stacks.lock().unwrap().as_mut()
        {
            stacks.push(Stack::capture());
        }
    }

    fn wake(&self) {
        if thread::current().id() == self.thread && self.is_being_replaced.load(Relaxed) {
            return;
        }
        self.record_stack();
        self.woken.notify_one();
        self.task.wake_by_ref();
    }
}

static VTABLE: RawWakerVTable = RawWakerVTable::new(clone, wake, wake_by_ref, release);

/// Every waker is made here, so each one's pointer owns one reference to an `Observer`.
fn raw_waker(observer: Arc<Observer>) -> RawWaker {
    RawWaker::new(Arc::into_raw(observer).cast(), &VTABLE)
}

unsafe fn clone(pointer: *const ()) -> RawWaker {
    // SAFETY: the pointer is from `raw_waker`. `ManuallyDrop` leaves the waker its reference.
    let observer = ManuallyDrop::new(unsafe { Arc::<Observer>::from_raw(pointer.cast()) });
    observer.record_stack();
    raw_waker(Arc::clone(&observer))
}

unsafe fn wake(pointer: *const ()) {
    // SAFETY: the pointer is from `raw_waker`, and this call consumes the waker and its reference.
    let observer = unsafe { Arc::<Observer>::from_raw(pointer.cast()) };
    observer.wake();
}

unsafe fn wake_by_ref(pointer: *const ()) {
    // SAFETY: the pointer is from `raw_waker`, and the waker's reference outlives this call.
    let observer = unsafe { &*pointer.cast::<Observer>() };
    observer.wake();
}

unsafe fn release(pointer: *const ()) {
    // SAFETY: the pointer is from `raw_waker`, and this call consumes the waker and its reference.
    drop(unsafe { Arc::<Observer>::from_raw(pointer.cast()) });
}
