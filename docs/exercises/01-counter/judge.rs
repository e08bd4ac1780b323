//! Judges the exercise `counter`: concurrent calls of `add` must all be counted in the total.
//!
//! The runner compiles this file with the reader's `counter.rs`. Each scenario runs under many
//! thread schedules, and fails if one of them panics or deadlocks.

use exercises::{Judge, role, together};

use super::counter::Counter;

pub(crate) fn scenarios(judge: &mut Judge) {
    judge.check("Two workers call `add` at the same time, one with 20 and one with 5.", || {
        let counter = Counter::default();
        together([role("worker-1", || counter.add(20)), role("worker-2", || counter.add(5))]);
        let total = counter.total();
        assert!(total == 25, "the total should be 25, but it is {total}");
    });

    judge.check("One worker adds 1 three times, while another adds 100.", || {
        let counter = Counter::default();
        let add_three_times = || {
            for _ in 0..3 {
                counter.add(1);
            }
        };
        together([role("worker-1", add_three_times), role("worker-2", || counter.add(100))]);
        let total = counter.total();
        assert!(total == 103, "the total should be 103, but it is {total}");
    });
}
