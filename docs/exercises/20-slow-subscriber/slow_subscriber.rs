//! A feed sends each price to all subscribers. When one of them stops reading, the others get
//! nothing more.
//!
//! Fix `publish`. A subscriber that keeps up must get every price. One that falls behind or leaves
//! may miss prices, but must not block the feed, which must keep fewer than 200 prices for it.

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
        for subscriber in &self.subscribers {
            subscriber.send(price).unwrap();
        }
    }
}
