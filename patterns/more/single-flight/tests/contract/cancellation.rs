//! Tests that cancelling calls to `SingleFlight::run` does not affect the other callers.
//!
//! The checker reruns the test for every combination of up to two points at which the futures
//! wrapped in `cancel_anywhere` can be dropped. It fails if any run panics or hangs.

use std::sync::Arc;

use cancel_anywhere::{Checker, cancel_anywhere};
use single_flight::SingleFlight;
use tokio::sync::Mutex;
use tokio::task::{JoinSet, yield_now};

#[test]
fn cancelled_callers_strand_no_waiter_and_leave_no_result_behind() {
    Checker::new().bound(2).holds(async || {
        let group = SingleFlight::new();
        // Held during an execution, so that an overlapping one fails to lock it.
        let executing = Arc::new(Mutex::new(()));
        let mut callers = JoinSet::new();
        for _ in 0..3 {
            let group = group.clone();
            let executing = Arc::clone(&executing);
            let work = || async move {
                let _executing = executing.try_lock().expect("two executions overlap");
                yield_now().await;
                "old"
            };
            callers.spawn(async move { cancel_anywhere(group.run("key", work)).await });
        }
        callers.join_all().await;

        let later_result = group.run("key", async || "new").await;
        assert_eq!(later_result, "new");
    });
}
