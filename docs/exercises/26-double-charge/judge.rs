//! Judges the exercise `double-charge`: every order must be charged exactly once and get its
//! receipt, even if messages are delayed, reordered or lost.
//!
//! The runner compiles this file with the reader's `double_charge.rs`. Each scenario runs under
//! many thread schedules, and fails if one of them panics or deadlocks.

use std::sync::mpsc::{self, Receiver, Sender};
use std::time::Duration;
use std::{mem, thread};

use exercises::{Judge, calm, note, role, together};

use super::double_charge::{Request, pay, serve};

const PRICE: u32 = 20;

const MONTH: Duration = Duration::from_hours(30 * 24);

pub(crate) fn scenarios(judge: &mut Judge) {
    judge.check("The shop has one order of 20. The bank may be slow.", || {
        let (sender, requests) = mpsc::channel();
        together([role("shop", || shop(sender, [1])), role("bank", || bank(requests, 1))]);
    });

    judge.preemptions = 1;
    judge.check("Two shops each have one order of 20. The bank may be slow.", || {
        let (first, requests) = mpsc::channel();
        let second = first.clone();
        together([
            role("shop-1", || shop(first, [1])),
            role("shop-2", || shop(second, [2])),
            role("bank", || bank(requests, 2)),
        ]);
    });

    judge.preemptions = 0;
    judge.check("The shop has one order of 20. The network loses the first receipt.", || {
        pay_through_network(1, &[Fault::LosesReceipt]);
    });
    judge.check("The shop has one order of 20. The network loses the first 12 requests.", || {
        pay_through_network(1, &[Fault::LosesRequest; 12]);
    });
    judge.check("The shop has two orders of 20. The first request arrives a month late.", || {
        pay_through_network(2, &[Fault::DelaysRequest]);
    });
    judge.check(
        "The shop has 300 orders of 20. The first request arrives after all others.",
        || {
            calm(|| pay_through_network(300, &[Fault::DelaysRequest]));
        },
    );
}

/// Pays for the orders with these numbers, and checks the receipts.
fn shop(bank: Sender<Request>, orders: impl IntoIterator<Item = u32>) {
    for order in orders {
        let receipt = pay(&bank, order, PRICE);
        assert!(receipt == format!("order {order} is paid"), "the receipt is {receipt:?}");
    }
}

/// Serves requests until the channel closes, and checks that it has charged this number of orders.
fn bank(requests: Receiver<Request>, orders: u32) {
    let mut total = 0;
    serve(requests, |amount| {
        note!("charges {amount}");
        total += amount;
    });
    let expected = orders * PRICE;
    assert!(total == expected, "the customer is charged {total} instead of {expected}");
}

/// What the network does to one request.
#[derive(Clone, Copy)]
enum Fault {
    LosesRequest,
    LosesReceipt,
    /// It arrives a month after the shop has finished.
    DelaysRequest,
}

/// Pays for a number of orders through a network that has these faults for the first requests.
fn pay_through_network(orders: u32, faults: &[Fault]) {
    let (shop_sender, sent) = mpsc::channel::<Request>();
    let (deliver, requests) = mpsc::channel();
    let network = move || {
        // The reply channels stay open, so that only a timeout tells the shop of a fault.
        let mut open_channels = Vec::new();
        let mut delayed = Vec::new();
        for (fault, mut request) in faults.iter().zip(&sent) {
            open_channels.push(mem::replace(&mut request.reply, mpsc::channel().0));
            match fault {
                Fault::LosesRequest => note!("loses a request"),
                Fault::LosesReceipt => deliver.send(request).unwrap(),
                Fault::DelaysRequest => delayed.push(request),
            }
        }
        for request in sent {
            deliver.send(request).unwrap();
        }
        for request in delayed {
            thread::sleep(MONTH);
            note!("delivers the late request for order {}", request.order);
            deliver.send(request).unwrap();
        }
    };

    together([
        role("shop", || shop(shop_sender, 1..=orders)),
        role("network", network),
        role("bank", || bank(requests, orders)),
    ]);
}
