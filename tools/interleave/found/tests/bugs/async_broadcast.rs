//! Lost wakeups in async-broadcast: three calls make it possible to send, but do not wake a sender
//! that is already blocked.
//!
//! Each test expects the correct behavior, so `cargo interleave test` finds a schedule in which it
//! panics or deadlocks.

use std::thread;

use async_broadcast::broadcast;

use crate::let_others_block;

/// The sender blocks because the only receiver is inactive.
#[test]
fn a_new_receiver_wakes_a_blocked_sender() {
    let (sender, receiver) = broadcast(1);
    let _inactive = receiver.deactivate();
    let blocked_sender = sender.clone();
    let producer = thread::spawn(move || blocked_sender.broadcast_blocking(1));
    let_others_block();

    let _receiver = sender.new_receiver();
    producer.join().unwrap().unwrap();
}

#[test]
fn a_larger_capacity_wakes_a_blocked_sender() {
    let (mut sender, _receiver) = broadcast(1);
    sender.try_broadcast(1).unwrap();
    let blocked_sender = sender.clone();
    let producer = thread::spawn(move || blocked_sender.broadcast_blocking(2));
    let_others_block();

    sender.set_capacity(2);
    producer.join().unwrap().unwrap();
}

#[test]
fn enabling_overflow_wakes_a_blocked_sender() {
    let (mut sender, _receiver) = broadcast(1);
    sender.try_broadcast(1).unwrap();
    let blocked_sender = sender.clone();
    let producer = thread::spawn(move || blocked_sender.broadcast_blocking(2));
    let_others_block();

    sender.set_overflow(true);
    producer.join().unwrap().unwrap();
}
