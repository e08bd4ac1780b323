//! Judges the exercise `seat-booking`: every free seat must be sold exactly once, even if two
//! customers book at the same time.
//!
//! The runner compiles this file with the reader's `seat_booking.rs`. Each scenario runs under many
//! thread schedules, and fails if one of them panics or deadlocks.

use exercises::{Judge, role, together};

use super::seat_booking::Cinema;

pub(crate) fn scenarios(judge: &mut Judge) {
    judge.check(
        "Seats 11 and 12 are free. Alice and Bob each book one at the same time. Afterwards, \
         `main` tries to book a third.",
        || {
            let cinema = Cinema::new(vec![11, 12]);
            let mut seats = book_together(&cinema);
            seats.sort_unstable();
            assert!(seats == [Some(11), Some(12)], "they should get 11 and 12, but get {seats:?}");
            assert!(cinema.book().is_none(), "a third seat is sold afterwards");
        },
    );

    judge.check("Only seat 7 is free. Alice and Bob try to book at the same time.", || {
        let seats = book_together(&Cinema::new(vec![7]));
        assert!(seats.contains(&Some(7)), "one of them should get seat 7, but they get {seats:?}");
        assert!(seats.contains(&None), "both get a seat: {seats:?}");
    });
}

/// Lets Alice and Bob book at the same time, and returns their seats, which must differ.
fn book_together(cinema: &Cinema) -> [Option<u32>; 2] {
    let seats = together([role("alice", || cinema.book()), role("bob", || cinema.book())]);
    if let [Some(first), Some(second)] = seats {
        assert!(first != second, "both get seat {first}");
    }
    seats
}
