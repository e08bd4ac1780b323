//! The checker's replacements for `Once`, `OnceLock` and `LazyLock`.
//!
//! The initializer may be preempted, and std's types would then block the one OS thread on which all
//! threads of a scenario run. So callers wait in this file's `Once`, and std's types only store the value.
//! `switch_point()` is where the checker may run other threads.
//!
//! Items without documentation behave like their originals in std.
//! As there, a static of these types stays initialized until the process ends.

use std::fmt;
use std::ops::{Deref, DerefMut};
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::{Mutex, MutexGuard, PoisonError};

use super::switch_point;
use super::waiters::Waiters;

/// The checker's [`std::sync::Once`].
pub struct Once {
    state: Mutex<State>,
    waiters: Waiters,
}

#[derive(Clone, Copy, PartialEq)]
enum State {
    New,
    Running,
    Poisoned,
    Complete,
}

/// The checker's [`std::sync::OnceState`].
#[derive(Debug)]
pub struct OnceState {
    is_poisoned: bool,
}

impl OnceState {
    pub fn is_poisoned(&self) -> bool {
        self.is_poisoned
    }
}

const POISONED: &str = "Once instance has previously been poisoned";

impl Once {
    pub const fn new() -> Self {
        Self { state: Mutex::new(State::New), waiters: Waiters::new() }
    }

    pub fn call_once<F: FnOnce()>(&self, init: F) {
        self.call_once_force(|state| {
            assert!(!state.is_poisoned, "{POISONED}");
            init();
        });
    }

    pub fn call_once_force<F: FnOnce(&OnceState)>(&self, init: F) {
        // Completion is final, so there is nothing to explore.
        if *self.state() == State::Complete {
            return;
        }

        switch_point();
        let before = self.wait_for(|state| state != State::Running);
        if before == State::Complete {
            return;
        }

        *self.state() = State::Running;
        let state = OnceState { is_poisoned: before == State::Poisoned };
        let result = catch_unwind(AssertUnwindSafe(|| {
            init(&state);
            // Other threads can see the initializer's last operation before the `Once` is complete.
            switch_point();
        }));
        *self.state() = if result.is_ok() { State::Complete } else { State::Poisoned };
        self.waiters.wake_all();
        result.unwrap_or_else(|panic| resume_unwind(panic));
    }

    pub fn is_completed(&self) -> bool {
        if *self.state() != State::Complete {
            switch_point();
        }
        *self.state() == State::Complete
    }

    pub fn wait(&self) {
        let state = self.wait_for(|state| matches!(state, State::Complete | State::Poisoned));
        assert!(state == State::Complete, "{POISONED}");
    }

    pub fn wait_force(&self) {
        self.wait_for(|state| state == State::Complete);
    }

    /// Blocks until the state is a wanted one, and returns it.
    fn wait_for(&self, is_wanted: fn(State) -> bool) -> State {
        self.waiters.wait(|| {
            let state = *self.state();
            is_wanted(state).then_some(state)
        })
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Default for Once {
    fn default() -> Self {
        Self::new()
    }
}

impl fmt::Debug for Once {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Once").finish_non_exhaustive()
    }
}

/// The checker's [`std::sync::OnceLock`].
pub struct OnceLock<T> {
    once: Once,
    value: std::sync::OnceLock<T>,
}

impl<T> OnceLock<T> {
    pub const fn new() -> Self {
        Self { once: Once::new(), value: std::sync::OnceLock::new() }
    }

    pub fn get(&self) -> Option<&T> {
        if self.once.is_completed() { self.value.get() } else { None }
    }

    pub fn get_mut(&mut self) -> Option<&mut T> {
        self.value.get_mut()
    }

    pub fn wait(&self) -> &T {
        self.once.wait_force();
        self.value.get().expect("it is initialized")
    }

    pub fn set(&self, value: T) -> Result<(), T> {
        let mut value = Some(value);
        self.get_or_init(|| value.take().expect("this is called once"));
        // The value is still here if the cell was already initialized.
        value.map_or(Ok(()), Err)
    }

    pub fn get_or_init<F: FnOnce() -> T>(&self, init: F) -> &T {
        self.once.call_once_force(|_| _ = self.value.set(init()));
        self.value.get().expect("it is initialized")
    }

    pub fn into_inner(self) -> Option<T> {
        self.value.into_inner()
    }

    pub fn take(&mut self) -> Option<T> {
        self.once = Once::new();
        self.value.take()
    }
}

impl<T> Default for OnceLock<T> {
    fn default() -> Self {
        Self::new()
    }
}

impl<T> From<T> for OnceLock<T> {
    fn from(value: T) -> Self {
        let once = Once { state: Mutex::new(State::Complete), waiters: Waiters::new() };
        Self { once, value: value.into() }
    }
}

impl<T: Clone> Clone for OnceLock<T> {
    fn clone(&self) -> Self {
        self.get().cloned().map(Self::from).unwrap_or_default()
    }
}

impl<T: PartialEq> PartialEq for OnceLock<T> {
    fn eq(&self, other: &Self) -> bool {
        self.get() == other.get()
    }
}

impl<T: Eq> Eq for OnceLock<T> {}

impl<T: fmt::Debug> fmt::Debug for OnceLock<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.value.fmt(f)
    }
}

/// The checker's [`std::sync::LazyLock`].
pub struct LazyLock<T, F = fn() -> T> {
    cell: OnceLock<T>,
    /// The first caller takes it. If it panics, the cell stays empty forever.
    init: Mutex<Option<F>>,
}

impl<T, F: FnOnce() -> T> LazyLock<T, F> {
    pub const fn new(init: F) -> Self {
        Self { cell: OnceLock::new(), init: Mutex::new(Some(init)) }
    }

    pub fn force(this: &Self) -> &T {
        this.cell.get_or_init(|| {
            let init = this.init.lock().unwrap_or_else(PoisonError::into_inner).take();
            init.expect("LazyLock instance has previously been poisoned")()
        })
    }

    pub fn force_mut(this: &mut Self) -> &mut T {
        Self::force(this);
        this.cell.get_mut().expect("it is initialized")
    }
}

impl<T, F> LazyLock<T, F> {
    pub fn get(this: &Self) -> Option<&T> {
        this.cell.get()
    }

    pub fn get_mut(this: &mut Self) -> Option<&mut T> {
        this.cell.get_mut()
    }
}

impl<T, F: FnOnce() -> T> Deref for LazyLock<T, F> {
    type Target = T;

    fn deref(&self) -> &T {
        Self::force(self)
    }
}

impl<T, F: FnOnce() -> T> DerefMut for LazyLock<T, F> {
    fn deref_mut(&mut self) -> &mut T {
        Self::force_mut(self)
    }
}

impl<T: Default> Default for LazyLock<T> {
    fn default() -> Self {
        Self::new(T::default)
    }
}

impl<T, F> From<T> for LazyLock<T, F> {
    fn from(value: T) -> Self {
        Self { cell: value.into(), init: Mutex::new(None) }
    }
}

impl<T: fmt::Debug, F> fmt::Debug for LazyLock<T, F> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.cell.value.get() {
            Some(value) => f.debug_tuple("LazyLock").field(value).finish(),
            None => f.write_str("LazyLock(<uninit>)"),
        }
    }
}
