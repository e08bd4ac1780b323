//! Makes a use after free fail, by replacing the C library's `free`.
//!
//! Freed memory is filled with a pattern and kept in quarantine for a while, so that nothing reuses
//! it. A plain read of it gets nonsense, which usually ends in a failed assertion or a crash. A
//! second `free` and an atomic operation are noticed at once, and a plain write when the quarantine
//! or the test ends.
#![allow(unsafe_code, reason = "defines and calls functions of the C library")]

use std::cell::Cell;
use std::collections::VecDeque;
use std::ffi::c_void;
use std::sync::{Mutex, MutexGuard};
use std::{ptr, slice};

use crate::tasks;

/// What freed memory is filled with. As a `bool` it acts as false, and as a pointer it is invalid.
const POISON: u64 = 0xDEDE_DEDE_DEDE_DEDE;

/// A block leaves the quarantine when this number of others have entered it.
const QUARANTINE_LENGTH: usize = 16_384;

/// Larger blocks are freed as usual. Filling them would take too long.
const MAX_BLOCK_SIZE: usize = 16 * 1024;

/// The freed blocks, oldest first. It never grows beyond its capacity, so using it frees nothing.
static QUARANTINE: Mutex<VecDeque<Block>> = Mutex::new(VecDeque::new());

thread_local! {
    /// This is set while the OS thread runs tests.
    static ON_ERROR: Cell<Option<OnError>> = const { Cell::new(None) };
}

/// A function that ends the run and its process with this message.
type OnError = fn(String) -> !;

unsafe extern "C" {
    fn __libc_free(pointer: *mut c_void);
    fn __libc_realloc(pointer: *mut c_void, size: usize) -> *mut c_void;
}

/// Memory from `malloc` that only the quarantine owns.
struct Block {
    address: usize,
    size: usize,
}

impl Block {
    fn words(&self) -> *mut [u64] {
        let start = ptr::with_exposed_provenance_mut(self.address);
        ptr::slice_from_raw_parts_mut(start, self.size / size_of::<u64>())
    }

    /// Really frees the block, and returns whether it was written to since it was poisoned.
    fn release(self) -> bool {
        // SAFETY: the block is still allocated, and `malloc` aligns it for any word.
        let words =
            unsafe { slice::from_raw_parts(self.words().cast::<u64>(), self.words().len()) };
        let was_written = words.iter().any(|word| *word != POISON);
        // SAFETY: the block came from `malloc`, and this consumes its owner.
        unsafe { __libc_free(self.words().cast()) };
        was_written
    }
}

/// Starts a run. What an earlier one has left is not this run's fault.
pub(crate) fn reset(on_error: OnError) {
    release_all();
    quarantine().reserve_exact(QUARANTINE_LENGTH);
    ON_ERROR.set(Some(on_error));
}

/// Ends the run with a failure if freed memory was written to.
pub(crate) fn check_writes() {
    if release_all() {
        report_write();
    }
}

/// Ends the run with a failure if the atomic at this address is in freed memory.
pub(crate) fn check_access(atomic: *const u8) {
    let word = atomic.map_addr(|address| address & !(size_of::<u64>() - 1));
    // SAFETY: the aligned word is in the same page as the atomic, and no other thread is running.
    let is_poisoned = unsafe { word.cast::<[u8; 8]>().read_volatile() } == POISON.to_ne_bytes();
    if is_poisoned && is_in_quarantine(atomic.addr()) {
        fail("use after free: this atomic is in memory that has been freed");
    }
}

/// Stops poisoning memory, because the process is about to report a crash.
pub(crate) fn stop() {
    ON_ERROR.set(None);
}

/// Returns whether a message shows the value of freed memory, as that of a misaligned pointer does.
pub(crate) fn mentions_poison(message: &str) -> bool {
    let digits = format!("{POISON:x}");
    message.contains(&digits[..digits.len() / 2]) || message.contains(&POISON.to_string())
}

#[unsafe(no_mangle)]
unsafe extern "C" fn free(pointer: *mut c_void) {
    // SAFETY: the caller passes null or a block from `malloc`.
    let Some(block) = (unsafe { watched_block(pointer) }) else {
        // SAFETY: the same.
        return unsafe { __libc_free(pointer) };
    };

    // SAFETY: the block is allocated, at least one word long, and given up by the caller.
    let words = unsafe { &mut *block.words() };
    if words[0] == POISON && is_in_quarantine(block.address) {
        fail("double free: this memory has already been freed");
    }
    words.fill(POISON);

    let mut blocks = quarantine();
    let oldest = if blocks.len() == QUARANTINE_LENGTH { blocks.pop_front() } else { None };
    blocks.push_back(block);
    drop(blocks);
    if oldest.is_some_and(Block::release) {
        report_write();
    }
}

/// Always moves a block that grows, so that a pointer into the old one is noticed.
#[unsafe(no_mangle)]
unsafe extern "C" fn realloc(pointer: *mut c_void, size: usize) -> *mut c_void {
    // SAFETY: the caller passes null or a block from `malloc`. The new block is larger than the
    // old one, which is freed only after it was copied.
    unsafe {
        let Some(old) = watched_block(pointer).filter(|old| old.size < size) else {
            return __libc_realloc(pointer, size);
        };
        let new = libc::malloc(size);
        if !new.is_null() {
            ptr::copy_nonoverlapping(pointer.cast::<u8>(), new.cast(), old.size);
            free(pointer);
        }
        new
    }
}

/// Returns the block at `pointer`, if a thread of the test frees it and it is small enough.
///
/// # Safety
///
/// `pointer` must be null or come from `malloc`.
unsafe fn watched_block(pointer: *mut c_void) -> Option<Block> {
    if pointer.is_null() || ON_ERROR.get().is_none() || tasks::current().is_none() {
        return None;
    }
    // SAFETY: the caller vouches for the pointer.
    let size = unsafe { libc::malloc_usable_size(pointer) };
    (1..=MAX_BLOCK_SIZE)
        .contains(&size)
        .then(|| Block { address: pointer.expose_provenance(), size })
}

fn quarantine() -> MutexGuard<'static, VecDeque<Block>> {
    QUARANTINE.lock().expect("nothing panics under this lock")
}

fn is_in_quarantine(address: usize) -> bool {
    quarantine().iter().any(|block| (block.address..block.address + block.size).contains(&address))
}

/// Empties the quarantine, and returns whether one of its blocks was written to.
fn release_all() -> bool {
    let mut was_written = false;
    for block in quarantine().drain(..) {
        was_written |= block.release();
    }
    was_written
}

fn report_write() -> ! {
    fail("use after free: at some earlier step, freed memory was written to")
}

fn fail(message: &str) -> ! {
    let on_error = ON_ERROR.get().expect("memory is poisoned only while a test runs");
    on_error(message.to_owned())
}
