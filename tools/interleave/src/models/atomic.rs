//! The checker's replacement for `std::sync::atomic`.
//!
//! Every operation goes through `step`, where the checker may run other threads before and after it.
//! Items without documentation behave like their originals in std.
//!
//! The types wrap std's and have the same layout, which lock-free code often relies on. Only one
//! thread runs at a time, so every operation is sequentially consistent, whatever its ordering.

use std::sync::atomic as real;
pub use std::sync::atomic::{Ordering, compiler_fence, fence};
use std::{fmt, slice};

pub use shuttle::hint::spin_loop as spin_loop_hint;

use super::{switch_point, turns};

/// Performs an operation on an atomic, between two switch points.
fn step<A, R>(atomic: &A, operation: impl FnOnce(&A) -> R) -> R {
    switch_point();
    let result = operation(atomic);
    turns::after_atomic();
    result
}

/// Defines methods that let other threads run, and then call std's method of the same name.
macro_rules! operations {
    ($value:ty: $($name:ident)*) => {$(
        pub fn $name(&self, value: $value, order: Ordering) -> $value {
            step(&self.0, |atomic| atomic.$name(value, order))
        }
    )*};
}

/// Defines an atomic type with the methods that all of them have.
macro_rules! atomic {
    ($name:ident $(<$param:ident>)?, $value:ty) => {
        #[doc = concat!("The checker's [`std::sync::atomic::", stringify!($name), "`].")]
        #[repr(transparent)]
        pub struct $name$(<$param>)?(real::$name$(<$param>)?);

        impl$(<$param>)? $name$(<$param>)? {
            pub const fn new(value: $value) -> Self {
                Self(real::$name::new(value))
            }

            /// # Safety
            ///
            /// The same conditions apply as to std's `from_ptr`.
            #[allow(unsafe_code, reason = "the function is unsafe in std")]
            pub const unsafe fn from_ptr<'a>(pointer: *mut $value) -> &'a Self {
                // SAFETY: `Self` has the layout of std's type, for which the caller vouches.
                unsafe { &*pointer.cast() }
            }

            pub const fn as_ptr(&self) -> *mut $value {
                self.0.as_ptr()
            }

            pub fn get_mut(&mut self) -> &mut $value {
                self.0.get_mut()
            }

            pub fn from_mut(value: &mut $value) -> &mut Self {
                &mut Self::from_mut_slice(slice::from_mut(value))[0]
            }

            #[allow(unsafe_code, reason = "std has this function only since Rust 1.98")]
            pub fn from_mut_slice(values: &mut [$value]) -> &mut [Self] {
                let start = values.as_mut_ptr().cast::<Self>();
                assert!(start.is_aligned(), "on this target, the atomic needs a larger alignment");
                // SAFETY: the borrow is exclusive and aligned, and an atomic has the size and the
                // valid bit patterns of its value.
                unsafe { slice::from_raw_parts_mut(start, values.len()) }
            }

            #[allow(unsafe_code, reason = "std has this function only since Rust 1.98")]
            pub fn get_mut_slice(this: &mut [Self]) -> &mut [$value] {
                // SAFETY: the borrow is exclusive. An atomic has the size and the valid bit
                // patterns of its value, and at least its alignment.
                unsafe { slice::from_raw_parts_mut(this.as_mut_ptr().cast(), this.len()) }
            }

            pub const fn into_inner(self) -> $value {
                self.0.into_inner()
            }

            pub fn load(&self, order: Ordering) -> $value {
                step(&self.0, |atomic| atomic.load(order))
            }

            pub fn store(&self, value: $value, order: Ordering) {
                step(&self.0, |atomic| atomic.store(value, order));
            }

            operations!($value: swap);

            pub fn compare_exchange(
                &self,
                current: $value,
                new: $value,
                success: Ordering,
                failure: Ordering,
            ) -> Result<$value, $value> {
                step(&self.0, |atomic| atomic.compare_exchange(current, new, success, failure))
            }

            /// Unlike std's, it never fails spuriously.
            pub fn compare_exchange_weak(
                &self,
                current: $value,
                new: $value,
                success: Ordering,
                failure: Ordering,
            ) -> Result<$value, $value> {
                self.compare_exchange(current, new, success, failure)
            }

            pub fn compare_and_swap(&self, current: $value, new: $value, order: Ordering) -> $value {
                let (Ok(old) | Err(old)) = self.compare_exchange(current, new, order, Ordering::Relaxed);
                old
            }

            pub fn try_update(
                &self,
                set_order: Ordering,
                fetch_order: Ordering,
                mut change: impl FnMut($value) -> Option<$value>,
            ) -> Result<$value, $value> {
                let mut current = self.load(fetch_order);
                while let Some(new) = change(current) {
                    match self.compare_exchange(current, new, set_order, fetch_order) {
                        Ok(old) => return Ok(old),
                        Err(actual) => current = actual,
                    }
                }
                Err(current)
            }

            pub fn fetch_update(
                &self,
                set_order: Ordering,
                fetch_order: Ordering,
                change: impl FnMut($value) -> Option<$value>,
            ) -> Result<$value, $value> {
                self.try_update(set_order, fetch_order, change)
            }

            pub fn update(
                &self,
                set_order: Ordering,
                fetch_order: Ordering,
                mut change: impl FnMut($value) -> $value,
            ) -> $value {
                let (Ok(old) | Err(old)) = self.try_update(set_order, fetch_order, |old| Some(change(old)));
                old
            }
        }

        impl$(<$param>)? Default for $name$(<$param>)? {
            fn default() -> Self {
                Self(real::$name::default())
            }
        }

        impl$(<$param>)? From<$value> for $name$(<$param>)? {
            fn from(value: $value) -> Self {
                Self::new(value)
            }
        }

        impl$(<$param>)? fmt::Debug for $name$(<$param>)? {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.0.fmt(f)
            }
        }
    };
}

/// Defines atomic integer types, which also have arithmetic and bitwise methods.
macro_rules! atomic_integers {
    ($($name:ident: $value:ty),*) => {$(
        atomic!($name, $value);

        impl $name {
            operations!($value: fetch_add fetch_sub fetch_min fetch_max);
            operations!($value: fetch_and fetch_nand fetch_or fetch_xor);
        }
    )*};
}

atomic_integers!(AtomicI8: i8, AtomicI16: i16, AtomicI32: i32, AtomicI64: i64, AtomicIsize: isize);
atomic_integers!(AtomicU8: u8, AtomicU16: u16, AtomicU32: u32, AtomicU64: u64, AtomicUsize: usize);
atomic!(AtomicBool, bool);
atomic!(AtomicPtr<T>, *mut T);

impl AtomicBool {
    operations!(bool: fetch_and fetch_nand fetch_or fetch_xor);

    pub fn fetch_not(&self, order: Ordering) -> bool {
        self.fetch_xor(true, order)
    }
}

/// Like `operations!`, for the methods of `AtomicPtr` that take a number and return a pointer.
macro_rules! pointer_operations {
    ($($name:ident)*) => {$(
        pub fn $name(&self, value: usize, order: Ordering) -> *mut T {
            step(&self.0, |atomic| atomic.$name(value, order))
        }
    )*};
}

impl<T> AtomicPtr<T> {
    pointer_operations!(fetch_ptr_add fetch_ptr_sub fetch_byte_add fetch_byte_sub);
    pointer_operations!(fetch_and fetch_or fetch_xor);
}
