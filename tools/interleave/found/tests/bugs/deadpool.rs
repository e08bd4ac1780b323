//! Bugs in the managed and the unmanaged object pool of deadpool.
//!
//! Each test expects the correct behavior, so `cargo interleave test` finds a schedule in which it
//! panics or deadlocks.

use std::thread;

use deadpool::managed::{self, Manager, Metrics, RecycleResult, Timeouts};
use deadpool::unmanaged;
use futures_executor::block_on;

/// A manager whose objects are `()`, because only their number matters.
struct Units;

impl Manager for Units {
    type Type = ();
    type Error = ();

    async fn create(&self) -> Result<(), ()> {
        Ok(())
    }

    async fn recycle(&self, _: &mut (), _: &Metrics) -> RecycleResult<()> {
        Ok(())
    }
}

/// `resize` removes permits only for objects that already exist, so an empty pool keeps its old
/// limit.
#[test]
fn resize_lowers_the_limit_of_an_empty_pool() {
    let pool = managed::Pool::<Units>::builder(Units).max_size(2).build().unwrap();
    pool.resize(1);

    let _first = block_on(pool.get()).unwrap();
    let second = block_on(pool.timeout_get(&Timeouts::wait_millis(0)));
    assert!(second.is_err(), "a pool of size 1 handed out two objects");
}

/// `close` can empty the queue after `try_get` has acquired its permit. `try_get` then unwraps an
/// object that is no longer there.
#[test]
fn try_get_does_not_panic_during_close() {
    let pool = unmanaged::Pool::from([1]);

    thread::scope(|scope| {
        scope.spawn(|| pool.close());
        let _ = pool.try_get();
    });
}
