//! Solves the exercise `slow-payment`: a ticket shop in which payments run concurrently.
//!
//! `sell` reserves a ticket under the lock, so it cannot be sold twice. The slow payment runs
//! without the lock, and the ticket is put back if the payment is declined.

use std::sync::Mutex;

pub struct Shop {
    tickets: Mutex<u32>,
}

impl Shop {
    pub fn new(tickets: u32) -> Self {
        Self { tickets: Mutex::new(tickets) }
    }

    /// Returns whether the customer gets a ticket.
    ///
    /// `pay` charges the customer's card, which can take a minute. It returns `false` if the card
    /// is declined.
    pub fn sell(&self, pay: impl FnOnce() -> bool) -> bool {
        let mut tickets = self.tickets.lock().unwrap();
        if *tickets == 0 {
            return false;
        }
        *tickets -= 1; // It is reserved for this customer.
        drop(tickets);

        let has_paid = pay();
        if !has_paid {
            *self.tickets.lock().unwrap() += 1;
        }
        has_paid
    }
}
