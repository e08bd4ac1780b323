//! A shop asks a bank to charge a customer. The network can lose or delay messages, so the shop
//! asks again if no receipt comes. Sometimes the customer pays twice.
//!
//! Fix it, so that every order is charged exactly once.

use std::sync::mpsc::{self, Receiver, Sender};
use std::time::Duration;

pub struct Request {
    pub order: u32,
    pub amount: u32,
    pub reply: Sender<String>,
}

/// Runs in the shop, and returns the receipt.
pub fn pay(bank: &Sender<Request>, order: u32, amount: u32) -> String {
    loop {
        let (reply, receipts) = mpsc::channel();
        bank.send(Request { order, amount, reply }).unwrap();
        if let Ok(receipt) = receipts.recv_timeout(Duration::from_secs(5)) {
            return receipt;
        }
    }
}

/// Runs in the bank. `charge` takes an amount from the customer's account.
pub fn serve(requests: Receiver<Request>, mut charge: impl FnMut(u32)) {
    for request in requests {
        charge(request.amount);
        // This fails if the shop has stopped waiting.
        _ = request.reply.send(format!("order {} is paid", request.order));
    }
}
