//! A future that is no longer polled is handed a lock, and never releases it.
//!
//! `stall_anywhere` stops polling `first` at every await, as `select!` does when another branch wins.
//! If `first` is queued for the mutex by then, the second increment waits behind it forever. The fix
//! spawns `first`, so that the runtime keeps polling it.
//!
//! `assert_found` requires the check to fail with `TRACE`, at the end of this file. A trace lists
//! the chain of awaits, outermost first, and then what went wrong.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use cancel_anywhere::{Checker, stall_anywhere};
use tokio::sync::Mutex;
use tokio::time::sleep;

async fn increment(total: Arc<Mutex<u32>>) {
    *total.lock().await += 1;
}

async fn increment_twice(total: Arc<Mutex<u32>>) {
    let mut first = pin!(increment(total.clone()));
    stall_anywhere(&mut first).await;
    increment(total).await;
}

async fn increment_twice_fixed(total: Arc<Mutex<u32>>) {
    let mut first = tokio::spawn(increment(total.clone()));
    stall_anywhere(&mut first).await;
    increment(total).await;
}

/// Returns a mutex that another task holds for a moment.
fn busy_mutex() -> Arc<Mutex<u32>> {
    let total = Arc::new(Mutex::new(0));
    let guard = total.clone().try_lock_owned().unwrap();
    tokio::spawn(async move {
        sleep(Duration::from_millis(5)).await;
        drop(guard);
    });
    total
}

#[test]
fn the_bug_is_found() {
    let test = async || increment_twice(busy_mutex()).await;
    crate::assert_found(Checker::new().run(test), TRACE);
}

#[test]
fn the_fix_passes() {
    let test = async || increment_twice_fixed(busy_mutex()).await;
    Checker::new().run(test).unwrap();
}

const TRACE: &str = r"
futurelock.rs:47  let test = async || increment_twice(busy_mutex()).await;
futurelock.rs:24  stall_anywhere(&mut first).await;
futurelock.rs:19  *total.lock().await += 1;
                  ---- stalled here ----
futurelock.rs:47  let test = async || increment_twice(busy_mutex()).await;
futurelock.rs:25  increment(total).await;
futurelock.rs:19  *total.lock().await += 1;
                  ---- hangs here ----
";
