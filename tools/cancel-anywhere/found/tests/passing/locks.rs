//! Locks and similar primitives that keep serving other callers when one of them is cancelled.
//!
//! `holds` runs a test once for every point at which a marked call can be dropped, and fails if a
//! run panics or hangs. `compete` makes a marked call in three tasks, and then an ordinary one.
//! Most tests need no assertion, because a leaked lock or a lost wakeup makes a caller hang.

use async_lock::RwLockUpgradableReadGuard;
use cancel_anywhere::holds;
use cancel_anywhere_found::{compete, hold, work};
use futures_util::FutureExt;

#[test]
fn tokio_rw_lock() {
    holds(async || {
        compete(tokio::sync::RwLock::new(()), async |lock| {
            hold(lock.read().await).await;
            hold(lock.write().await).await;
        })
        .await;
    });
}

#[test]
fn tokio_semaphore() {
    holds(async || {
        let semaphore = compete(tokio::sync::Semaphore::new(3), async |semaphore| {
            hold(semaphore.acquire_many(2).await.unwrap()).await;
        })
        .await;
        assert_eq!(semaphore.available_permits(), 3);
    });
}

#[test]
fn async_lock_mutex() {
    holds(async || {
        compete(async_lock::Mutex::new(()), async |mutex| hold(mutex.lock().await).await).await;
    });
}

#[test]
fn async_lock_rw_lock() {
    holds(async || {
        compete(async_lock::RwLock::new(()), async |lock| {
            hold(lock.read().await).await;
            let guard = lock.upgradable_read().await;
            hold(RwLockUpgradableReadGuard::upgrade(guard).await).await;
            hold(lock.write().await).await;
        })
        .await;
    });
}

#[test]
fn async_lock_semaphore() {
    holds(async || {
        compete(async_lock::Semaphore::new(1), async |semaphore| {
            hold(semaphore.acquire().await).await;
        })
        .await;
    });
}

#[test]
fn async_lock_once_cell() {
    holds(async || {
        compete(async_lock::OnceCell::new(), async |cell| *cell.get_or_init(work).await).await;
    });
}

#[test]
fn futures_util_mutex() {
    holds(async || {
        let mutex = futures_util::lock::Mutex::new(());
        compete(mutex, async |mutex| hold(mutex.lock().await).await).await;
    });
}

#[test]
fn futures_util_shared() {
    holds(async || {
        let shared = compete(work().shared(), async |shared| shared.clone().await).await;
        shared.await;
    });
}
