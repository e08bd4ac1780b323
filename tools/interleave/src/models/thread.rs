//! The checker's replacement for `std::thread`.
//!
//! The threads are coroutines of the `shuttle` crate. They all run on one OS thread, so the
//! thread-locals in this file are shared by all threads of a run. Timeouts use the simulated
//! [clock](super::clock).

use std::cell::{Cell, RefCell};
use std::num::NonZero;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;
use std::{fmt, io};

pub use shuttle::thread::{ThreadId, yield_now};
pub use std::thread::Result;

pub use super::local::{AccessError, LocalKey};
pub use super::panics::panicking;

use super::clock::{Instant, advanced_to, is_paused, wait_until};
use super::panics;
use super::turns::{self, end_run, switch_point, until_others_wait};
use crate::record::{Action, record};
use crate::tasks::{self, me};

/// The same size as std's. A stack uses memory only as far as it is touched.
pub(crate) const STACK_SIZE: usize = 2 * 1024 * 1024;

/// Two threads are enough for a race. More would only multiply the schedules.
const CPUS: NonZero<usize> = NonZero::new(2).unwrap();

thread_local! {
    /// The threads that were unparked and have not returned from `park` since.
    static UNPARKED: RefCell<Vec<usize>> = const { RefCell::new(Vec::new()) };
    /// The number of spawned threads that have not ended.
    static LIVE_THREADS: Cell<usize> = const { Cell::new(0) };
    /// The number of threads that are inside [`idle`]: parked, sleeping, joining a thread, or
    /// waiting on std's `Condvar` or `mpsc` channel.
    static IDLE_THREADS: Cell<usize> = const { Cell::new(0) };
    /// Whether a thread can also be preempted between its last operation and its end.
    ///
    /// These schedules are left out until the first `is_finished` sets this flag. The search then
    /// restarts with it set.
    static PREEMPTS_END: Cell<bool> = const { Cell::new(false) };
}

pub(super) fn reset(preempts_end: bool) {
    UNPARKED.take();
    LIVE_THREADS.set(0);
    IDLE_THREADS.set(0);
    PREEMPTS_END.set(preempts_end);
}

pub(super) fn preempts_end() -> bool {
    PREEMPTS_END.get()
}

/// Ends a run whose scenario has returned.
///
/// Under adversarial rules, which `holds` uses, the other threads first run until they end or
/// block. The run passes if all remaining threads are [`idle`], but one that waits for a lock is a
/// deadlock. Under the rules of `explore` the run ends at once, as a process does when `main`
/// returns.
pub(crate) fn end_scenario() {
    // Under any rules, let a thread that is unwinding finish. All threads share std's panic count,
    // so abandoning it would leave `std::thread::panicking` true.
    if LIVE_THREADS.get() > 0 && (turns::is_adversarial() || std::thread::panicking()) {
        until_others_wait();
    }
    if LIVE_THREADS.get() > 0
        && (LIVE_THREADS.get() == IDLE_THREADS.get() || !turns::is_adversarial())
    {
        end_run();
    }
}

/// Calls `wait`, and counts the current thread as idle until it returns.
///
/// An idle thread is waiting for work, so it may outlive the scenario without being a deadlock.
pub(super) fn idle<R>(wait: impl FnOnce() -> R) -> R {
    /// Undoes the count, even if `wait` panics.
    struct IdleGuard;

    impl Drop for IdleGuard {
        fn drop(&mut self) {
            IDLE_THREADS.set(IDLE_THREADS.get() - 1);
        }
    }

    record(Action::Waits);
    IDLE_THREADS.set(IDLE_THREADS.get() + 1);
    let _guard = IdleGuard;
    wait()
}

/// A handle to a thread.
#[derive(Clone, Debug)]
pub struct Thread(shuttle::thread::Thread);

impl Thread {
    /// Returns the thread's ID, which is unique in the run.
    pub fn id(&self) -> ThreadId {
        self.0.id()
    }

    /// Returns the name that the [`Builder`] gave the thread.
    pub fn name(&self) -> Option<&str> {
        self.0.name()
    }

    /// Makes the thread's current or next `park` return.
    pub fn unpark(&self) {
        self.0.unpark();

        // Shuttle does not know that a thread in `park_timeout` is parked.
        let thread = tasks::number(self.id());
        UNPARKED.with_borrow_mut(|unparked| unparked.push(thread));
        turns::wake(thread);
    }
}

/// Returns a handle to the current thread.
pub fn current() -> Thread {
    Thread(shuttle::thread::current())
}

