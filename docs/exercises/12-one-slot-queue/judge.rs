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
            role("producer", || (1..=2).for_each(|item| queue.put(item))),
        ]);
        assert!(items == [1, 2] || items == [2, 1], "1 and 2 were put, but {items:?} are taken");
    });
    judge.check("Two producers put three items in all, and a consumer takes them.", || {
        let queue = Queue::default();
        let takes = Tally::default();
        let puts = Tally::default();
        let put = || {
            queue.put(1);
            assert!(puts.increment() <= takes.get() + 1, "the queue holds more than one item");
        };
        let take_all = || {
            for _ in 0..3 {
                takes.increment();
                queue.take();
            }
        };
        together([
            role("producer-1", put),
            role("producer-2", || (0..2).for_each(|_| put())),
            role("consumer", take_all),
        ]);
    });
}
