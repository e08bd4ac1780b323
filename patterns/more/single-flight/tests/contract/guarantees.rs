//! Tests of the guarantees of `SingleFlight`, in which concurrent callers share one execution.
//!
//! The caller whose work runs is the leader, and the others for the same key are waiters. The tests
//! use no runtime: they poll each call by hand through `Call`, so they decide the order of events.

use std::env;
use std::future::pending;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::Pin;
use std::sync::Arc;

use single_flight::SingleFlight;
use tokio::sync::oneshot;
use tokio_test::task::{Spawn, spawn};
use tokio_test::{assert_pending, assert_ready, assert_ready_eq};

/// A call to `run` whose work returns what the test sends it.
struct Call<'a, V> {
    future: Spawn<Pin<Box<dyn Future<Output = V> + 'a>>>,
    /// Sends the value that the work returns. Dropping it makes the work panic.
    result: Option<oneshot::Sender<V>>,
    /// Has a message once the work has started.
    started: oneshot::Receiver<()>,
}

impl<'a, V: Clone> Call<'a, V> {
    /// Calls `run` and polls it once, which makes it either the leader or a waiter.
    fn start(group: &'a SingleFlight<String, V>, key: &str) -> Self {
        let (result, receiver) = oneshot::channel();
        let (start, started) = oneshot::channel();
        let future = group.run(key.to_owned(), async move || {
            let _ = start.send(());
            receiver.await.expect("the test makes this work panic")
        });

        let mut call = Self { future: spawn(Box::pin(future)), result: Some(result), started };
        assert!(call.future.poll().is_pending());
        call
    }

    /// Polls the call, which must not be done, and returns whether its work has started.
    fn is_leader(&mut self) -> bool {
        assert!(self.future.poll().is_pending());
        !self.started.is_empty()
    }

    /// Lets the work return `value`, and returns the result of the call.
    fn finish(mut self, value: V) -> V {
        assert!(self.is_leader());
        let _ = self.result.take().unwrap().send(value);
        self.output()
    }

    /// Returns the result of a call that has been woken and is ready.
    fn output(mut self) -> V {
        assert!(self.future.is_woken());
        assert_ready!(self.future.poll())
    }
}

#[test]
fn concurrent_callers_share_one_execution() {
    let group = SingleFlight::new();
    let clone = group.clone();
    let leader = Call::start(&group, "key");
    let mut first = Call::start(&group, "key");
    let mut second = Call::start(&clone, "key");
    assert!(!first.is_leader());
    assert!(!second.is_leader());

    assert_eq!(leader.finish(1), 1);
    assert_eq!(first.output(), 1);
    assert_eq!(second.output(), 1);
}

#[test]
fn different_keys_do_not_wait_for_each_other() {
    let group = SingleFlight::new();
    let slow = Call::start(&group, "slow");
    let fast = Call::start(&group, "fast");

    assert_eq!(fast.finish(1), 1);
    assert_eq!(slow.finish(2), 2);
}

#[test]
fn an_error_reaches_all_waiters_and_is_not_cached() {
    let group = SingleFlight::new();
    let leader = Call::start(&group, "key");
    let waiter = Call::start(&group, "key");
    assert_eq!(leader.finish(Err("down")), Err("down"));

    // This call starts while the waiter has not yet picked up the error.
    let later = Call::start(&group, "key");
    assert_eq!(waiter.output(), Err("down"));
    assert_eq!(later.finish(Ok(1)), Ok(1));
}

#[test]
fn one_waiter_takes_over_from_a_cancelled_leader() {
    let group = SingleFlight::new();
    let leader = Call::start(&group, "key");
    let mut first = Call::start(&group, "key");
    let mut second = Call::start(&group, "key");

    drop(leader);
    assert!(first.future.is_woken());
    assert!(first.is_leader());
    assert!(!second.is_leader());
    assert_eq!(first.finish(1), 1);
    assert_eq!(second.output(), 1);
}

#[test]
fn a_panic_reaches_only_the_leader_and_a_waiter_takes_over() {
    let group = SingleFlight::new();
    let mut leader = Call::start(&group, "key");
    let waiter = Call::start(&group, "key");

    // Without its sender, the leader's work panics when it is next polled.
    leader.result = None;
    let panic = catch_unwind(AssertUnwindSafe(|| leader.future.poll())).unwrap_err();
    assert!(panic.downcast::<String>().unwrap().contains("the test makes this work panic"));
    assert!(waiter.future.is_woken());
    assert_eq!(waiter.finish(1), 1);
}