/// Blocks until the thread is unparked, or wakes spuriously.
pub fn park() {
    idle(shuttle::thread::park);
    UNPARKED.with_borrow_mut(|unparked| unparked.retain(|thread| *thread != me()));
}

/// Blocks until the thread is unparked or the timeout has expired.
pub fn park_timeout(time: Duration) {
    let is_unparked = || UNPARKED.with_borrow(|unparked| unparked.contains(&me()));
    let was_unparked = idle(|| wait_until(Instant::after(time), is_unparked));
    if was_unparked {
        park(); // Consumes the token without blocking.
    }
}

/// Blocks until the simulated clock has advanced by `time`.
pub fn sleep(time: Duration) {
    if is_paused() {
        idle(|| crate::block_on(advanced_to(Instant::after(time))));
    } else {
        idle(|| wait_until(Instant::after(time), || false));
    }
}

/// The checker's [`std::thread::JoinHandle`].
pub struct JoinHandle<T> {
    handle: shuttle::thread::JoinHandle<Result<T>>,
    thread: Thread,
    has_ended: Arc<AtomicBool>,
}

impl<T> JoinHandle<T> {
    /// Blocks until the thread has ended.
    ///
    /// # Errors
    ///
    /// Fails if the thread panicked, which it [must be allowed to](crate::threads_may_panic).
    pub fn join(self) -> Result<T> {
        idle(|| self.handle.join())?
    }

    /// Returns a handle to the thread.
    pub fn thread(&self) -> &Thread {
        &self.thread
    }

    /// Returns whether the thread has ended.
    pub fn is_finished(&self) -> bool {
        PREEMPTS_END.set(true);
        switch_point();
        self.has_ended.load(Relaxed)
    }
}

impl<T> fmt::Debug for JoinHandle<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("JoinHandle").finish_non_exhaustive()
    }
}

/// Runs a thread's body. A panic fails the scenario, unless threads [may panic](crate::threads_may_panic).
pub(super) fn catch_panic<T>(body: impl FnOnce() -> T) -> Result<T> {
    match catch_unwind(AssertUnwindSafe(body)) {
        Err(panic) if !panics::are_allowed() => resume_unwind(panic),
        result => result,
    }
}

/// Starts a thread.
#[track_caller]
pub fn spawn<F, T>(body: F) -> JoinHandle<T>
where
    F: FnOnce() -> T + Send + 'static,
    T: Send + 'static,
{
    Builder::new().spawn(body).expect("spawning never fails")
}

/// The checker's [`std::thread::Builder`].
#[derive(Debug, Default)]
pub struct Builder {
    name: Option<String>,
    stack_size: usize,
}

impl Builder {
    /// Creates a builder for a thread without a name.
    pub fn new() -> Self {
        Self::default()
    }

    /// Sets the thread's name, which traces show.
    #[must_use]
    pub fn name(self, name: String) -> Self {
        Self { name: Some(name), ..self }
    }

    /// Asks for a larger stack. A thread gets at least std's default, because the checker's own
    /// functions run on its stack too.
    #[must_use]
    pub fn stack_size(self, stack_size: usize) -> Self {
        Self { stack_size, ..self }
    }

    /// Starts the thread.
    ///
    /// # Errors
    ///
    /// Never fails.
    #[track_caller]
    pub fn spawn<F, T>(self, body: F) -> io::Result<JoinHandle<T>>
    where
        F: FnOnce() -> T + Send + 'static,
        T: Send + 'static,
    {
        tasks::assert_in_scenario();
        let builder = self.configure();

        let has_ended = Arc::new(AtomicBool::new(false));
        let end_flag = Arc::clone(&has_ended);
        let handle = builder.spawn(move || {
            let result = catch_panic(body);
            if preempts_end() {
                switch_point();
            }
            end_flag.store(true, Relaxed);
            LIVE_THREADS.set(LIVE_THREADS.get() - 1);
            result
        })?;
        LIVE_THREADS.set(LIVE_THREADS.get() + 1);

        let thread = Thread(handle.thread().clone());
        Ok(JoinHandle { handle, thread, has_ended })
    }

    fn configure(self) -> shuttle::thread::Builder {
        let builder = shuttle::thread::Builder::new().stack_size(self.stack_size.max(STACK_SIZE));
        match self.name {
            Some(name) => builder.name(name),
            None => builder,
        }
    }
}

/// Returns 2 on every machine, so that a verdict does not depend on where the test runs.
///
/// # Errors
///
/// Never fails.
#[expect(clippy::unnecessary_wraps, reason = "this is the signature in std")]
pub fn available_parallelism() -> io::Result<NonZero<usize>> {
    Ok(CPUS)
}
