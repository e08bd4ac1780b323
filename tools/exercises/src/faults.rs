//! What real machines do and the checker does not: spurious wakeups, long waits, and clocks that
//! disagree.
//!
//! [`Condvar`], [`yield_now`] and [`SystemTime`] replace those of `std` in the reader's file. A
//! judge decides when they misbehave, so they add no schedules.

use std::cell::Cell;
use std::ops::{Add, Deref, Sub};
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::sync::{LockResult, PoisonError, mpsc};
use std::time::Duration;

use interleave::note;
use interleave::sync::MutexGuard;
use interleave::time::Instant;

/// The date at the start of a run, as the time since 1970.
const START_DATE: Duration = Duration::from_hours(500_000);

/// The number of spurious wakeups in a run that has any. With one, two `if`s would pass for a loop.
const SPURIOUS_WAKEUPS: usize = 3;

/// Threads that yield this often in one run are taken to wait in a loop.
const MAX_YIELDS: usize = 1_000;

/// A condition under which a scenario is repeated.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Fault {
    /// The first calls of [`Condvar::wait`] return without a notification.
    SpuriousWakeups,
    /// Slow work lasts until the other threads block, and yielding lets none of them run.
    LongWaits,
}

static HAS_WAITED: AtomicBool = AtomicBool::new(false);
static HAS_YIELDED: AtomicBool = AtomicBool::new(false);

thread_local! {
    /// The instant at which the system clock shows [`START_DATE`]. The threads of a scenario run on
    /// one OS thread, so they share it.
    static START: Cell<Instant> = Cell::new(Instant::now());
    /// How far the system clock has been set back in this run.
    static SET_BACK: Cell<Duration> = const { Cell::new(Duration::ZERO) };
    pub(crate) static FAULT: Cell<Option<Fault>> = const { Cell::new(None) };
    /// The number of waits or yields that the fault has affected in this run.
    static AFFECTED: Cell<usize> = const { Cell::new(0) };
}

/// Starts a run, with or without a fault.
pub(crate) fn start_run(fault: Option<Fault>) {
    FAULT.set(fault);
    AFFECTED.set(0);
    START.set(Instant::now());
    SET_BACK.set(Duration::ZERO);
}

/// Returns whether [`Condvar::wait`] was called since the last call of this function.
pub(crate) fn take_has_waited() -> bool {
    HAS_WAITED.swap(false, SeqCst)
}

/// Returns whether [`yield_now`] was called since the last call of this function.
pub(crate) fn take_has_yielded() -> bool {
    HAS_YIELDED.swap(false, SeqCst)
}

/// Lets other threads run, except in a run that looks for busy waiting.
pub fn yield_now() {
    if FAULT.get() != Some(Fault::LongWaits) {
        HAS_YIELDED.store(true, SeqCst);
        return interleave::thread::yield_now();
    }
    AFFECTED.set(AFFECTED.get() + 1);
    assert!(
        AFFECTED.get() < MAX_YIELDS,
        "a thread waits by yielding or spinning in a loop, which keeps the CPU busy; block \
         instead, on a lock, a channel or a `Condvar`"
    );
}

/// Makes [`SystemTime`] jump back, as it does when a clock that ran fast is corrected.
pub fn set_clock_back(by: Duration) {
    SET_BACK.set(SET_BACK.get() + by);
}

/// Runs `work` on a machine with its own clock, so the time that it takes does not pass here.
pub fn on_another_machine<T: Send + 'static>(work: fn() -> T) -> T {
    // Every search has a clock, and all of them start at the same time.
    let (sender, results) = mpsc::sync_channel(1);
    interleave::holds(0, move || _ = sender.try_send(work()));
    results.recv().expect("the work has run")
}

/// The checker's `Condvar`, with a `wait` that can return without a notification.
#[derive(Debug, Default)]
pub struct Condvar(interleave::sync::Condvar);

impl Condvar {
    /// Creates a condition variable.
    pub const fn new() -> Self {
        Self(interleave::sync::Condvar::new())
    }

    /// Blocks until the thread is notified or wakes spuriously.
    ///
    /// # Errors
    ///
    /// Fails if the mutex is poisoned.
    pub fn wait<'a, T>(&self, guard: MutexGuard<'a, T>) -> LockResult<MutexGuard<'a, T>> {
        HAS_WAITED.store(true, SeqCst);
        if FAULT.get() != Some(Fault::SpuriousWakeups) || AFFECTED.get() == SPURIOUS_WAKEUPS {
            return self.0.wait(guard);
        }
        AFFECTED.set(AFFECTED.get() + 1);

        // This unlocks the mutex and locks it again.
        let result = self.0.wait_timeout(guard, Duration::ZERO);
        note!("`wait` returns without a notification");
        result.map(|(guard, _)| guard).map_err(|poison| PoisonError::new(poison.into_inner().0))
    }
}

impl Deref for Condvar {
    type Target = interleave::sync::Condvar;

    fn deref(&self) -> &Self::Target {
        &self.0
    }
}

/// A date on the system clock, which follows simulated time but can be [set back](set_clock_back).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SystemTime(Duration);

/// The start of 1970.
pub const UNIX_EPOCH: SystemTime = SystemTime(Duration::ZERO);

impl SystemTime {
    /// The start of 1970.
    pub const UNIX_EPOCH: Self = UNIX_EPOCH;

    /// Returns the date that the system clock shows.
    pub fn now() -> Self {
        Self(START_DATE + START.get().elapsed()) - SET_BACK.get()
    }

    /// Returns the time from `earlier` to this date.
    ///
    /// # Errors
    ///
    /// If `earlier` is the later date, the error says by how much.
    pub fn duration_since(&self, earlier: Self) -> Result<Duration, Duration> {
        self.0.checked_sub(earlier.0).ok_or(self.0.abs_diff(earlier.0))
    }

    /// Returns the time from this date to now.
    ///
    /// # Errors
    ///
    /// If this date is in the future, the error says by how much.
    pub fn elapsed(&self) -> Result<Duration, Duration> {
        Self::now().duration_since(*self)
    }
}

impl Add<Duration> for SystemTime {
    type Output = Self;

    fn add(self, duration: Duration) -> Self {
        Self(self.0 + duration)
    }
}

impl Sub<Duration> for SystemTime {
    type Output = Self;

    fn sub(self, duration: Duration) -> Self {
        Self(self.0.saturating_sub(duration))
    }
}
