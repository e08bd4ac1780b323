//! Judges the exercise `one-slot-queue`: every item must be taken exactly once, the queue must
//! never hold more than one, and no thread may hang.
//!
//! The runner compiles this file with the reader's `one_slot_queue.rs`. Each scenario runs under
//! many thread schedules, and fails if one of them panics or deadlocks.

use exercises::{Judge, Tally, role, together};

use super::one_slot_queue::Queue;

pub(crate) fn scenarios(judge: &mut Judge) {
    judge.preemptions = 1;
    judge.check("Two consumers take one item each, and a producer puts two.", || {
        let queue = Queue::default();
        let mut items = [0, 0];
        let [first, second] = &mut items;
        together([
            role("consumer-1", || *first = queue.take()),
            role("consumer-2", || *second = queue.take()),
            role("producer", || {
                queue.put(1);
                queue.put(2);
            }),
        ]);
        assert!(items == [1, 2] || items == [2, 1], "1 and 2 were put, but {items:?} are taken");
    });

    judge.check("Two producers put three items in all, and a consumer takes them.", || {
        let queue = Queue::default();
        // A take counts from its start and a put from its end, so a correct queue always passes.
        let started_takes = Tally::default();
        let puts = Tally::default();
        let put = || {
            queue.put(1);
            let finished_puts = puts.increment();
            assert!(finished_puts <= started_takes.get() + 1, "the queue holds more than one item");
        };
        let take_all = || {
            for _ in 0..3 {
                started_takes.increment();
                queue.take();
            }
        };
        together([
            role("producer-1", put),
            role("producer-2", || {
                put();
                put();
            }),
            role("consumer", take_all),
        ]);
    });

    judge.check("`main` puts an item while no consumer waits.", || Queue::default().put(1));
}
