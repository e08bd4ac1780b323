use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};

use exercises::{Judge, note, role, together};

use super::trip_booking::{Service, book_trip};

pub(crate) fn scenarios(judge: &mut Judge) {
    judge.check("Two seats and one room are left. Alice and Bob each book a trip.", || book(2, 1));
    judge.check("One seat and two rooms are left. Alice and Bob each book a trip.", || book(1, 2));
    judge.check("Two seats and two rooms are left. Alice and Bob each book a trip.", || book(2, 2));
}

struct Company {
    free: AtomicUsize,
    sells: &'static str,
}

impl Service for Company {
    fn is_available(&self) -> bool {
        self.free.load(SeqCst) > 0
    }

    fn book(&self) -> bool {
        let is_booked = self.free.fetch_update(SeqCst, SeqCst, |free| free.checked_sub(1)).is_ok();
        note!("gets {} {}", if is_booked { "a" } else { "no" }, self.sells);
        is_booked
    }

    fn cancel(&self) {
        self.free.fetch_add(1, SeqCst);
    }
}

fn book(seats: usize, rooms: usize) {
    let airline = Company { free: AtomicUsize::new(seats), sells: "seat" };
    let hotel = Company { free: AtomicUsize::new(rooms), sells: "room" };
    let book = || usize::from(book_trip(&airline, &hotel));
    let trips: usize = together([role("alice", book), role("bob", book)]).iter().sum();
    assert!(trips == seats.min(rooms), "{trips} of {} possible trips are booked", seats.min(rooms));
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
