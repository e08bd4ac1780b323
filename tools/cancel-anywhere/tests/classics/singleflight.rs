//! The caller that loads a value for all the others is cancelled, and they wait forever.
//!
//! `Cache` never releases the claim of a cancelled caller. `FixedCache` uses `OnceCell`, which lets
//! the next caller take over.
//!
//! `assert_found` requires the check to fail with `TRACE`, at the end of this file. A trace lists
//! the chain of awaits, outermost first, and then what went wrong.

use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::time::Duration;

use cancel_anywhere::{Checker, Coverage, Failure, cancel_anywhere};
use tokio::sync::{OnceCell, SetOnce};
use tokio::time::sleep;

#[derive(Default)]
struct Cache {
    is_claimed: AtomicBool,
    value: SetOnce<u8>,
}

impl Cache {
    async fn get(&self) -> u8 {
        let was_claimed = self.is_claimed.swap(true, SeqCst);
        if !was_claimed {
            let value = load().await;
            self.value.set(value).unwrap();
        }
        *self.value.wait().await
    }
}

#[derive(Default)]
struct FixedCache {
    value: OnceCell<u8>,
}

impl FixedCache {
    async fn get(&self) -> u8 {
        *self.value.get_or_init(load).await
    }
}

async fn load() -> u8 {
    sleep(Duration::from_millis(5)).await;
    7
}

/// Cancels a first `get` at every await, and checks that a second one still returns the value.
fn check<C: Default>(
    get: impl AsyncFn(&C) -> u8 + Send + Sync + 'static,
) -> Result<Coverage, Failure> {
    Checker::new().run(async move || {
        let cache = C::default();
        cancel_anywhere(get(&cache)).await;
        assert_eq!(get(&cache).await, 7);
    })
}

#[test]
fn the_bug_is_found() {
    crate::assert_found(check(Cache::get), TRACE);
}

#[test]
fn the_fix_passes() {
    check(FixedCache::get).unwrap();
}

const TRACE: &str = r"
singleflight.rs:55  cancel_anywhere(get(&cache)).await;
singleflight.rs:26  let value = load().await;
singleflight.rs:45  sleep(Duration::from_millis(5)).await;
                    ---- cancelled here ----
singleflight.rs:56  assert_eq!(get(&cache).await, 7);
singleflight.rs:29  *self.value.wait().await
                    ---- hangs here ----
";
