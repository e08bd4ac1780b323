//! Judges the exercise `price-limit`: a customer must never pay more than their limit, and must be
//! able to buy at any price within it.
//!
//! The runner compiles this file with the reader's `price_limit.rs`. Each scenario runs under many
//! thread schedules, and fails if one of them panics or deadlocks.

use exercises::{Judge, role, together};

use super::price_limit::Shop;

pub(crate) fn scenarios(judge: &mut Judge) {
    judge.check(
        "A customer buys with a limit of 12, while the owner raises the price from 10 to 15.",
        || {
            let paid = buy_during_change(15);
            assert!(
                matches!(paid, None | Some(10)),
                "`buy(12)` returns {paid:?}, but should return Some(10) or None"
            );
        },
    );

    judge.check(
        "A customer buys with a limit of 12, while the owner raises the price from 10 to 12.",
        || {
            let paid = buy_during_change(12);
            assert!(
                matches!(paid, Some(10 | 12)),
                "both prices are fine, but `buy(12)` returns {paid:?}"
            );
        },
    );

    judge.check("The owner raises the price from 10 to 15. Customers come later.", || {
        let shop = Shop::new(10);
        shop.set_price(15);
        assert!(shop.buy(14).is_none(), "a customer with a limit of 14 can buy");
        assert!(shop.buy(20) == Some(15), "a customer with a limit of 20 does not pay 15");
    });
}

/// Returns what a customer with a limit of 12 pays while the price changes from 10 to `new_price`.
fn buy_during_change(new_price: u32) -> Option<u32> {
    let shop = Shop::new(10);
    let mut paid = None;
    together([
        role("customer", || paid = shop.buy(12)),
        role("owner", || shop.set_price(new_price)),
    ]);
    paid
}
