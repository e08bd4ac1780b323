//! A shop sells tickets. While one customer's payment is slow, no other customer can buy.
//!
//! Fix `sell`, so that payments can run at the same time. A customer who pays must get a ticket,
//! and a declined payment must not use one up. `pay` does not panic.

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
        let has_paid = pay();
        if has_paid {
            *tickets -= 1;
        }
        has_paid
    }
}
