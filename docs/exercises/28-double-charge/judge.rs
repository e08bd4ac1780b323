//! Judges the exercise `double-charge`: every order must be charged exactly once and get its
//! receipt, even if messages are delayed or lost.
//!
//! The runner compiles this file with the reader's `double_charge.rs`. Each scenario runs under
//! many thread schedules, and fails if one of them panics or deadlocks.

use std::mem;
use std::sync::mpsc::{self, Receiver, Sender};

use exercises::{Judge, note, role, together};

use super::double_charge::{Request, pay, serve};

pub(crate) fn scenarios(judge: &mut Judge) {
    judge.check("The shop has one order of 20. The bank may be slow.", || {
        let (sender, requests) = mpsc::channel();
        let mut total = 0;
        together([role("shop", || shop(sender, 1)), role("bank", || total = bank(requests))]);
        assert!(total == 20, "the customer is charged {total} instead of 20");
    });

    judge.preemptions = 1;
    judge.check("The shop has two orders of 20 each.", || {
        let (sender, requests) = mpsc::channel();
        let mut total = 0;
        together([role("shop", || shop(sender, 2)), role("bank", || total = bank(requests))]);
        assert!(total == 40, "the customer is charged {total} instead of 40");
    });

    judge.check("The shop has one order of 20. The network loses the first request.", || {
        pay_with_loss(Loss::FirstRequest);
    });

    judge.check("The shop has one order of 20. The network loses the first receipt.", || {
        pay_with_loss(Loss::FirstReceipt);
    });
}

/// Pays 20 for each of the orders from 1 to `orders`, and checks the receipts.
fn shop(bank: Sender<Request>, orders: u32) {
    for order in 1..=orders {
        let receipt = pay(&bank, order, 20);
        assert!(receipt == format!("order {order} is paid"), "the receipt is {receipt:?}");
    }
}

/// Serves requests until the channel closes, and returns the total that was charged.
fn bank(requests: Receiver<Request>) -> u32 {
    let mut total = 0;
    serve(requests, |amount| {
        note!("charges {amount}");
        total += amount;
    });
    total
}

/// The message that the network loses.
enum Loss {
    FirstRequest,
    FirstReceipt,
}

/// Pays for one order through a thread that forwards the shop's requests and loses one message.
fn pay_with_loss(loss: Loss) {
    let (shop_sender, sent) = mpsc::channel::<Request>();
    let (deliver, requests) = mpsc::channel();
    let network = move || {
        let mut first = sent.recv().unwrap();
        // A receipt for this request goes nowhere. The real reply channel stays open, so that only
        // a timeout tells the shop of the loss.
        let (nowhere, _) = mpsc::channel();
        let _reply = mem::replace(&mut first.reply, nowhere);
        if matches!(loss, Loss::FirstReceipt) {
            deliver.send(first).unwrap();
        }
        for request in sent {
            deliver.send(request).unwrap();
        }
    };

    let mut total = 0;
    together([
        role("shop", || shop(shop_sender, 1)),
        role("network", network),
        role("bank", || total = bank(requests)),
    ]);
    assert!(total == 20, "the customer is charged {total} instead of 20");
}
