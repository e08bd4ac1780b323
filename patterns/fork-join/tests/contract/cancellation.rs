//! Drops `run` at every await, while one caller is ahead of it and one is behind it.

use std::sync::Arc;

use cancel_anywhere::{Checker, cancel_anywhere};
use fork_join::CpuPool;

use crate::TIMEOUT;

#[test]
fn a_cancelled_caller_leaks_neither_its_permit_nor_its_job() {
    Checker::new().real_clock().timeout(TIMEOUT).holds(async || {
        let pool = CpuPool::new(1, 1).unwrap();
        let input = Arc::new(2);
        let shared = Arc::clone(&input);

        let marked = cancel_anywhere(pool.run(move || *shared));
        let results = tokio::join!(biased; pool.run(|| 1), marked, pool.run(|| 3));
        assert!(matches!(results, (1, Some(2) | None, 3)), "{results:?}");

        // The pool has one thread, so it is done with all earlier jobs when this one returns.
        pool.run(|| ()).await;
        assert_eq!(Arc::strong_count(&input), 1);
    });
}
