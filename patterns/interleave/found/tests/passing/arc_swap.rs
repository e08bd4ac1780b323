use std::sync::Arc;
use std::thread;

use arc_swap::ArcSwap;

#[test]
fn rcu_loses_no_update() {
    let counter = ArcSwap::from_pointee(0);
    let increment = || counter.rcu(|count| **count + 1);
    thread::scope(|scope| {
        scope.spawn(increment);
        increment();
    });
    assert_eq!(**counter.load(), 2);
}

#[test]
fn a_swap_during_a_load_leaves_the_reference_counts_correct() {
    let value = ArcSwap::from_pointee(1);
    let old = thread::scope(|scope| {
        scope.spawn(|| assert!(matches!(**value.load(), 1 | 2)));
        value.swap(Arc::new(2))
    });
    assert_eq!(Arc::strong_count(&old), 1);
    assert_eq!(Arc::strong_count(&value.load_full()), 2);
}
