//! Judges the exercise `slow-payment`: a slow payment must not block other customers, no ticket may
//! be sold twice, and a declined payment must not use one up.
//!
//! The runner compiles this file with the reader's `slow_payment.rs`. Each scenario runs under many
//! thread schedules, and fails if one of them panics or deadlocks.

use exercises::{Judge, Signal, Tally, role, take_time, together};

use super::slow_payment::Shop;

pub(crate) fn scenarios(judge: &mut Judge) {
    judge.check(
        "Two tickets are left. Alice's payment is slow, and ends only after Bob has bought his \
         ticket.",
        || {
            let shop = Shop::new(2);
            let sold = buy_during_slow_payment(&shop, Payment::Accepted);
            assert!(sold == [true, true], "there are two tickets, but not both customers get one");
            assert!(!shop.sell(|| true), "a third ticket is sold afterwards");
        },
    );

    judge.check("One ticket is left. Alice and Bob both try to buy it.", || {
        let shop = Shop::new(1);
        let payments = Tally::default();
        let buy = || {
            shop.sell(|| {
                take_time();
                payments.increment();
                true
            })
        };
        let [alice, bob] = together([role("alice", buy), role("bob", buy)]);
        assert!(alice || bob, "neither gets the ticket");
        assert!(alice != bob, "both get the last ticket");
        assert!(payments.get() == 1, "{} customers have paid for one ticket", payments.get());
    });

    judge.check(
        "Two tickets are left. Alice's payment is slow and then declined. Bob buys a ticket in \
         the meantime. Afterwards, `main` tries to buy two more.",
        || {
            let shop = Shop::new(2);
            let [alice, bob] = buy_during_slow_payment(&shop, Payment::Declined);
            assert!(!alice, "Alice gets a ticket without paying");
            assert!(bob, "Bob gets no ticket");
            assert!(shop.sell(|| true), "the ticket that Alice did not pay for is gone");
            assert!(!shop.sell(|| true), "there were two tickets, but three are sold");
        },
    );

    for tickets in [1, 2] {
        let description = format!("The stock is {tickets}, and two payments are declined at once.");
        judge.check(&description, move || {
            let shop = Shop::new(tickets);
            together(["alice", "bob"].map(|name| role(name, || shop.sell(|| false))));
            let left = (0..3).filter(|_| shop.sell(|| true)).count();
            assert!(left == tickets as usize, "the stock is {left} afterwards");
        });
    }
}

/// How Alice's slow payment ends.
enum Payment {
    Accepted,
    Declined,
}

/// Lets Bob buy while Alice's payment is pending. Returns whether Alice and Bob get a ticket.
fn buy_during_slow_payment(shop: &Shop, payment: Payment) -> [bool; 2] {
    let bob_is_done = Signal::default();
    let slow_payment = || {
        bob_is_done.wait("in the payment, which ends after Bob's purchase");
        matches!(payment, Payment::Accepted)
    };
    together([
        role("alice", || shop.sell(slow_payment)),
        role("bob", || {
            let is_sold = shop.sell(|| true);
            bob_is_done.set();
            is_sold
        }),
    ])
}
