//! Solves the exercise `slow-subscriber`: a price feed that disconnects slow subscribers.
//!
//! `try_send` never blocks, so no subscriber can hold up the others, and the bounded channels limit
//! the memory. A removed subscriber sees its channel close, and so knows that it has missed prices.

use std::sync::mpsc::{self, Receiver, SyncSender};

#[derive(Default)]
pub struct Feed {
    subscribers: Vec<SyncSender<u32>>,
}

impl Feed {
    pub fn subscribe(&mut self) -> Receiver<u32> {
        let (sender, receiver) = mpsc::sync_channel(2);
        self.subscribers.push(sender);
        receiver
    }

    pub fn publish(&mut self, price: u32) {
        // A subscriber whose channel is full or closed is removed.
        self.subscribers.retain(|subscriber| subscriber.try_send(price).is_ok());
    }
}
