//! Solves the exercise `price-limit`: a shop that never charges more than a customer's limit.
//!
//! `buy` reads the price once, so the price that it checks is the price that it charges, even if
//! the owner changes it in the meantime.

use std::sync::Mutex;

pub struct Shop {
    price: Mutex<u32>,
}

impl Shop {
    pub fn new(price: u32) -> Self {
        Self { price: Mutex::new(price) }
    }

    pub fn price(&self) -> u32 {
        *self.price.lock().unwrap()
    }

    pub fn set_price(&self, price: u32) {
        *self.price.lock().unwrap() = price;
    }

    /// Returns the price that the customer pays, or `None` if it is above the limit.
    pub fn buy(&self, limit: u32) -> Option<u32> {
        let price = self.price();
        if price > limit {
            return None;
        }
        Some(price)
    }
}
