//! Functions of the C library that the test binary defines itself, so that the linker prefers them.
//!
//! They see the calls of every crate, instrumented or not. Some make random numbers and the time
//! the same in every run. The others skip the test before it blocks the checker's only OS thread
//! or has an effect outside its process, which would be repeated thousands of times.
#![allow(unsafe_code, reason = "defines and calls functions of the C library")]

use std::cell::Cell;
use std::ffi::{c_int, c_long, c_uint, c_void};
use std::sync::atomic::{AtomicPtr, Ordering::Relaxed};
use std::time::Duration;
use std::{mem, ptr};

use super::crash::skip;
use super::process::give_up;
use crate::models::clock::Instant;
use crate::tasks;

pub(super) type Pointer = *mut c_void;

/// What the system's clocks say at the start of a run: the first second of 2026.
const START_TIME: Duration = Duration::from_hours(490_896);

/// The multiplier of Knuth's linear congruential generator.
const RANDOM_MULTIPLIER: u64 = 6_364_136_223_846_793_005;

/// The bits of a futex call's second argument that select the operation. The others are flags.
const FUTEX_OPERATION_MASK: u8 = 0x7f;

thread_local! {
    static RANDOM_STATE: Cell<u64> = const { Cell::new(0) };
    /// The checker's clock at the start of the run.
    static START: Cell<Option<Instant>> = const { Cell::new(None) };
}

/// Starts a run.
pub(super) fn reset() {
    RANDOM_STATE.set(0);
    START.set(Some(Instant::now()));
}

/// Returns whether the caller is a thread of the test, and not the checker or the test harness.
pub(super) fn is_in_test() -> bool {
    START.get().is_some() && tasks::current().is_some()
}

/// Calls the function that ours hides. It must be given its real signature.
macro_rules! original {
    ($name:ident($($argument:ident: $type:ty),*) -> $result:ty) => {{
        static ADDRESS: AtomicPtr<c_void> = AtomicPtr::new(ptr::null_mut());
        // SAFETY: the next function with this name is the C library's, which has this signature.
        // Our caller meets its preconditions.
        unsafe {
            if ADDRESS.load(Relaxed).is_null() {
                let name = concat!(stringify!($name), "\0");
                ADDRESS.store(libc::dlsym(libc::RTLD_NEXT, name.as_ptr().cast()), Relaxed);
            }
            let address = ADDRESS.load(Relaxed);
            mem::transmute::<Pointer, unsafe extern "C" fn($($type),*) -> $result>(address)($($argument),*)
        }
    }};
}

pub(super) use original;

/// Gives every run the same random bytes, and with them the same order of each `HashMap`.
#[unsafe(no_mangle)]
unsafe extern "C" fn getrandom(buffer: *mut u8, length: usize, _flags: c_uint) -> isize {
    for index in 0..length {
        let state = RANDOM_STATE.get().wrapping_mul(RANDOM_MULTIPLIER).wrapping_add(1);
        RANDOM_STATE.set(state);
        // The high bits of this generator are the most random.
        let highest_byte = state.to_be_bytes()[0];
        // SAFETY: the caller passes a buffer of this length.
        unsafe { buffer.add(index).write(highest_byte) };
    }
    length.cast_signed()
}

/// Makes `SystemTime`, and the `Instant` of crates that are not instrumented, follow the checker's clock.
#[unsafe(no_mangle)]
unsafe extern "C" fn clock_gettime(clock: libc::clockid_t, time: *mut libc::timespec) -> c_int {
    let Some(start) = START.get().filter(|_| is_in_test()) else {
        return original!(clock_gettime(clock: libc::clockid_t, time: *mut libc::timespec) -> c_int);
    };

    let now = START_TIME + start.elapsed();
    let now =
        libc::timespec { tv_sec: now.as_secs().cast_signed(), tv_nsec: now.subsec_nanos().into() };
    // SAFETY: the caller passes a pointer that is valid for a write.
    unsafe { time.write(now) };
    0
}

/// Catches the futex calls of the real `std`, and the system call of older `getrandom` crates.
///
/// The original is variadic, which on Linux passes integers exactly as fixed arguments.
#[unsafe(no_mangle)]
unsafe extern "C" fn syscall(
    number: c_long,
    first: Pointer,
    second: usize,
    third: usize,
    fourth: usize,
    fifth: usize,
    sixth: usize,
) -> c_long {
    if number == libc::SYS_getrandom {
        // SAFETY: the system call has the same preconditions.
        return unsafe { getrandom(first.cast(), second, 0) } as c_long;
    }

    let operation = (second as u8 & FUTEX_OPERATION_MASK).into();
    let waits = matches!(operation, libc::FUTEX_WAIT | libc::FUTEX_WAIT_BITSET);
    if number == libc::SYS_futex && waits && is_in_test() {
        give_up("it blocks in a library that is not instrumented");
    }

    original!(syscall(
        number: c_long, first: Pointer, second: usize, third: usize, fourth: usize, fifth: usize,
        sixth: usize
    ) -> c_long)
}

/// Defines functions that call the C library's. In a test, they first run a check that may skip it.
macro_rules! guard {
    ($(fn $name:ident($($argument:ident: $type:ty),*) => $check:expr;)*) => {$(
        #[unsafe(no_mangle)]
        unsafe extern "C" fn $name($($argument: $type),*) -> c_int {
            if is_in_test() {
                $check;
            }
            original!($name($($argument: $type),*) -> c_int)
        }
    )*};
}

pub(super) use guard;

guard! {
    fn kill(process: c_int, signal: c_int) => skip("it sends a signal");
    fn raise(signal: c_int) => skip("it sends a signal");
    fn system(command: Pointer) => skip("it starts a process");
    fn fork() => skip("it starts a process");
    fn posix_spawnp(
        pid: Pointer, file: Pointer, actions: Pointer, attributes: Pointer, args: Pointer, env: Pointer
    ) => skip("it starts a process");
    fn pthread_create(thread: Pointer, attributes: Pointer, start: Pointer, argument: Pointer) =>
        skip("a library that is not instrumented starts a thread");
}
