//! Solves the exercise `price-lookup`: a client whose calls can be cancelled.
//!
//! The client counts the replies that it has yet to read, and skips all but the last. The count
//! changes right after the await that sends or receives, so it is correct wherever a call is
//! dropped.

use tokio::sync::mpsc::{Receiver, Sender};

pub struct Client {
    requests: Sender<String>,
    replies: Receiver<u32>,
    unread_replies: usize,
}

impl Client {
    pub fn new(requests: Sender<String>, replies: Receiver<u32>) -> Self {
        Self { requests, replies, unread_replies: 0 }
    }

    pub async fn price(&mut self, item: &str) -> u32 {
        self.requests.send(item.to_owned()).await.expect("the server is running");
        self.unread_replies += 1;
        loop {
            let price = self.replies.recv().await.expect("the server is running");
            self.unread_replies -= 1;
            if self.unread_replies == 0 {
                return price;
            }
        }
    }
}
