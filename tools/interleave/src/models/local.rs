//! The checker's `thread_local!` and `LocalKey`.
//!
//! All threads of a scenario share one OS thread, so they would share std's thread-locals too. The
//! `shuttle` crate, which runs the threads, keeps a value for each of them. This wraps its key, and adds
//! the rest of std's API. Methods without documentation behave like their originals.

use std::cell::{Cell, RefCell};
use std::marker::PhantomData;
use std::{fmt, mem};

pub use shuttle::thread::AccessError;
use shuttle_engine::thread_support::DestroyedLastKey;

use crate::tasks;

/// Declares thread-local statics, as [`std::thread_local!`] does.
#[macro_export]
macro_rules! thread_local {
    () => {};
    ($(#[$meta:meta])* $vis:vis static $name:ident: $type:ty = const $init:block $(; $($rest:tt)*)?) => {
        $crate::thread_local!($(#[$meta])* $vis static $name: $type = $init $(; $($rest)*)?);
    };
    ($(#[$meta:meta])* $vis:vis static $name:ident: $type:ty = $init:expr $(; $($rest:tt)*)?) => {
        $(#[$meta])*
        $vis static $name: $crate::thread::LocalKey<$type> = $crate::thread::LocalKey::new(|| $init);
        $($crate::thread_local!($($rest)*);)?
    };
}

/// The checker's [`std::thread::LocalKey`].
pub struct LocalKey<T: 'static> {
    inner: shuttle::thread::LocalKey<T>,
    /// The key for a type without a destructor. Std never destroys such a value, so the destructors
    /// of other thread-locals may use it.
    plain: DestroyedLastKey<T>,
}

impl<T> LocalKey<T> {
    #[doc(hidden)]
    pub const fn new(init: fn() -> T) -> Self {
        let inner = shuttle::thread::LocalKey { init, _p: PhantomData };
        Self { inner, plain: DestroyedLastKey::new(init) }
    }

    pub fn with<R>(&'static self, read: impl FnOnce(&T) -> R) -> R {
        self.try_with(read).expect("cannot access a thread-local during or after its destruction")
    }

    pub fn try_with<R>(&'static self, read: impl FnOnce(&T) -> R) -> Result<R, AccessError> {
        tasks::assert_in_scenario();
        if mem::needs_drop::<T>() { self.inner.try_with(read) } else { self.plain.try_with(read) }
    }
}

impl<T> LocalKey<Cell<T>> {
    pub fn get(&'static self) -> T
    where
        T: Copy,
    {
        self.with(Cell::get)
    }

    pub fn set(&'static self, value: T) {
        self.with(|cell| cell.set(value));
    }

    pub fn take(&'static self) -> T
    where
        T: Default,
    {
        self.with(Cell::take)
    }

    pub fn replace(&'static self, value: T) -> T {
        self.with(|cell| cell.replace(value))
    }

    pub fn update(&'static self, change: impl FnOnce(T) -> T)
    where
        T: Copy,
    {
        self.with(|cell| cell.update(change));
    }
}

impl<T> LocalKey<RefCell<T>> {
    pub fn with_borrow<R>(&'static self, read: impl FnOnce(&T) -> R) -> R {
        self.with(|cell| read(&cell.borrow()))
    }

    pub fn with_borrow_mut<R>(&'static self, write: impl FnOnce(&mut T) -> R) -> R {
        self.with(|cell| write(&mut cell.borrow_mut()))
    }

    pub fn set(&'static self, value: T) {
        self.replace(value);
    }

    pub fn take(&'static self) -> T
    where
        T: Default,
    {
        self.with(RefCell::take)
    }

    pub fn replace(&'static self, value: T) -> T {
        self.with(|cell| cell.replace(value))
    }
}

impl<T> fmt::Debug for LocalKey<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LocalKey").finish_non_exhaustive()
    }
}
