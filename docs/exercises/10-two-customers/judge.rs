//! Judges the exercise `two-customers`: if enough loaves are baked, every customer must get one,
//! and no loaf may be sold twice.
//!
//! The runner compiles this file with the reader's `two_customers.rs`. Each scenario runs under
//! many thread schedules, and fails if one of them panics or deadlocks.

use exercises::{Judge, note, role, together};

use super::two_customers::Bakery;

pub(crate) fn scenarios(judge: &mut Judge) {
    judge.check("Alice and Bob each buy a loaf, while the baker bakes two.", || {
        let bakery = Bakery::default();
        let buy = || {
            let loaf = bakery.buy();
            note!("leaves with {loaf:?}");
            loaf
        };
        let mut alice = String::new();
        let mut bob = String::new();
        together([
            role("alice", || alice = buy()),
            role("baker", || {
                bakery.bake("rye".to_owned());
                bakery.bake("wheat".to_owned());
            }),
            role("bob", || bob = buy()),
        ]);
        let mut loaves = [alice, bob];
        loaves.sort();
        assert!(loaves == ["rye", "wheat"], "the customers get {loaves:?}");
    });

    judge.preemptions = 1;
    judge.check("Alice buys one loaf and Bob buys two, while the baker bakes three.", || {
        let bakery = Bakery::default();
        let buy = || {
            let loaf = bakery.buy();
            assert!(loaf == "rye", "a customer does not get a loaf");
        };
        together([
            role("alice", buy),
            role("baker", || {
                for _ in 0..3 {
                    bakery.bake("rye".to_owned());
                }
            }),
            role("bob", || {
                buy();
                buy();
            }),
        ]);
    });
}
