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
        with_loss(true);
    });
    judge.check("The shop has one order of 20. The network loses the first receipt.", || {
        with_loss(false);
    });
}

fn shop(bank: Sender<Request>, orders: u32) {
    for order in 1..=orders {
        let receipt = pay(&bank, order, 20);
        assert!(receipt == format!("order {order} is paid"), "the receipt is {receipt:?}");
    }
}

/// Returns the total that it has charged.
fn bank(requests: Receiver<Request>) -> u32 {
    let mut total = 0;
    serve(requests, |amount| {
        note!("charges {amount}");
        total += amount;
    });
    total
}

fn with_loss(loses_request: bool) {
    let (shop_sender, sent) = mpsc::channel::<Request>();
    let (deliver, requests) = mpsc::channel();
    let network = move || {
        let mut first = sent.recv().unwrap();
        // The shop's end stays open, so that only its timeout tells it of the loss.
        let _reply = mem::replace(&mut first.reply, mpsc::channel().0);
        if !loses_request {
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
