//! Runs the circuit breaker under every thread schedule with up to two preemptions.
//!
//! The `extern crate` lines replace the real threads, locks and clock with the checker's, and
//! the breaker is compiled from its source file so that the replacement applies to it.

#![allow(dead_code, unreachable_pub, reason = "the breaker's public items are private here")]

extern crate interleave as parking_lot;
extern crate interleave as std;
extern crate interleave_tokio as tokio;

use std::thread;

#[path = "../../src/breaker.rs"]
mod breaker;
mod guarantees;
#[path = "mistakes.rs"]
mod wrong_on_purpose;

/// Runs a closure on two threads at once, and waits for both.
fn on_two_threads(run: impl Fn() + Clone + Send + 'static) {
    let first = thread::spawn(run.clone());
    let second = thread::spawn(run);
    first.join().unwrap();
    second.join().unwrap();
}
