//! Judges the exercise `bank-transfer`: concurrent transfers must finish with the right balances,
//! and an auditor must never see money missing.
//!
//! The runner compiles this file with the reader's `bank_transfer.rs`. Each scenario runs under
//! many thread schedules, and fails if one of them panics or deadlocks.

use exercises::{Judge, role, together};

use super::bank_transfer::Bank;

pub(crate) fn scenarios(judge: &mut Judge) {
    judge.check(
        "Two accounts have 100 each. Alice transfers 50 from account 0 to account 1, while Bob \
         transfers 20 from account 1 to account 0.",
        || {
            let bank = Bank::new(vec![100, 100]);
            together([
                role("alice", || bank.transfer(0, 1, 50)),
                role("bob", || bank.transfer(1, 0, 20)),
            ]);
            let balances = bank.balances();
            assert!(
                balances == [70, 130],
                "the balances should be [70, 130], but are {balances:?}"
            );
        },
    );

    judge.check(
        "Two accounts have 100 each. An auditor calls `balances` while Alice transfers 50 from \
         account 0 to account 1.",
        || audit(0, 1),
    );

    judge.check(
        "Two accounts have 100 each. An auditor calls `balances` while Alice transfers 50 from \
         account 1 to account 0.",
        || audit(1, 0),
    );

    judge.preemptions = 1;
    judge.check("Three accounts are empty. Three transfers go around in a circle.", || {
        let bank = Bank::new(vec![0; 3]);
        together([
            role("alice", || bank.transfer(0, 1, 1)),
            role("bob", || bank.transfer(1, 2, 2)),
            role("carol", || bank.transfer(2, 0, 4)),
        ]);
        let balances = bank.balances();
        assert!(balances == [3, -1, -2], "the balances are {balances:?}, not [3, -1, -2]");
    });
}

/// Checks that the balances add up at any moment during a transfer.
fn audit(from: usize, to: usize) {
    let bank = Bank::new(vec![100, 100]);
    let mut seen = Vec::new();
    together([
        role("alice", || bank.transfer(from, to, 50)),
        role("auditor", || seen = bank.balances()),
    ]);
    assert!(
        seen.iter().sum::<i64>() == 200,
        "the auditor sees {seen:?}, which is not 200 in total"
    );
}
