//! async_singleflight 0.6.2: two loads for one key can run at the same time.
//!
//! A leader publishes its result, and then waits for a lock to remove the key's entry. Meanwhile a
//! new caller can replace the finished entry and become the leader. The old leader removes that
//! entry, so the next caller starts a second load. It should remove the entry only if it is still
//! its own.
//!
//! This needs no cancellation, only an unlucky delay, so the check uses `stall_anywhere`.
//!
//! The tests assert that the bug is still there: `checker` finds it with cancel-anywhere, and
//! `plain_tokio` reproduces it without.

use std::pin::pin;
use std::sync::Arc;

use async_singleflight::DefaultGroup;
use cancel_anywhere::{Checker, stall_anywhere};
use cancel_anywhere_found::MS;
use tokio::sync::Mutex;
use tokio::task::{JoinSet, yield_now};
use tokio::time::{sleep, timeout};

use crate::assert_found;

/// Three callers arrive around the end of the first load, and up to two of them are delayed.
/// Each load holds `loading`, so a `try_lock` that fails means that two loads overlap.
#[test]
fn checker() {
    let result = Checker::new().bound(2).run(async || {
        let group = Arc::new(DefaultGroup::<()>::new());
        let loading = Arc::new(Mutex::new(()));
        let mut callers = JoinSet::new();
        for arrival_ms in [0, 6, 8] {
            let group = Arc::clone(&group);
            let loading = Arc::clone(&loading);
            callers.spawn(async move {
                sleep(arrival_ms * MS).await;
                let load = async {
                    let _loading = loading.try_lock().expect("two loads overlap");
                    sleep(5 * MS).await;
                    Ok(())
                };
                let mut call = pin!(group.work("key", load));
                let finished = stall_anywhere(&mut call).await;
                if finished.is_none() {
                    sleep(2 * MS).await;
                    call.await.unwrap();
                }
            });
        }
        callers.join_all().await;
    });
    assert_found(result, "two loads overlap");
}

/// Many callers load the same key over and over. A caller returns only when two loads overlap.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn plain_tokio() {
    let group = Arc::new(DefaultGroup::<()>::new());
    let loading = Arc::new(Mutex::new(()));
    let mut callers = JoinSet::new();
    for _ in 0..16 {
        let group = Arc::clone(&group);
        let loading = Arc::clone(&loading);
        callers.spawn(async move {
            loop {
                let load = async {
                    let _loading = loading.try_lock().map_err(drop)?;
                    yield_now().await;
                    Ok(())
                };
                let result = group.work("key", load).await;
                if result.is_err() {
                    return;
                }
            }
        });
    }
    timeout(20_000 * MS, callers.join_next()).await.expect("no loads overlapped");
}
