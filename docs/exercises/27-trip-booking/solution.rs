//! Solves the exercise `trip-booking`: booking a flight and a room, or neither.
//!
//! The two services share no transaction, so `book_trip` books one after the other. If the hotel is
//! full, it compensates by cancelling the flight.

/// An airline or a hotel. Each runs on its own machine, and serves other customers too.
pub trait Service {
    fn is_available(&self) -> bool;

    /// Books one seat or room, and returns `false` if none is left.
    fn book(&self) -> bool;

    /// Cancels a booking that has succeeded.
    fn cancel(&self);
}

/// Returns whether the trip is booked.
pub fn book_trip(airline: &impl Service, hotel: &impl Service) -> bool {
    if !airline.book() {
        return false;
    }
    if !hotel.book() {
        airline.cancel();
        return false;
    }
    true
}
