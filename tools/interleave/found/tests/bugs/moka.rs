//! A race condition in moka's cache.
//!
//! The test expects the correct behavior, so `cargo interleave test` finds a schedule in which it
//! panics or deadlocks.

use std::thread;
use std::time::Duration;

use moka::sync::Cache;

/// `insert` updates a timestamp that the old and the new value share, and only then replaces the
/// value. A `get` between the two steps takes the invalidated value for a fresh one.
#[test]
fn get_never_returns_an_invalidated_value() {
    let cache = Cache::builder().build();
    cache.insert(1, "old");
    // `invalidate_all` affects only values that are older than the call.
    thread::sleep(Duration::from_millis(1));
    cache.invalidate_all();

    thread::scope(|scope| {
        scope.spawn(|| cache.insert(1, "new"));
        assert_ne!(cache.get(&1), Some("old"));
    });
}
