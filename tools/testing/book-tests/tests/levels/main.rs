//! The levels of the game "You are the scheduler": small programs, recorded under every schedule.
//!
//! Each module but `players` and `recorder` is the code that the player sees in one level. The functions
//! here run it on two threads and assert what should hold, and the player wins by breaking that.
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

mod clock;
mod log;
mod players;
mod printer;
mod recorder;
mod seat;
mod seat_fixed;
mod transfer;

use real::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering::SeqCst};
use std::sync::{Condvar, Mutex};

use recorder::{record, run_two_threads, watch};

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

/// The threads transfer in opposite directions. This needs no assertion, because it fails by hanging.
fn two_transfers() {
    let accounts = ['A', 'B'].map(|name| transfer::Account { name, cents: Mutex::new(100) });
    run_two_threads(&Arc::new(accounts), |accounts, thread| {
        transfer::transfer(&accounts[thread], &accounts[1 - thread]);
    });
}

/// The first thread prints twice, and the second once.
fn one_printer() {
    let pool = Arc::new(printer::Pool { free: Mutex::new(1), bell: Condvar::new() });
    let overbooked = run_two_threads(&pool, |pool, thread| {
        let mut is_overbooked = false;
        for _ in 0..[2, 1][thread] {
            is_overbooked |= printer::acquire(pool) < 0;
            printer::release(pool);
        }
        is_overbooked
    });
    assert!(overbooked == [false, false], "both threads had the printer at once");
}

/// The first thread reads the clock while the second moves it from 9:59 to 10:00.
fn ten_o_clock() {
    let clock = Arc::new(clock::Clock { busy: false.into(), hour: 9.into(), minute: 59.into() });
    watch(&clock, |c| format!("busy = {:?}, hour = {:?}, minute = {:?}", c.busy, c.hour, c.minute));
    let [time, _] = run_two_threads(&clock, |clock, thread| {
        if thread == 1 {
            clock::strike_ten(clock);
            return None;
        }
        let time = clock::now(clock);
        note!("returns {time:?}");
        time
    });
    assert!(matches!(time, None | Some([9, 59] | [10, 0])), "the time is wrong");
}

/// Both threads write one message.
fn two_messages() {
    let log = Arc::new(log::Log { pending: 0.into(), flushing: false.into() });
    watch(&log, |log| format!("pending = {:?}, flushing = {:?}", log.pending, log.flushing));
    run_two_threads(&log, |log, _| log::write(log));
    assert!(log.pending.load(SeqCst) == 0, "a message was never flushed");
}

#[test]
fn the_recording_is_current_and_the_levels_get_harder() {
    let levels = [
        record("seat", || last_seat(seat::sell)),
        record("transfer", two_transfers),
        record("printer", one_printer),
        record("clock", ten_o_clock),
        record("log", two_messages),
        record("seat_fixed", || last_seat(seat_fixed::sell)),
    ];
    recorder::compare_with_recording(&levels);
    let can_fail = levels.each_ref().map(|level| players::chance_of_random_win(level) > 0.0);
    assert_eq!(can_fail, [true, true, true, true, true, false]);

    // The first two levels are meant to be easy.
    let mut limit = 0.1;
    for level in &levels[2..] {
        assert!(!players::taking_turns_wins(level), "taking turns wins {}", level.name);
        let chance = players::chance_of_random_win(level);
        assert!(chance < limit, "luck wins {} with a probability of {chance}", level.name);
        limit = chance;
    }
}
