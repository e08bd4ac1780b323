use std::thread;
use std::time::Duration;

use moka::sync::Cache;

/// `insert` updates the timestamp that both values share before it replaces the old value.
#[test]
fn get_never_returns_an_invalidated_value() {
    let cache = Cache::builder().build();
    cache.insert(1, "old");
    thread::sleep(Duration::from_millis(1));
    cache.invalidate_all();

    thread::scope(|scope| {
        scope.spawn(|| cache.insert(1, "new"));
        assert_ne!(cache.get(&1), Some("old"));
    });
}
