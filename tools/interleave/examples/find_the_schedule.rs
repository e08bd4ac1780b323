//! `tickets.rs` has two ways to sell a seat. With real threads both may pass a thousand tests. The
//! checker explores the unchanged file, and shows that one of them can sell a seat twice.
//!
//! `cargo run -p interleave-checker --example find_the_schedule`

// From here on, `std::thread` and `std::sync` are the checker's, also inside `tickets.rs`.
extern crate interleave as std;

#[path = "find_the_schedule/tickets.rs"]
mod tickets;

use std::sync::Arc;
use std::thread;

use interleave::{fails, holds, note};
use tickets::Hall;

fn main() {
    let schedule = fails(|| two_buyers(Hall::sell_carelessly));
    println!("sell_carelessly: {schedule}");

    let schedules = holds(3, || two_buyers(Hall::sell));
    println!("sell: passes all {schedules} schedules with up to three preemptions.");
}

/// Two threads buy one seat each. Panics if they get the same one.
fn two_buyers(sell: fn(&Hall) -> Option<u32>) {
    let hall = Arc::new(Hall::new(2));
    let buyers = [1, 2].map(|_| {
        let hall = Arc::clone(&hall);
        thread::spawn(move || {
            let seat = sell(&hall).expect("there is a seat for each buyer");
            note!("buys seat {seat}");
            seat
        })
    });

    let [first, second] = buyers.map(|buyer| buyer.join().unwrap());
    assert!(first != second, "a seat is sold twice");
}
