use exercises::{Judge, Signal, Tally, role, take_time, together};

use super::slow_payment::Shop;

pub(crate) fn scenarios(judge: &mut Judge) {
    judge.check(
        "Two tickets are left. Alice's payment is slow, and ends only after Bob has bought his \
         ticket.",
        || {
            let shop = Shop::new(2);
            let sold = slow_and_fast(&shop, true);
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
            let [alice, bob] = slow_and_fast(&shop, false);
            assert!(!alice, "Alice gets a ticket without paying");
            assert!(bob, "Bob gets no ticket");
            assert!(shop.sell(|| true), "the ticket that Alice did not pay for is gone");
            assert!(!shop.sell(|| true), "there were two tickets, but three are sold");
        },
    );
}

fn slow_and_fast(shop: &Shop, is_accepted: bool) -> [bool; 2] {
    let bob_is_done = Signal::default();
    let slow_payment = || {
        bob_is_done.wait("in the payment, which ends after Bob's purchase");
        is_accepted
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
