//! Logs when tokio's futures are polled, woken and dropped, so that a futurelock can be named.
//!
//! Tokio calls these functions under `cargo interleave`. They only observe, and do nothing unless a
//! failed run is being recorded. A future is known by the memory in which it waits, so any address
//! inside that memory stands for it.

use std::ptr;

use crate::record::{Action, FutureEvent, record};

/// Logs a poll of the future that waits in `memory`.
pub fn polled<T>(memory: &T) {
    log(address(memory), FutureEvent::Polled { size: size_of::<T>(), is_timer: false });
}

/// Logs a poll of a `Sleep`.
pub fn timer_polled<T>(sleep: &T) {
    log(address(sleep), FutureEvent::Polled { size: size_of::<T>(), is_timer: true });
}

/// Logs a further poll of the future that waits in `memory`, if one is known to do so.
pub fn polled_again<T>(memory: &T) {
    log(address(memory), FutureEvent::PolledAgain);
}

/// Logs a wakeup. With `has_turn`, the future has been given something that others may wait for: a
/// lock, a permit, free space in a channel, or the notification of `notify_one`.
pub fn woken<T>(memory: *const T, has_turn: bool) {
    log(memory.addr(), FutureEvent::Woken { has_turn });
}

/// Logs that a future has ended or was cancelled.
pub fn dropped<T>(memory: &T) {
    log(address(memory), FutureEvent::Dropped);
}

/// Logs the first poll of an `async fn` that waits in `memory`, which may outlive it.
pub fn started<T>(memory: &T) -> Started {
    polled(memory);
    Started(address(memory))
}

/// A local variable of an `async fn`, which logs when its future is dropped.
#[derive(Debug)]
pub struct Started(usize);

impl Drop for Started {
    fn drop(&mut self) {
        log(self.0, FutureEvent::Dropped);
    }
}

fn address<T>(memory: &T) -> usize {
    ptr::from_ref(memory).addr()
}

fn log(address: usize, event: FutureEvent) {
    record(Action::Future { address, event });
}
