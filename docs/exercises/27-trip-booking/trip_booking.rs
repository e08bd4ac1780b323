//! A travel agency books a flight with an airline and a room with a hotel. When the hotel is full,
//! the trip is refused, but the seat stays booked.
//!
//! Fix `book_trip`, so that it books both or neither. It may refuse only if one of them is full.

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
    if !hotel.is_available() {
        return false;
    }
    if !airline.book() {
        return false;
    }
    hotel.book()
}
