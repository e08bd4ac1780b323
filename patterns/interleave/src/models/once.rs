//! `std::sync`'s cells that are filled once.

use std::ops::Deref;
use std::sync::{Mutex, PoisonError};

use shuttle::sync::Once;

use super::turns::switch_point;

/// As `std::sync::OnceLock`.
#[derive(Debug)]
pub struct OnceLock<T> {
    once: Once,
    value: std::sync::OnceLock<T>,
}

impl<T> OnceLock<T> {
    /// Empty.
    #[track_caller]
    pub const fn new() -> Self {
        Self { once: Once::new(), value: std::sync::OnceLock::new() }
    }

    /// What is in it.
    pub fn get(&self) -> Option<&T> {
        switch_point();
        self.value.get()
    }

    /// Fills it.
    ///
    /// # Errors
    ///
    /// With the value, if it was full.
    pub fn set(&self, value: T) -> Result<(), T> {
        let mut value = Some(value);
        self.get_or_init(|| value.take().expect("it is called once"));
        value.map_or(Ok(()), Err)
    }

    /// What is in it; if there is nothing, it is filled with this. One fills it, and others wait for that.
    pub fn get_or_init(&self, value: impl FnOnce() -> T) -> &T {
        // A static is full from the run before.
        self.once.call_once(|| _ = self.value.get_or_init(value));
        self.value.get().expect("it is full")
    }
}

impl<T> Default for OnceLock<T> {
    fn default() -> Self {
        Self::new()
    }
}

/// As `std::sync::LazyLock`.
#[derive(Debug)]
pub struct LazyLock<T, F = fn() -> T> {
    value: OnceLock<T>,
    /// Until it is called.
    init: Mutex<Option<F>>,
}

impl<T, F: FnOnce() -> T> LazyLock<T, F> {
    /// Filled with this when somebody looks.
    #[track_caller]
    pub const fn new(init: F) -> Self {
        Self { value: OnceLock::new(), init: Mutex::new(Some(init)) }
    }
}

impl<T, F: FnOnce() -> T> Deref for LazyLock<T, F> {
    type Target = T;

    fn deref(&self) -> &T {
        self.value.get_or_init(|| {
            let init = self.init.lock().unwrap_or_else(PoisonError::into_inner).take();
            init.expect("it is called once")()
        })
    }
}
