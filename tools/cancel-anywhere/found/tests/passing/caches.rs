//! Caches that stay correct when a caller is cancelled, even the one that loads a value for others.
//!
//! `holds` runs a test once for every point at which a marked call can be dropped, and fails if a
//! run panics or hangs. `compete` makes a marked call in three tasks, and then an ordinary one.

use std::convert::Infallible;
use std::sync::{Arc, Mutex};

use cancel_anywhere::{cancel_anywhere, holds};
use cancel_anywhere_found::{compete, work};
use moka::future::Cache;

const VALUE: u8 = 7;

async fn load() -> u8 {
    work().await;
    VALUE
}

#[test]
fn moka_get_with() {
    holds(async || {
        compete(Cache::new(10), async |cache| {
            let value = cache.get_with(1, load()).await;
            assert_eq!(value, VALUE);
        })
        .await;
    });
}

/// The listener is async, so `insert` and `invalidate` can be cancelled while they are calling it.
#[test]
fn moka_tells_its_listener_of_each_removed_value_once() {
    holds(async || {
        let removed = Arc::new(Mutex::new(Vec::new()));
        let shared = Arc::clone(&removed);
        let builder = Cache::builder().async_eviction_listener(move |_, value, _| {
            let removed = Arc::clone(&shared);
            Box::pin(async move {
                work().await;
                removed.lock().unwrap().push(value);
            })
        });
        let cache = builder.build();

        cache.insert(1, "old").await;
        cancel_anywhere(cache.insert(1, "new")).await;
        let was_replaced = cache.get(&1).await == Some("new");
        cancel_anywhere(cache.invalidate(&1)).await;
        cache.invalidate(&1).await;
        cache.run_pending_tasks().await;

        let expected: &[_] = if was_replaced { &["old", "new"] } else { &["old"] };
        assert_eq!(*removed.lock().unwrap(), expected);
        assert_eq!(cache.entry_count(), 0);
    });
}

#[test]
fn quick_cache_get_or_insert() {
    holds(async || {
        compete(quick_cache::sync::Cache::<u8, u8>::new(10), async |cache| {
            let load = async { Ok::<_, Infallible>(load().await) };
            let result = cache.get_or_insert_async(&1, load).await;
            assert_eq!(result, Ok(VALUE));
        })
        .await;
    });
}

#[test]
fn async_singleflight_work() {
    holds(async || {
        compete(async_singleflight::DefaultGroup::<u8>::new(), async |group| {
            let result = group.work("key", async { Ok(load().await) }).await;
            assert_eq!(result, Ok(VALUE));
        })
        .await;
    });
}
