//! A shared library that splits and delays the reads and writes of real TCP sockets.
//!
//! `confirm` compiles this file on its own, and loads it into the test with `LD_PRELOAD`. The variable
//! `INTERLEAVE_SOCKETS` lists what to do, each time with a chance of one half:
//!
//! - `read=3/12` cuts a read of 12 bytes to 3, and `write=3/12` does the same to a write.
//! - `slow` makes the rest of a read arrive after 40 ms instead of 2 ms.
//!
//! After a short call, tokio waits for a new event from the kernel. Setting the socket's low-water
//! mark causes one, because Linux then checks again whether the socket is ready.
#![allow(unsafe_code, unsafe_op_in_unsafe_fn, reason = "defines functions of the C library")]

use std::collections::BTreeSet;
use std::ffi::c_int;
use std::hash::{BuildHasher as _, RandomState};
use std::io::IoSlice;
use std::sync::{LazyLock, Mutex, MutexGuard};
use std::time::Duration;
use std::{env, ptr, slice, thread};

const DELAY: Duration = Duration::from_millis(2);
const SLOW_DELAY: Duration = Duration::from_millis(40);

// This file cannot depend on the `libc` crate. The values are those of Linux on x86, ARM and RISC-V.
const EAGAIN: c_int = 11;
const MSG_PEEK: c_int = 2;
const F_GETFL: c_int = 3;
const O_NONBLOCK: c_int = 0o4000;
const SO_RCVLOWAT: (c_int, c_int) = (1, 18);
const TCP_NOTSENT_LOWAT: (c_int, c_int) = (6, 25);

unsafe extern "C" {
    fn __errno_location() -> *mut c_int;
    fn fcntl(fd: c_int, command: c_int, ...) -> c_int;
    fn setsockopt(fd: c_int, level: c_int, name: c_int, value: &c_int, size: u32) -> c_int;
    // These do the work of the functions that this library hides.
    fn recvfrom(fd: c_int, to: *mut u8, max: usize, flags: c_int, _: *mut u8, _: *mut u8) -> isize;
    fn sendto(fd: c_int, from: *const u8, size: usize, flags: c_int, _: *mut u8, _: u32) -> isize;
    fn pwritev2(fd: c_int, parts: *const u8, count: c_int, offset: isize, flags: c_int) -> isize;
}

static SETTINGS: LazyLock<String> =
    LazyLock::new(|| env::var("INTERLEAVE_SOCKETS").unwrap_or_default());

/// Returns the sockets whose bytes count as not having arrived.
fn delayed() -> MutexGuard<'static, BTreeSet<c_int>> {
    static DELAYED: Mutex<BTreeSet<c_int>> = Mutex::new(BTreeSet::new());
    DELAYED.lock().expect("nothing panics with this lock")
}

/// Decides whether to cut a `read` or a `write` of this length, and to how many bytes.
fn cut(call: &str, length: usize) -> Option<usize> {
    let suffix = format!("/{length}");
    let mut cuts = SETTINGS.split(' ').filter_map(|setting| {
        setting.strip_prefix(call)?.strip_prefix('=')?.strip_suffix(&suffix)?.parse().ok()
    });
    cuts.find(|cut| *cut < length && RandomState::new().hash_one(0).is_multiple_of(2))
}

unsafe fn is_nonblocking(fd: c_int) -> bool {
    fcntl(fd, F_GETFL) & O_NONBLOCK != 0
}

/// Sets an option, given by its level and name, and returns whether the socket has it.
unsafe fn set_option(fd: c_int, (level, name): (c_int, c_int), value: c_int) -> bool {
    setsockopt(fd, level, name, &value, size_of::<c_int>() as u32) == 0
}

unsafe fn would_block() -> isize {
    *__errno_location() = EAGAIN;
    -1
}

#[unsafe(no_mangle)]
unsafe extern "C" fn recv(fd: c_int, buffer: *mut u8, max: usize, flags: c_int) -> isize {
    let receive = |max, flags| recvfrom(fd, buffer, max, flags, ptr::null_mut(), ptr::null_mut());
    if is_nonblocking(fd) && delayed().contains(&fd) {
        return would_block();
    }
    let length = receive(max, flags | MSG_PEEK);
    if length <= 0 || flags & MSG_PEEK != 0 {
        return length;
    }
    let Some(cut) = cut("read", length as usize) else { return receive(max, flags) };
    if !is_nonblocking(fd) {
        return receive(cut.max(1), flags);
    }

    delayed().insert(fd);
    thread::spawn(move || {
        #[expect(clippy::disallowed_methods, reason = "the delay is the purpose")]
        thread::sleep(if SETTINGS.contains("slow") { SLOW_DELAY } else { DELAY });
        delayed().remove(&fd);
        set_option(fd, SO_RCVLOWAT, 1);
    });
    if cut == 0 { would_block() } else { receive(cut, flags) }
}

/// Decides whether to cut a write. If so, the socket reports once more that it is writable.
unsafe fn cut_write(fd: c_int, length: usize) -> Option<usize> {
    cut("write", length).filter(|_| is_nonblocking(fd) && set_option(fd, TCP_NOTSENT_LOWAT, 0))
}

#[unsafe(no_mangle)]
unsafe extern "C" fn send(fd: c_int, buffer: *const u8, length: usize, flags: c_int) -> isize {
    sendto(fd, buffer, cut_write(fd, length).unwrap_or(length), flags, ptr::null_mut(), 0)
}

#[unsafe(no_mangle)]
unsafe extern "C" fn writev(fd: c_int, parts: *const IoSlice<'_>, count: c_int) -> isize {
    let all = if count > 0 { slice::from_raw_parts(parts, count as usize) } else { &[] };
    let Some(cut) = cut_write(fd, all.iter().map(|part| part.len()).sum()) else {
        return pwritev2(fd, parts.cast(), count, -1, 0); // -1 stands for the current position.
    };
    let bytes: Vec<u8> = all.iter().flat_map(|part| part.iter().copied()).collect();
    sendto(fd, bytes.as_ptr(), cut, 0, ptr::null_mut(), 0)
}