#[test]
fn a_cancelled_waiter_does_not_affect_the_others() {
    let group = SingleFlight::new();
    let leader = Call::start(&group, "key");
    drop(Call::start(&group, "key"));
    let waiter = Call::start(&group, "key");

    assert_eq!(leader.finish(1), 1);
    assert_eq!(waiter.output(), 1);
}

#[test]
fn a_waiter_that_is_not_polled_delays_no_other_caller() {
    let group = SingleFlight::new();
    let leader = Call::start(&group, "key");
    let _neglected = Call::start(&group, "key");
    let waiter = Call::start(&group, "key");

    assert_eq!(leader.finish(1), 1);
    assert_eq!(waiter.output(), 1);
    assert_eq!(Call::start(&group, "key").finish(2), 2);
}

/// Runs a closure when it is dropped.
struct OnDrop<F: FnMut()>(F);

impl<F: FnMut()> Drop for OnDrop<F> {
    fn drop(&mut self) {
        self.0();
    }
}

#[test]
fn cancelled_work_is_dropped_before_the_next_execution_starts() {
    let group = SingleFlight::<String, u32>::new();
    let mut overlapped = None;
    let mut leader = spawn(group.run("key".to_owned(), async || {
        // A call that arrives while this work is being dropped must not become the leader yet.
        let _cleanup = OnDrop(|| {
            let mut newcomer = Call::start(&group, "key");
            overlapped = Some(newcomer.is_leader());
        });
        pending().await
    }));
    assert_pending!(leader.poll());

    drop(leader);
    assert_eq!(overlapped, Some(false));
}

#[test]
fn callers_after_forget_wait_for_the_old_execution_and_share_a_new_one() {
    let group = SingleFlight::new();
    let leader = Call::start(&group, "key");
    let before = Call::start(&group, "key");

    group.forget("key");
    let mut first_after = Call::start(&group, "key");
    let mut second_after = Call::start(&group, "key");
    assert!(!first_after.is_leader(), "executions must not overlap");

    assert_eq!(leader.finish("old"), "old");
    assert_eq!(before.output(), "old");

    assert!(first_after.is_leader());
    assert!(!second_after.is_leader());
    assert_eq!(first_after.finish("new"), "new");
    assert_eq!(second_after.output(), "new");
}

#[test]
fn repeated_calls_to_forget_do_not_starve_a_waiter() {
    let group = SingleFlight::new();
    let leader = Call::start(&group, "key");
    group.forget("key");
    let mut next_leader = Call::start(&group, "key");
    let mut waiter = Call::start(&group, "key");

    leader.finish("old");
    assert!(next_leader.is_leader());

    // This execution began after the waiter arrived, so the waiter accepts its result anyway.
    group.forget("key");
    assert!(!waiter.is_leader());
    next_leader.finish("new");
    assert_eq!(waiter.output(), "new");
}

#[test]
fn the_result_is_dropped_once_all_callers_have_it() {
    let group = SingleFlight::new();
    let leader = Call::start(&group, "key");
    let waiter = Call::start(&group, "key");

    let value = leader.finish(Arc::new(1));
    drop(waiter.output());
    assert_eq!(Arc::strong_count(&value), 1);
}

/// Set `COOKBOOK_DEEP=1` to use a million keys.
#[test]
fn short_lived_keys_leave_no_memory_behind() {
    let keys = if env::var_os("COOKBOOK_DEEP").is_some() { 1_000_000 } else { 5_000 };
    let group = SingleFlight::new();

    let allocations = allocation_counter::measure(|| {
        for number in 0..keys {
            let key = number.to_string();
            let leader = Call::start(&group, &key);
            let waiter = Call::start(&group, &key);
            // Every other key ends by cancellation.
            if number % 2 == 0 {
                leader.finish(number);
                assert_eq!(waiter.output(), number);
            }
            group.forget(&key);
        }
    });

    let growth = allocations.bytes_current;
    println!("{keys} keys left {growth} bytes");
    assert!(growth < 10_000, "memory grows with the number of keys");
}

#[test]
fn work_can_use_the_group_for_other_keys() {
    let group = SingleFlight::new();
    let outer_work = async || group.run("inner", async || 1).await + 1;

    let mut call = spawn(group.run("outer", outer_work));
    assert_ready_eq!(call.poll(), 2);
}
