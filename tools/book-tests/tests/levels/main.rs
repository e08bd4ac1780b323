//! The levels of the game "You are the scheduler": small programs, recorded under every schedule.
//!
//! Each module but `recorder` is the code that the player sees in one level. The functions here run
//! it on two threads and assert what should hold, and the player wins by breaking that.
//!
//! `DRAW=1 cargo test -p book-tests --test levels` writes `levels.json`, which the page loads.

#![allow(unreachable_pub, reason = "the programs are shown as a reader would write them")]

// This gives the programs threads, locks and atomics that the recorder can switch between.
extern crate shuttle as std;
extern crate std as real;

/// Adds a remark to the current step. The game does not show the lines that call this.
macro_rules! note {
    ($($argument:tt)*) => { $crate::recorder::note(format!($($argument)*)) };
}

mod letter;
mod light;
mod recorder;
mod seat;
mod seat_fixed;
mod transfer;

use real::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering::SeqCst};
use std::sync::{Condvar, Mutex};

use recorder::{Level, record, run_two_threads, watch};

/// Both threads try to sell the only seat.
fn last_seat(sell: fn(&AtomicU32) -> bool) {
    let seats = Arc::new(AtomicU32::new(1));
    watch(&seats, |seats| format!("seats = {seats:?}"));
    let sold = run_two_threads(&seats, move |seats, _| {
        let has_sold = sell(seats);
        note!("returns {has_sold}");
        has_sold
    });
    assert!(sold != [true, true], "the last seat was sold twice");
}

/// Both guests leave, and the last one should switch the light off.
fn last_guest() {
    struct Room {
        guests: AtomicU32,
        light: AtomicBool,
    }
    let room = Arc::new(Room { guests: AtomicU32::new(2), light: AtomicBool::new(true) });
    watch(&room, |room| format!("guests = {:?}, light = {:?}", room.guests, room.light));
    run_two_threads(&room, |room, _| light::leave(&room.guests, &room.light));
    assert!(!room.light.load(SeqCst), "the switch was pressed twice, so the light is on again");
}

/// The threads transfer in opposite directions. This needs no assertion, because it fails by hanging.
fn two_transfers() {
    let accounts = ['A', 'B'].map(|name| transfer::Account { name, balance: Mutex::new(100) });
    run_two_threads(&Arc::new(accounts), |accounts, thread| {
        transfer::transfer(&accounts[thread], &accounts[1 - thread]);
    });
}

/// One thread waits for the letter that the other delivers. A lost wakeup makes it hang.
fn one_letter() {
    let mailbox = Arc::new((Mutex::new(false), Condvar::new()));
    run_two_threads(&mailbox, |(mail, bell), thread| match thread {
        0 => letter::wait(mail, bell),
        _ => letter::deliver(mail, bell),
    });
}

#[test]
fn the_recording_is_current_and_all_levels_but_the_last_can_fail() {
    let levels = [
        record("seat", || last_seat(seat::sell)),
        record("light", last_guest),
        record("transfer", two_transfers),
        record("letter", one_letter),
        record("seat_fixed", || last_seat(seat_fixed::sell)),
    ];
    assert_eq!(levels.each_ref().map(Level::can_fail), [true, true, true, true, false]);
    recorder::compare_with_recording(&levels);
}
