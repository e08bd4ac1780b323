//! Judges the exercise `trip-booking`: as many trips as possible must be booked, and a refused trip
//! must use up neither a seat nor a room.
//!
//! The runner compiles this file with the reader's `trip_booking.rs`. Each scenario runs under many
//! thread schedules, and fails if one of them panics or deadlocks.

use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};

use exercises::{Judge, note, role, together};

use super::trip_booking::{Service, book_trip};

pub(crate) fn scenarios(judge: &mut Judge) {
    judge.check("Two seats and one room are left. Alice and Bob each book a trip.", || {
        book(2, 1, book_trip);
    });
    judge.check("One seat and two rooms are left. Alice and Bob each book a trip.", || {
        book(1, 2, book_trip);
    });
    judge.check("Two seats and two rooms are left. Alice and Bob each book a trip.", || {
        book(2, 2, book_trip);
    });

    // Bob's agency takes none of the reader's locks.
    judge.check("Two seats and one room are left. Bob books through another agency.", || {
        book(2, 1, |airline, hotel| hotel.book() && airline.book());
    });
    judge.check("One seat and two rooms are left. Bob books through another agency.", || {
        book(1, 2, |airline, hotel| airline.book() && hotel.book());
    });
}

/// An airline or a hotel, with a number of free seats or rooms.
struct Company {
    free: AtomicUsize,
    /// "seat" or "room", for messages.
    sells: &'static str,
}

impl Service for Company {
    fn is_available(&self) -> bool {
        self.free.load(SeqCst) > 0
    }

    fn book(&self) -> bool {
        let is_booked = self.free.try_update(SeqCst, SeqCst, |free| free.checked_sub(1)).is_ok();
        note!("gets {} {}", if is_booked { "a" } else { "no" }, self.sells);
        is_booked
    }

    fn cancel(&self) {
        self.free.fetch_add(1, SeqCst);
    }
}

/// Lets Alice and Bob each book a trip, and checks the number of trips and what is left over.
fn book(seats: usize, rooms: usize, bobs_agency: fn(&Company, &Company) -> bool) {
    let airline = Company { free: AtomicUsize::new(seats), sells: "seat" };
    let hotel = Company { free: AtomicUsize::new(rooms), sells: "room" };

    let [alice, bob] = together([
        role("alice", || book_trip(&airline, &hotel)),
        role("bob", || bobs_agency(&airline, &hotel)),
    ]);

    let trips = usize::from(alice) + usize::from(bob);
    let possible = seats.min(rooms);
    assert!(trips == possible, "{trips} of {possible} possible trips are booked");
    for (company, before) in [(airline, seats), (hotel, rooms)] {
        let free = company.free.into_inner();
        let expected = before - trips;
        assert!(
            free == expected,
            "the number of free {}s should be {expected}, but is {free}",
            company.sells
        );
    }
}
