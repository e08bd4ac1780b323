//! Judges the exercise `bakery`: a customer must get a loaf, whether it is baked before or during
//! the call of `buy`.
//!
//! The runner compiles this file with the reader's `bakery.rs`. Each scenario runs under many
//! thread schedules, and fails if one of them panics or deadlocks.

use exercises::{Judge, role, together};

use super::bakery::Bakery;

pub(crate) fn scenarios(judge: &mut Judge) {
    judge.has_spurious_wakeups = false; // The next exercise introduces them.
    judge.check("A customer buys a loaf, while the baker bakes one.", || {
        let bakery = Bakery::default();
        together([
            role("customer", || {
                let loaf = bakery.buy();
                assert!(loaf == "rye", "the customer does not get the loaf");
            }),
            role("baker", || bakery.bake("rye".to_owned())),
        ]);
    });

    judge.check("The baker bakes two loaves. A customer comes later and buys both.", || {
        let bakery = Bakery::default();
        together([role("baker", || {
            bakery.bake("rye".to_owned());
            bakery.bake("wheat".to_owned());
        })]);
        let [mut loaves] = together([role("customer", || [bakery.buy(), bakery.buy()])]);
        loaves.sort();
        assert!(loaves == ["rye", "wheat"], "the customer gets {loaves:?}");
    });
}
