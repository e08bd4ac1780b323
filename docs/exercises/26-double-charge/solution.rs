//! Solves the exercise `double-charge`: a payment that is safe to retry.
//!
//! The shop retries until it gets a receipt, so each order reaches the bank at least once. The bank
//! uses the order number as an idempotency key: it answers every request, but charges only for the
//! first.

use std::collections::HashSet;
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
    let mut paid_orders = HashSet::new();
    for request in requests {
        let is_new = paid_orders.insert(request.order);
        if is_new {
            charge(request.amount);
        }
        // This fails if the shop has stopped waiting.
        _ = request.reply.send(format!("order {} is paid", request.order));
    }
}
