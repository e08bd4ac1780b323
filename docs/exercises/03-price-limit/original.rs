//! Customers of a shop name the highest price that they accept. The owner can change the price at
//! any time, and one customer was charged more than that limit.
//!
//! Fix `buy`.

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
        if self.price() > limit {
            return None;
        }
        Some(self.price())
    }
}
