//! The functions that `docs/lab/simulator.js` calls.
//!
//! They can only take and return numbers, so text is passed in a buffer in the module's memory.

#![expect(unsafe_code, reason = "a function is exported with `no_mangle`")]

use std::sync::Mutex;

static BUFFER: Mutex<Vec<u8>> = Mutex::new(Vec::new());

/// Sets the length of the buffer, and returns its address, which is valid until the next call.
// SAFETY: No other symbol has this name.
#[unsafe(no_mangle)]
extern "C" fn lab_buffer(length: usize) -> *mut u8 {
    let mut buffer = BUFFER.lock().unwrap();
    buffer.resize(length, 0);
    buffer.as_mut_ptr()
}

/// Replaces the run in the buffer with its recording. Returns the new length, or 0 if it is refused.
// SAFETY: No other symbol has this name.
#[unsafe(no_mangle)]
extern "C" fn lab_play() -> usize {
    let mut buffer = BUFFER.lock().unwrap();
    let recording = crate::play(&String::from_utf8_lossy(&buffer));
    *buffer = recording.unwrap_or_default();
    buffer.len()
}
