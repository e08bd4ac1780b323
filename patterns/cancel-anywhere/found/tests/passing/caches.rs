use std::convert::Infallible;
use std::sync::{Arc, Mutex};

use cancel_anywhere::{cancel_anywhere, holds};
use cancel_anywhere_found::{compete, work};
use moka::future::Cache;

async fn load() -> u8 {
    work().await;
    7
}

#[test]
fn moka_get_with() {
    holds(async || {
        compete(Cache::new(10), async |cache| assert_eq!(cache.get_with(1, load()).await, 7)).await;
    });
}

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
            assert_eq!(cache.get_or_insert_async(&1, load).await, Ok(7));
        })
        .await;
    });
}

#[test]
fn async_singleflight_work() {
    holds(async || {
        compete(async_singleflight::DefaultGroup::<u8>::new(), async |group| {
            assert_eq!(group.work("key", async { Ok(load().await) }).await, Ok(7));
        })
        .await;
    });
}
