//! A deadlock in `scoped_threadpool` after a job has panicked.
//!
//! The test expects the correct behavior, so `cargo interleave test` finds a schedule in which it
//! panics or deadlocks.

use std::panic::{self, AssertUnwindSafe};

use scoped_threadpool::Pool;

/// `join_all` panics before it releases the surviving worker, and the scope's `Drop` then waits
/// for that worker.
#[test]
fn join_all_propagates_the_panic_of_a_job() {
    let mut pool = Pool::new(2);

    let outcome = panic::catch_unwind(AssertUnwindSafe(|| {
        pool.scoped(|scope| {
            scope.execute(|| panic!("the job failed"));
            scope.join_all();
        });
    }));

    assert!(outcome.is_err());
}
