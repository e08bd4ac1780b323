//! The checker reruns the test for every two points at which futures in `cancel_anywhere` can be
//! dropped.

use std::sync::Arc;

use cancel_anywhere::{Checker, cancel_anywhere};
use tokio::sync::Mutex;
use tokio::task::{JoinSet, yield_now};

use super::variant::SingleFlight;

#[test]
fn cancelled_callers_strand_no_waiter_and_leave_no_result_behind() {
    Checker::new().bound(2).holds(async || {
        let group = SingleFlight::new();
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

        assert_eq!(group.run("key", async || "new").await, "new");
    });
}
