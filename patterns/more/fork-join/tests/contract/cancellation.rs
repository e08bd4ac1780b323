//! Tests the cancel safety of `CpuPool::run`.
//!
//! `holds` reruns the test once for every point at which the future in `cancel_anywhere` can be
//! dropped. One caller is ahead of the cancelled one and one is behind it, and both must still get
//! their results.

use std::sync::Arc;

use cancel_anywhere::{Checker, cancel_anywhere};
use fork_join::{CpuPool, Limits};

use crate::TIMEOUT;

#[test]
fn a_cancelled_caller_leaks_neither_its_permit_nor_its_job() {
    Checker::new().real_clock().timeout(TIMEOUT).holds(async || {
        let pool = CpuPool::new(Limits { threads: 1, max_jobs: 1 }).unwrap();
        let input = Arc::new(2);
        let shared = Arc::clone(&input);

        let cancellable = cancel_anywhere(pool.run(move || *shared));
        let (ahead, middle, behind) =
            tokio::join!(biased; pool.run(|| 1), cancellable, pool.run(|| 3));
        assert_eq!(ahead, 1);
        assert!(matches!(middle, Some(2) | None), "{middle:?}");
        assert_eq!(behind, 3);

        // The pool has one thread, so it is done with all earlier jobs when this one returns.
        pool.run(|| ()).await;
        assert_eq!(Arc::strong_count(&input), 1);
    });
}
